import { describe } from "vitest";
import { runSeeds } from "./seedRuns.ts";

describe("seven nodes under every fault", () => {
  runSeeds(1, 16, 7);
});
