import { runSeeds } from "../harness/seedRuns.ts";

runSeeds(101, 200);
