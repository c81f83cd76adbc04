/**
 * Ordered maps, implemented as copy-on-write B+ trees. Cloning a tree is O(1), which makes snapshots cheap. Clones
 * share their values, so replace a value instead of mutating it. No result depends on the shape of a tree.
 */
import type { ByteString } from "@quorate/protocol";
import sortedBtree from "sorted-btree";

/** The resolution mode keeps this type valid in the distributed declarations, which are CommonJS. */
export type OrderedMap<Key, Value> = import("sorted-btree", { with: {
  "resolution-mode": "require",
}}).default<Key, Value>;

/**
 * `sorted-btree` is a CommonJS module. Node.js exposes its class as `default`, while many bundlers import the class
 * itself.
 */
const Tree: typeof sortedBtree.default =
  sortedBtree.default ?? (sortedBtree as unknown as typeof sortedBtree.default);

export function createOrderedMap<Key, Value>(compare: (a: Key, b: Key) => number): OrderedMap<Key, Value> {
  return new Tree<Key, Value>(undefined, compare);
}

export function createKeyMap<Value>(): OrderedMap<ByteString, Value> {
  return new Tree<ByteString, Value>(undefined, compareKeys);
}

export function createNumberMap<Value>(): OrderedMap<number, Value> {
  return new Tree<number, Value>(undefined, compareNumbers);
}

/** Returns how many of the sorted `keys` are below `key`. Each read and write calls it, so it avoids a callback. */
export function lowerBound(keys: readonly ByteString[], key: ByteString): number {
  let low = 0;
  for (let high = keys.length; low < high; ) {
    const middle = (low + high) >>> 1;
    if ((keys[middle] as ByteString) < key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Strings compare by code unit, and each code unit here is one byte. */
export function compareKeys(a: ByteString, b: ByteString): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

function compareNumbers(a: number, b: number): number {
  return a - b;
}
