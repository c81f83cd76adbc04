/** Proves that the simulator's checks can fail, and that the tests of their false alarms protect something. */
import { describe, expect, it } from "vitest";
import { checks, falseAlarms } from "./catalogue/checks.ts";
import { itKills } from "./itKills.ts";
import { searchSeeds } from "./search.ts";

describe("each check of the simulator", () => {
  it.each(checks)("reports $id in a random run", async (mutant) => {
    const { schedule, description } = await searchSeeds(mutant);
    expect(schedule, description).toBeDefined();
  });
});

describe("the false alarms", () => itKills(falseAlarms));
