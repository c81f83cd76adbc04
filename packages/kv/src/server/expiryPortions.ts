/**
 * Mass expiries are split into batches of one entry each. The cost of an entry depends on the keys and leases
 * that it removes, so batches are limited by that weight too.
 */
import type { SessionState } from "../machine/index.ts";

/** The weight limit of a batch. A single session may exceed it, within the store's per-session limits. */
export const maxBatchWeight = 2_048;

/** Returns how many keys and leases end with the session. Large values count as one key per 2 KiB. */
export function weightOf(session: SessionState | undefined): number {
  return session === undefined
    ? 0
    : Math.max(session.keys.size, session.attachedBytes / 2_048) + session.leaseNames;
}

/** Splits `items` into batches of at most `limit` items, preserving their order. */
export function splitIntoBatches<Item>(
  items: readonly Item[],
  limit: number,
  weightOf: (item: Item) => number,
): Item[][] {
  const batches: Item[][] = [];
  let batch: Item[] = [];
  let weight = 0;
  for (const item of items) {
    const more = weightOf(item);
    if (batch.length >= limit || (batch.length > 0 && weight + more > maxBatchWeight)) {
      batches.push(batch);
      batch = [];
      weight = 0;
    }
    batch.push(item);
    weight += more;
  }
  if (batch.length > 0) batches.push(batch);
  return batches;
}
