/** Searches for the first seeds that kill a mutant, starting at seed 1. */

import { loadMutated } from "./loadMutated.ts";
import type { Mutant } from "./mutant.ts";
import { type CachedSeed, maxCachedSeeds, violationOf } from "./seedCache.ts";

/** The maximum number of seeds to try for each mutant. */
export const searchedSeeds = 200;

export interface SearchResult {
  readonly found: readonly CachedSeed[];
  /** The number of seeds that were run. */
  readonly tried: number;
  /** The first violation of an unexpected invariant, with its seed. */
  readonly unexpected: string | undefined;
}

export async function searchSeeds(
  mutant: Mutant,
  seeds: number,
  wanted: number = maxCachedSeeds,
): Promise<SearchResult> {
  const { search } = mutant;
  const found: CachedSeed[] = [];
  let unexpected: string | undefined;
  let seed = 0;
  if (search.kind === "none") return { found, tried: seed, unexpected };
  const { sim, close } = await loadMutated(mutant);
  try {
    while (seed < seeds && found.length < wanted) {
      seed += 1;
      const violation = await violationOf(sim, search, seed);
      if (violation === undefined) continue;
      const { invariant, message } = violation;
      if (search.as.includes(invariant)) found.push({ seed, invariant });
      else unexpected ??= `seed ${seed}: ${invariant}: ${message}`;
    }
  } finally {
    await close();
  }
  return { found, tried: seed, unexpected };
}
