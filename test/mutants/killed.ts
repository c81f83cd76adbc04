/** Checks whether a mutant is killed by its test and by its cached seeds. */

import type { TestOutcome } from "./killingTests.ts";
import { loadMutated } from "./loadMutated.ts";
import type { Mutant } from "./mutant.ts";
import type { SeedCache } from "./seedCache.ts";
import { violationOf } from "./seedCache.ts";

export interface SeedKill {
  /** For example `seed 4: commit rule`. Undefined if no cached seed kills the mutant. */
  readonly by: string | undefined;
  readonly wasApplied: boolean;
}

/** Runs the cached seeds in order until one kills the mutant. */
export async function killBySeed(mutant: Mutant, cache: SeedCache): Promise<SeedKill> {
  const { search } = mutant;
  if (search.kind === "none") return { by: undefined, wasApplied: true };
  const loaded = await loadMutated(mutant);
  try {
    for (const { seed } of cache[mutant.id] ?? []) {
      const violation = await violationOf(loaded.sim, search, seed);
      if (violation === undefined || !search.as.includes(violation.invariant)) continue;
      return { by: `seed ${seed}: ${violation.invariant}`, wasApplied: loaded.wasApplied };
    }
    return { by: undefined, wasApplied: loaded.wasApplied };
  } finally {
    await loaded.close();
  }
}

/** Explains why the mutant survived its test. Returns undefined if it was killed. */
export function survivalReason({ mutant, state, message, wasApplied }: TestOutcome): string | undefined {
  if (!wasApplied) return `${mutant.killedBy} does not load ${mutant.file}`;
  if (state === "missing") return `${mutant.killedBy} ran no test: ${message}`;
  return state === "passed" ? `${mutant.killedBy} passes with the patch` : undefined;
}
