/** Chooses the revision at which a new cluster starts, whether the cluster is empty or restored. */

import { invalidArgument } from "@quorate/base";
import { maxStartRevision } from "@quorate/protocol";

const epochMs = Date.UTC(2026, 0);
const revisionsPerMs = 100;

/**
 * Returns 100 for each millisecond since 2026, or `minRevision` if that is higher. The result exceeds every fencing
 * token of an earlier cluster, if that cluster wrote fewer than 100,000 revisions per second on average over its life.
 * It stays below 10^14 until 2057, because Lua prints only 14 digits.
 */
export function firstRevision(wallMs: number, minRevision: number): number {
  const revision = Math.max(Math.floor(wallMs - epochMs) * revisionsPerMs, minRevision, 1);
  if (Number.isInteger(revision) && revision <= maxStartRevision) return revision;
  throw invalidArgument(
    `The first revision must be an integer of at most ${maxStartRevision}, but is ${revision}. ` +
      "Check the clock and the minimum revision.",
  );
}
