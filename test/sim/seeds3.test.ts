import { describe } from "vitest";
import { runSeeds } from "./seedRuns.ts";

describe("five nodes under every fault", () => {
  runSeeds(101, 150);
});
