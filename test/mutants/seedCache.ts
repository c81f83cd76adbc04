/**
 * A cache of the seeds that kill each mutant. Any timing change in the core or the simulator can make it
 * stale. `pnpm mutants --refresh` rebuilds it.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import type { InvariantName, SimulationOptions, Violation } from "@quorate/sim";
import type { Simulator } from "../sim/harness/scenarios.ts";
import type { Search } from "./mutant.ts";
import { root } from "./sources.ts";

export interface CachedSeed {
  readonly seed: number;
  readonly invariant: InvariantName;
}

/** The first seeds that kill each mutant, by mutant id. */
export type SeedCache = Readonly<Record<string, readonly CachedSeed[]>>;

/** With several seeds, a timing change rarely invalidates all of them. */
export const maxCachedSeeds = 3;

const file = join(root, "test", "mutants", "kept.json");

export function readSeedCache(): SeedCache {
  return JSON.parse(readFileSync(file, "utf8")) as SeedCache;
}

const lineWidth = 110;

/** Matches the formatter's output, which keeps a single seed on one line if it fits. */
export function writeSeedCache(cache: SeedCache): void {
  const lines = Object.entries(cache).map(([name, seeds]) => {
    const key = `  ${JSON.stringify(name)}:`;
    const items = seeds.map(
      ({ seed, invariant }) => `{ "seed": ${seed}, "invariant": ${JSON.stringify(invariant)} }`,
    );
    const short = `${key} [${items.join(", ")}]`;
    if (items.length === 1 && short.length < lineWidth) return short;
    return `${key} [\n${items.map((item) => `    ${item}`).join(",\n")}\n  ]`;
  });
  writeFileSync(file, `{\n${lines.join(",\n")}\n}\n`);
}

/** Runs a seed on the given simulator, and returns its first violation. */
export async function violationOf(
  sim: Simulator,
  search: Search,
  seed: number,
): Promise<Violation | undefined> {
  return (await sim.simulate(optionsOf(sim, search, seed))).violations[0];
}

export function optionsOf(sim: Simulator, search: Search, seed: number): SimulationOptions {
  const { layer, nodes, durationMs, profile = "swarm", overrides } = search;
  return { seed, layer, nodes, durationMs, profile: { ...sim.namedProfiles[profile].profile, ...overrides } };
}
