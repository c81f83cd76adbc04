/** Runs random simulations. */

import { mkdirSync, writeFileSync } from "node:fs";
import {
  minimize,
  type SimulationOptions,
  type SimulationResult,
  simulate,
  writeSchedule,
} from "@quorate/sim";
import { expect } from "vitest";
import { failuresFolder, hasFixedSeeds } from "../settings.ts";

/** Fails if the run has a violation. For a new seed, first shrinks the schedule and saves it. */
export async function simulateSafely(options: SimulationOptions): Promise<SimulationResult> {
  const result = await simulate(options);
  if (result.violations.length === 0) return result;
  const lines = result.violations.map(({ invariant, message }) => `${invariant}: ${message}`);
  lines.push(...result.lastLines.slice(-40));
  if (!hasFixedSeeds) {
    const { schedule } = (await minimize(result.schedule)) ?? result;
    const file = `${failuresFolder}/schedule-${result.seed}-${result.traceHash}.json`;
    mkdirSync(failuresFolder, { recursive: true });
    writeFileSync(file, writeSchedule(schedule));
    lines.push(`Replay the shrunk schedule: npx --yes pnpm@12 quorate sim --replay ${file}`);
  }
  expect.fail(lines.join("\n"));
}

export function seedOptions(seed: number, nodes: number = 5): SimulationOptions {
  // Every fourth seed runs the Raft layer alone, whose simple state machine exposes the order of entries.
  return { seed, nodes, layer: seed % 4 === 0 ? "raft" : "store", durationMs: 4_000 };
}

/** Runs one seed under every fault. Every tenth seed also checks determinism. */
export async function swarmRun(seed: number, nodes: number = 5): Promise<SimulationResult> {
  const options = seedOptions(seed, nodes);
  const result = await simulateSafely(options);
  expect(result.checkedOperations).toBeGreaterThan(0);
  if (seed % 10 === 0 && nodes === 5) expect(await simulate(options)).toEqual(result);
  return result;
}

/** Collects the probes of a random suite, so that a test can check what the suite reaches. */
export class Coverage {
  /** The number of seeds that reach each probe. */
  readonly seeds: Map<string, number> = new Map();
  runs = 0;
  readonly #simulate: (seed: number) => Promise<SimulationResult>;
  #lastSeed = 0;

  constructor(run: (seed: number) => Promise<SimulationResult>) {
    this.#simulate = run;
  }

  readonly run = async (seed: number): Promise<void> => {
    this.#lastSeed = seed;
    this.runs += 1;
    const { probes } = await this.#simulate(seed);
    for (const probe of probes.keys()) this.seeds.set(probe, (this.seeds.get(probe) ?? 0) + 1);
  };

  /** Any change of timing changes which seeds reach a rare probe, so this runs further seeds if one is missing. */
  async expectToReach(wanted: readonly string[], maxSeeds: number): Promise<void> {
    const missing = (): string[] => wanted.filter((probe) => !this.seeds.has(probe));
    for (let left = maxSeeds; left > 0 && missing().length > 0; left -= 1) await this.run(this.#lastSeed + 1);
    expect(missing()).toEqual([]);
  }
}
