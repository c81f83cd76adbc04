/** Runs lease clients under random faults, and uses mutants to prove that each lease invariant can fail. */
import type { InvariantName, SimulationResult } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import type { Simulator } from "../../harness/simulated/scenarios.ts";
import { report } from "../../harness/simulated/seedRuns.ts";
import { leases } from "../../mutants/catalogue/leases.ts";
import { loadMutated } from "../../mutants/loadMutated.ts";

/** Keeps clock drift within the bound, and injects only node faults that can cause a lease loss. */
function leaseRun(sim: Simulator, seed: number): Promise<SimulationResult> {
  const faults = { crash: 4, pause: 3, partition: 3, transfer: 2 };
  const profile = {
    ...sim.healthyProfile,
    leaseClients: 3,
    faults,
    meanFaultGapMs: 700,
    meanOperationGapMs: 50,
  };
  return sim.simulate({ seed, nodes: 3, profile, durationMs: 12_000, checksLiveness: false });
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
  it("violate no invariant, and replay identically", { timeout: 120_000 }, async () => {
    const sim = await import("../../harness/simulated/simulator.ts");
    for (let seed = 1; seed <= 2; seed += 1) {
      const result = await leaseRun(sim, seed);
      if (result.violations.length > 0) expect.fail(report(result));
      const again = await sim.simulate({ schedule: sim.readSchedule(sim.writeSchedule(result.schedule)) });
      expect(again.traceHash).toBe(result.traceHash);
    }
  });

  it.each(broken)("violate %s with the mutant %s", { timeout: 120_000 }, async (invariant, name) => {
    const mutant = leases.find((one) => one.id === name);
    expect(mutant, "it is in the catalogue").toBeDefined();
    const { sim, close } = await loadMutated(mutant);
    try {
      const found: string[] = [];
      for (let seed = 1; seed <= 40 && found.length === 0; seed += 1) {
        found.push(...(await leaseRun(sim, seed)).violations.map((violation) => violation.invariant));
      }
      expect(found[0]).toBe(invariant);
    } finally {
      await close();
    }
  });
});
