/** Runs lease clients under random faults, and uses mutants to prove that each lease invariant can fail. */

import {
  healthyProfile,
  type InvariantName,
  readSchedule,
  type SimulationOptions,
  simulate,
  writeSchedule,
} from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { fullTag } from "../../harness/settings.ts";
import { simulateSafely } from "../../harness/simulated/seedRuns.ts";
import { leases } from "../../mutants/catalogue/leases.ts";
import { loadMutated } from "../../mutants/loadMutated.ts";

/** Keeps clock drift within the bound, and injects only node faults that can cause a lease loss. */
function leaseRun(seed: number): SimulationOptions {
  const faults = { crash: 4, pause: 3, partition: 3, transfer: 2 };
  const profile = {
    ...healthyProfile,
    leaseClients: 3,
    faults,
    meanFaultGapMs: 700,
    meanOperationGapMs: 50,
  };
  return { seed, nodes: 3, profile, durationMs: 12_000, checksLiveness: false };
}

/** Pairs of an invariant and the id of a mutant that violates it. */
const broken: readonly (readonly [InvariantName, string])[] = [
  ["lease deadline", "deadline-from-retry"],
  ["lease exclusion", "immediate-break"],
  ["lease exclusion", "valid-during-release"],
  ["lease terms rise", "term-does-not-rise"],
  ["fencing", "fence-ignores-term"],
];

describe("lease clients in random runs", () => {
  itWithSeeds("violate no invariant, and replay identically", { count: 2 }, async (seed) => {
    const result = await simulateSafely(leaseRun(seed));
    const again = await simulate({ schedule: readSchedule(writeSchedule(result.schedule)) });
    expect(again.traceHash).toBe(result.traceHash);
  });

  it.each(broken)("violate %s with the mutant %s", { tags: [fullTag] }, async (invariant, name) => {
    const mutant = leases.find((one) => one.id === name);
    expect(mutant, "it is in the catalogue").toBeDefined();
    const { sim, close } = await loadMutated(mutant);
    try {
      const found: string[] = [];
      for (let seed = 1; seed <= 200 && found.length === 0; seed += 1) {
        found.push(
          ...(await sim.simulate(leaseRun(seed))).violations.map((violation) => violation.invariant),
        );
      }
      expect(found[0]).toBe(invariant);
    } finally {
      await close();
    }
  });
});
