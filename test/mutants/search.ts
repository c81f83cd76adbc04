/** Searches for a seed that kills a mutant. */
import { unreachable } from "@quorate/base/pure";
import type { Schedule } from "@quorate/sim";
import type { exploreReads } from "../explorer/reads/exploreReads.ts";
import { loadMutated, loadSources } from "./loadMutated.ts";
import type { Mutant, ReadSearch, Search } from "./mutant.ts";

/** The rarest bugs need a few hundred seeds. */
const maxSeeds = 1_000;

export interface SearchResult {
  /** The seed that kills the mutant, or undefined if the mutant survives. */
  readonly seed?: number;
  /** The run of that seed, if the simulator found it. */
  readonly schedule?: Schedule;
  readonly description: string;
}

/** Tries `firstSeed`, and then counts up from 1. */
export async function searchSeeds(mutant: Mutant, firstSeed: number = 1): Promise<SearchResult> {
  const { search } = mutant;
  const seeds = new Set([firstSeed, ...Array.from({ length: maxSeeds }, (_, at) => at + 1)]);
  switch (search.kind) {
    case "seeds":
      return simulate(mutant, search, seeds);
    case "readExplorer":
      return explore(mutant, search, seeds);
    case "none":
      return { description: `not searched: ${search.because}` };
    default:
      return unreachable(search);
  }
}

async function simulate(mutant: Mutant, search: Search, seeds: Iterable<number>): Promise<SearchResult> {
  const { layer, nodes, durationMs, profile: name = "swarm", overrides, as } = search;
  const { sim, close } = await loadMutated(mutant);
  const profile = { ...sim.namedProfiles[name].profile, ...overrides };
  let unexpected = "";
  try {
    for (const seed of seeds) {
      // The final checks call the mutated code, which may throw. That does not count as a kill.
      const run = await sim.simulate({ seed, layer, nodes, durationMs, profile }).catch((error: unknown) => {
        unexpected ||= `; unexpected: seed ${seed}: ${String(error)}`;
      });
      if (run?.violations[0] === undefined) continue;
      const { invariant, message } = run.violations[0];
      const description = `seed ${seed}: ${invariant}`;
      if (as.includes(invariant)) return { seed, schedule: run.schedule, description };
      unexpected ||= `; unexpected: seed ${seed}: ${invariant}: ${message}`;
    }
    return { description: `SURVIVES ${maxSeeds} seeds${unexpected}` };
  } finally {
    await close();
  }
}

async function explore(mutant: Mutant, { as }: ReadSearch, seeds: Iterable<number>): Promise<SearchResult> {
  const { load, close } = await loadSources(mutant);
  let unexpected = "";
  try {
    const mutated = (await load("test/explorer/reads/exploreReads.ts")) as {
      exploreReads: typeof exploreReads;
    };
    for (const seed of seeds) {
      try {
        mutated.exploreReads(seed);
      } catch (error) {
        if (String(error).includes(as)) {
          return { seed, description: `seed ${seed} of the read explorer: ${as}` };
        }
        unexpected ||= `; unexpected: seed ${seed}: ${String(error)}`;
      }
    }
    return { description: `SURVIVES ${maxSeeds} seeds${unexpected}` };
  } finally {
    await close();
  }
}
