/** Runs seeds under every fault. They are spread over several files, so that they run in parallel. */

import { type ProfileName, type SimulationOptions, type SimulationResult, simulate } from "@quorate/sim";
import { expect, it } from "vitest";

/** The length of the safety phase in virtual time. */
const durationMs = 4_000;

export function seedOptions(seed: number, nodes: number = 5): SimulationOptions {
  // Every fourth seed runs the Raft layer alone, whose simple state machine exposes the order of entries.
  return { seed, nodes, layer: seed % 4 === 0 ? "raft" : "store", durationMs };
}

/** Formats a failure: the violations, the end of the trace, and the command that reproduces it. */
export function report(result: SimulationResult, profile: ProfileName = "swarm"): string {
  const { seed, nodes, violations, lastLines, schedule } = result;
  const found = violations.map(({ invariant, message }) => `${invariant}: ${message}`);
  const { layer, durationMs: timeMs } = schedule;
  const again =
    `npx --yes pnpm@12 quorate sim --seed ${seed} --nodes ${nodes} ` +
    `--layer ${layer} --profile ${profile} --time ${timeMs}ms`;
  return [...found, ...lastLines.slice(-40), "To reproduce the run and save its schedule:", again].join("\n");
}

/** Returns the number of seeds that reach each probe. The map fills as the tests run. */
export function runSeeds(from: number, to: number, nodes: number = 5): ReadonlyMap<string, number> {
  const probes = new Map<string, number>();
  for (let seed = from; seed <= to; seed += 1) {
    it(`seed ${seed} of ${nodes} nodes has no violation`, { timeout: 120_000 }, async () => {
      const result = await simulate(seedOptions(seed, nodes));
      if (result.violations.length > 0) expect.fail(report(result));
      expect(result.checkedOperations).toBeGreaterThan(0);
      for (const probe of result.probes.keys()) probes.set(probe, (probes.get(probe) ?? 0) + 1);
      // Twenty of the 200 seeds also check determinism.
      if (seed % 10 === 0 && nodes === 5) expect(await simulate(seedOptions(seed))).toEqual(result);
    });
  }
  it("checks liveness and convergence in at least 95% of the seeds", () => {
    for (const probe of ["checked liveness", "checked convergence"])
      expect(probes.get(probe)).toBeGreaterThanOrEqual(Math.floor(0.95 * (to - from + 1)));
  });
  return probes;
}
