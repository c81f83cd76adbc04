/**
 * A crowd of sessions that end, in portions that are one entry each. What an entry costs each node is what goes with
 * its sessions, so a portion is bounded by that too: it has one session at least, whose bounds are the store's.
 */
import type { SessionState } from "../machine/index.ts";

/** Keys and leases that go in one entry, where it has more than one session. */
export const maxEndedAtOnce = 2_048;

/** Returns how many keys and leases end with the session. Large values count as one key per 2 KiB. */
export function weightOf(session: SessionState | undefined): number {
  return session === undefined
    ? 0
    : Math.max(session.keys.size, session.attachedBytes / 2_048) + session.leaseNames;
}

/** In their order, each of `most` at most. */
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
