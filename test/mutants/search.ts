/** Searches for a seed that kills a mutant. */
import type { Schedule } from "@quorate/sim";
import { loadMutated } from "./loadMutated.ts";
import type { Mutant } from "./mutant.ts";

/** About one seed in a hundred shows the rarest bug, so a search does not fail by bad luck. */
const maxSeeds = 1_000;

export interface SearchResult {
  /** The run that kills the mutant, or undefined if the mutant survives. */
  readonly schedule?: Schedule;
  readonly description: string;
}

/** Tries `firstSeed`, and then counts up from 1. */
export async function searchSeeds(mutant: Mutant, firstSeed: number = 1): Promise<SearchResult> {
  if (mutant.search.kind === "none") return { description: `not searched: ${mutant.search.because}` };
  const { layer, nodes, durationMs, profile: name = "swarm", overrides, as } = mutant.search;
  const { sim, close } = await loadMutated(mutant);
  const profile = { ...sim.namedProfiles[name].profile, ...overrides };
  let unexpected = "";
  try {
    for (const seed of new Set([firstSeed, ...Array.from({ length: maxSeeds }, (_, at) => at + 1)])) {
      // The final checks call the mutated code, which may throw. That does not count as a kill.
      const run = await sim.simulate({ seed, layer, nodes, durationMs, profile }).catch((error: unknown) => {
        unexpected ||= `; unexpected: seed ${seed}: ${String(error)}`;
      });
      if (run?.violations[0] === undefined) continue;
      const { invariant, message } = run.violations[0];
      const description = `seed ${seed}: ${invariant}`;
      if (as.includes(invariant)) return { schedule: run.schedule, description };
      unexpected ||= `; unexpected: seed ${seed}: ${invariant}: ${message}`;
    }
    return { description: `SURVIVES ${maxSeeds} seeds${unexpected}` };
  } finally {
    await close();
  }
}
