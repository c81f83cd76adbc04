import { beforeAll, expect, it } from "vitest";
import { runKillingTests, survivalReason, type TestOutcome } from "./killingTests.ts";
import type { Mutant } from "./mutant.ts";

/** Defines a test for each mutant, which passes if the mutant's own test fails. */
export function itKills(mutants: readonly Mutant[]): void {
  let outcomes: readonly TestOutcome[] = [];
  beforeAll(async () => {
    outcomes = await runKillingTests(mutants);
  }, 3_600_000);

  it.each(mutants)("a test kills $id", ({ id }) => {
    const outcome = outcomes.find(({ mutant }) => mutant.id === id);
    expect(outcome === undefined ? "the mutant did not run" : survivalReason(outcome)).toBeUndefined();
  });
}
