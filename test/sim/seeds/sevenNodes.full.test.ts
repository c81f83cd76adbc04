import { runSeeds } from "../../harness/simulated/seedRuns.ts";

runSeeds(1, 16, 7);
