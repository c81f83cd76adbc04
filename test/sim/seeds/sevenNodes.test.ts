import { runSeeds } from "../harness/seedRuns.ts";

runSeeds(1, 16, 7);
