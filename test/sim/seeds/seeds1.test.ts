import { describe } from "vitest";
import { runSeeds } from "../harness/seedRuns.ts";

describe("five nodes under every fault", () => {
  runSeeds(1, 50);
});
