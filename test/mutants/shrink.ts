import type { MinimizeOptions, Schedule } from "@quorate/sim";
import type { Minimized } from "../../packages/sim/src/minimize/minimize.ts";
import { loadMutated } from "./loadMutated.ts";
import type { Mutant } from "./mutant.ts";
import { searchedSeeds, searchSeeds } from "./search.ts";
import { type CachedSeed, optionsOf, type SeedCache } from "./seedCache.ts";

export interface Shrunk extends Minimized {
  readonly from: Schedule;
}

/** Yields the cached seeds, then searches for a new one in case the cache is outdated. */
async function* seedsOf(mutant: Mutant, cache: SeedCache): AsyncGenerator<CachedSeed> {
  yield* cache[mutant.id] ?? [];
  yield* (await searchSeeds(mutant, searchedSeeds, 1)).found;
}

/** Minimizes the schedule of the first seed that kills the mutant. Returns undefined if there is no such seed. */
export async function shrink(
  mutant: Mutant,
  cache: SeedCache,
  options?: MinimizeOptions,
): Promise<Shrunk | undefined> {
  const { search } = mutant;
  if (search.kind === "none") return undefined;
  const { sim, close } = await loadMutated(mutant);
  try {
    for await (const { seed } of seedsOf(mutant, cache)) {
      const { schedule } = await sim.simulate(optionsOf(sim, search, seed));
      const minimized = await sim.minimize(schedule, sim.firstViolation, options);
      if (minimized !== undefined) return { ...minimized, from: schedule };
    }
    return undefined;
  } finally {
    await close();
  }
}
