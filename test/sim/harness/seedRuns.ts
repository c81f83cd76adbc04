/**
 * Runs each seed twice under every fault. There must be no violation, and the traces must match. The seeds
 * are spread over several files, so that they run in parallel.
 */

import { type SimulationOptions, type SimulationResult, simulate } from "@quorate/sim";
import { expect, it } from "vitest";
import type { ProfileName } from "../../../packages/sim/src/faults/profile.ts";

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

/** Returns the probes that the seeds reach. The set fills as the tests run. */
export function runSeeds(from: number, to: number, nodes: number = 5): ReadonlySet<string> {
  const probes = new Set<string>();
  for (let seed = from; seed <= to; seed += 1) {
    it(`seed ${seed} has no violation and is deterministic`, { timeout: 120_000 }, async () => {
      const options = seedOptions(seed, nodes);
      const first = await simulate(options);
      if (first.violations.length > 0) expect.fail(report(first));
      for (const probe of first.probes.keys()) probes.add(probe);
      const second = await simulate(options);
      expect(second.traceHash).toBe(first.traceHash);
      expect(second.events).toBe(first.events);
    });
  }
  return probes;
}
