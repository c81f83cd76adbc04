import { runSeeds } from "../harness/seedRuns.ts";

runSeeds(201, 300);
