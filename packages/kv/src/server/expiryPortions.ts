/**
 * Mass expiries are split into batches of one entry each. The cost of an entry depends on the keys and leases
 * that it removes, so batches are limited by that weight too.
 */
import type { SessionState } from "../machine/index.ts";

/** The weight limit of a batch. A single session may exceed it, within the store's per-session limits. */
export const maxEndedAtOnce = 2_048;

/** Returns how many keys and leases end with the session. Large values count as one key per 2 KiB. */
export function weightOf(session: SessionState | undefined): number {
  return session === undefined
    ? 0
    : Math.max(session.keys.size, session.attachedBytes / 2_048) + session.leaseNames;
}

/** Splits `items` into batches of at most `limit` items, preserving their order. */
export function portionsOf<Item>(
  items: readonly Item[],
  most: number,
  weightOf: (item: Item) => number,
): Item[][] {
  const portions: Item[][] = [];
  let portion: Item[] = [];
  let weight = 0;
  for (const item of items) {
    const more = weightOf(item);
    if (portion.length >= most || (portion.length > 0 && weight + more > maxEndedAtOnce)) {
      portions.push(portion);
      portion = [];
      weight = 0;
    }
    portion.push(item);
    weight += more;
  }
  if (portion.length > 0) portions.push(portion);
  return portions;
}
