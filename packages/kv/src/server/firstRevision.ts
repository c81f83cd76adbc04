/** Chooses the revision at which a new cluster starts, whether the cluster is empty or restored. */

import { invalidArgument } from "@quorate/base";
import { maxStartRevision } from "@quorate/protocol";

/**
 * Returns the Unix time in microseconds, or `minRevision` if that is higher. Every cluster writes fewer than a million
 * revisions per second, so its revision grows more slowly than the Unix time in microseconds. The result therefore
 * exceeds every fencing token of any cluster that started earlier, however long that cluster has run.
 */
export function firstRevision(wallMs: number, minRevision: number): number {
  const revision = Math.max(Math.floor(wallMs) * 1_000, minRevision, 1);
  if (Number.isInteger(revision) && revision <= maxStartRevision) return revision;
  throw invalidArgument(
    `The first revision must be an integer of at most ${maxStartRevision}, but is ${revision}. ` +
      "Check the clock and the minimum revision.",
  );
}
