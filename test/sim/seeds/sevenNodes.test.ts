import { describe } from "vitest";
import { runSeeds } from "../harness/seedRuns.ts";

describe("seven nodes under every fault", () => {
  runSeeds(1, 16, 7);
});
