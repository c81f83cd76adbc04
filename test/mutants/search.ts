/** Searches for the first seeds that kill a mutant, starting at seed 1. */
import { type KeptSeed, keptSeeds, violationOf } from "./kept.ts";
import { loadMutated } from "./loadMutated.ts";
import type { Mutant } from "./mutant.ts";

/** The maximum number of seeds to try for each mutant. */
export const searchedSeeds = 200;

export interface Searched {
  readonly found: readonly KeptSeed[];
  /** The number of seeds that were run. */
  readonly tried: number;
  /** The first violation of an unexpected invariant, with its seed. */
  readonly strange: string | undefined;
}

export async function searchSeeds(
  mutant: Mutant,
  seeds: number,
  wanted: number = keptSeeds,
): Promise<Searched> {
  const { search } = mutant;
  const found: KeptSeed[] = [];
  let strange: string | undefined;
  let seed = 0;
  if (search.kind === "none") return { found, tried: seed, strange };
  const { sim, close } = await loadMutated(mutant);
  try {
    while (seed < seeds && found.length < wanted) {
      seed += 1;
      const violation = await violationOf(sim, search, seed);
      if (violation === undefined) continue;
      const { invariant, sentence } = violation;
      if (search.as.includes(invariant)) found.push({ seed, invariant });
      else strange ??= `seed ${seed}: ${invariant}: ${sentence}`;
    }
  } finally {
    await close();
  }
  return { found, tried: seed, strange };
}
