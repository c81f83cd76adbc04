/** Matches the changes of one revision with the watches that want them. */
import { partitionPoint, type Steps } from "@quorate/base";
import { isInRange, type KeyRange } from "@quorate/protocol";
import type { Change, RevisionRecord } from "../../machine/index.ts";
import type { WatchIndex } from "./watchIndex.ts";

interface Selecting {
  readonly range: KeyRange;
  wants(change: Change): boolean;
}

/**
 * Returns the watches that the changes affect. The result may also contain duplicates and unaffected watches.
 * The running time is linear in the number of changes plus the number of watches.
 */
export function candidatesOf<Watch extends Selecting>(
  parts: RevisionRecord["parts"],
  watches: WatchIndex<Watch>,
): Watch[] {
  let count = 0;
  for (const { length } of parts) count += length;
  if (count > watches.size) return [...watches];
  const found: Watch[] = [];
  const add = (watch: Watch): void => void (found.at(-1) !== watch && found.push(watch));
  for (const changes of parts) {
    for (const { key } of changes) {
      watches.visit(key, add);
      if (found.length > watches.size) return [...watches];
    }
  }
  return found;
}

/** Selects the changes within a range, in their original order. */
export type Selector = (range: KeyRange) => Change[];

/** It is faster to test this many changes for each watch than to sort them once. */
const maxUnsorted = 8;

/** Returns the changes that the watch wants, or undefined if the revision is large and needs `wantedOf`. */
export function wantedAtOnce(parts: RevisionRecord["parts"], watch: Selecting): Change[] | undefined {
  const changes = parts[0] ?? [];
  if (parts.length > 1 || changes.length > maxUnsorted) return undefined;
  return changes.filter((change) => isInRange(change.key, watch.range) && watch.wants(change));
}

/** Selects from a large revision, for as long as `isDue`. The watches share `selectors`, one for each part. */
export function* wantedOf(
  parts: RevisionRecord["parts"],
  selectors: Selector[],
  watch: Selecting,
  isDue: () => boolean,
): Steps<Change[]> {
  const wanted: Change[] = [];
  for (const [at, changes] of parts.entries()) {
    if (!isDue()) break;
    const isNew = selectors[at] === undefined;
    selectors[at] ??= selectorOf(changes);
    const selected = selectors[at](watch.range);
    for (const change of selected) if (watch.wants(change)) wanted.push(change);
    if (at < parts.length - 1 && (isNew || selected.length > 0)) yield;
  }
  return wanted;
}

function selectorOf(changes: readonly Change[]): Selector {
  const keyAt = (at: number): string => (changes[at] as Change).key;
  const byKey = changes.map((_, at) => at).sort((a, b) => (keyAt(a) < keyAt(b) ? -1 : 1));
  const firstFrom = (key: string): number =>
    partitionPoint(0, byKey.length, (at) => keyAt(byKey[at] as number) < key);
  return ({ from, to }) => {
    const slots = byKey.slice(firstFrom(from), to === "" ? undefined : firstFrom(to)).sort((a, b) => a - b);
    return slots.map((at) => changes[at] as Change);
  };
}
