/**
 * Searches for a seed that kills a mutant. Any timing change in the product or the simulator can make a recorded seed
 * stale, so the search then starts again at seed 1. `pnpm mutants --refresh` records the results.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import type { Schedule } from "@quorate/sim";
import { loadMutated } from "./loadMutated.ts";
import type { Mutant } from "./mutant.ts";
import { root } from "./sources.ts";

export const seedsFile: string = join(root, "test", "mutants", "kept.json");
/** A seed that kills each mutant, by mutant id. */
export const recordedSeeds: Readonly<Record<string, number>> = JSON.parse(readFileSync(seedsFile, "utf8"));

export interface SearchResult {
  /** The run that kills the mutant, or undefined if the mutant survives. */
  readonly schedule?: Schedule;
  readonly description: string;
}

export async function searchSeeds(mutant: Mutant, maxSeeds: number = 200): Promise<SearchResult> {
  if (mutant.search.kind === "none") return { description: `not searched: ${mutant.search.because}` };
  const { layer, nodes, durationMs, profile: name = "swarm", overrides, as } = mutant.search;
  const recorded = recordedSeeds[mutant.id];
  const { sim, close } = await loadMutated(mutant);
  const profile = { ...sim.namedProfiles[name].profile, ...overrides };
  let unexpected = "";
  try {
    for (const seed of new Set([recorded ?? 1, ...Array.from({ length: maxSeeds }, (_, at) => at + 1)])) {
      // The final checks call the mutated code, which may throw. That does not count as a kill.
      const run = await sim.simulate({ seed, layer, nodes, durationMs, profile }).catch((error: unknown) => {
        unexpected ||= `; unexpected: seed ${seed}: ${String(error)}`;
      });
      if (run?.violations[0] === undefined) continue;
      const { invariant, message } = run.violations[0];
      const description = `seed ${seed}${seed === recorded ? "" : " (not recorded)"}: ${invariant}`;
      if (as.includes(invariant)) return { schedule: run.schedule, description };
      unexpected ||= `; unexpected: seed ${seed}: ${invariant}: ${message}`;
    }
    return { description: `SURVIVES ${maxSeeds} seeds${unexpected}` };
  } finally {
    await close();
  }
}
