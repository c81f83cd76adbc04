import { runSeeds } from "../../harness/simulated/seedRuns.ts";

runSeeds(101, 200);
