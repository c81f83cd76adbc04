/**
 * Leaves store slab addresses instead of key strings, so the garbage collector does not have to mark one
 * object per key.
 *
 * Next to each address, a leaf caches the four key bytes that follow the leaf's common prefix. These decide
 * almost all comparisons, so a search reads one key from a slab instead of six.
 */
import type { ByteString } from "@quorate/client/protocol";
import { compareKeyAt, keyPart, keyPartAt, sharedOfKeysAt, sharedWithKeyAt } from "./packedKey.ts";
import type { PairSlabs } from "./pairSlabs.ts";

/** An identity token for copy-on-write. An index must copy a node that it does not own before changing it. */
export type Owner = Readonly<Record<string, never>>;

export interface KeyLeaf {
  readonly owner: Owner;
  /** Sorted by key. */
  readonly places: number[];
  /** The `keyPart` of each key, taken after the common prefix. */
  readonly parts: number[];
  /** A lower bound for the length of the common prefix. */
  shared: number;
  readonly children: undefined;
}

/** Wide nodes mean fewer heap objects, and doubling the width adds only one search step. */
export const maxNodeItems = 64;

export function createLeaf(owner: Owner, slabs: PairSlabs, places: number[]): KeyLeaf {
  const leaf: KeyLeaf = { owner, places, parts: [], shared: 0, children: undefined };
  readParts(leaf, slabs);
  return leaf;
}

export function copyLeaf({ places, parts, shared }: KeyLeaf, owner: Owner): KeyLeaf {
  return { owner, places: places.slice(), parts: parts.slice(), shared, children: undefined };
}

/** Returns the slot of `key`. If the key is missing, returns `-1 - slot` for the slot where it belongs. */
export function slotOf(leaf: KeyLeaf, slabs: PairSlabs, key: ByteString): number {
  const { places, parts } = leaf;
  const part = keyPart(key, leaf.shared);
  let [low, high] = [0, places.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const other = parts[middle] as number;
    const order = other === part ? compare(slabs, places[middle] as number, key) : other < part ? -1 : 1;
    if (order === 0) return middle;
    if (order < 0) low = middle + 1;
    else high = middle;
  }
  return -1 - (beginsAsAll(leaf, slabs, key) ? low : endFor(leaf, slabs, key));
}

/** Key parts give the correct order only for keys that start with the leaf's common prefix. */
function beginsAsAll({ places, shared }: KeyLeaf, slabs: PairSlabs, key: ByteString): boolean {
  const [first] = places;
  return first === undefined || sharedWithKeyAt(slabs.slabAt(first), slabs.byteAt(first), key) >= shared;
}

/** A key without the common prefix belongs before or after all keys of the leaf. */
function endFor({ places }: KeyLeaf, slabs: PairSlabs, key: ByteString): number {
  return compare(slabs, places[0] as number, key) < 0 ? places.length : 0;
}

/** Inserts an address. If the leaf overflows, splits it and returns the new right leaf. */
export function insertPlace(
  leaf: KeyLeaf,
  slabs: PairSlabs,
  slot: number,
  place: number,
  maxItems: number,
): KeyLeaf | undefined {
  const { owner, places, parts } = leaf;
  const shared = sharedOf(slabs, places[0] ?? place, place);
  if (shared < leaf.shared) readParts(leaf, slabs, shared);
  insertAt(places, slot, place);
  insertAt(parts, slot, keyPartAt(slabs.slabAt(place), slabs.byteAt(place), leaf.shared));
  if (places.length <= maxItems) return undefined;
  const from = splitPoint(places.length, slot);
  const right = createLeaf(owner, slabs, places.splice(from));
  parts.length = from;
  if (from < maxItems) readParts(leaf, slabs);
  return right;
}

export function removePlace({ places, parts }: KeyLeaf, slot: number): void {
  places.splice(slot, 1);
  parts.splice(slot, 1);
}

/** Splits in the middle, or at the end after an append, so that sequential inserts produce full nodes. */
export function splitPoint(length: number, inserted: number): number {
  return inserted === length - 1 ? inserted : length >>> 1;
}

/** Like `splice`, but allocates no result array. */
export function insertAt<Item>(items: Item[], at: number, item: Item): void {
  items.push(item);
  for (let n = items.length - 1; n > at; n -= 1) items[n] = items[n - 1] as Item;
  items[at] = item;
}

function readParts(leaf: KeyLeaf, slabs: PairSlabs, shared: number = sharedOfAll(leaf, slabs)): void {
  const { places, parts } = leaf;
  leaf.shared = shared;
  for (let slot = 0; slot < places.length; slot += 1) {
    const place = places[slot] as number;
    parts[slot] = keyPartAt(slabs.slabAt(place), slabs.byteAt(place), shared);
  }
}

function sharedOfAll({ places }: KeyLeaf, slabs: PairSlabs): number {
  const [first] = places;
  return first === undefined ? 0 : sharedOf(slabs, first, places[places.length - 1] as number);
}

function sharedOf(slabs: PairSlabs, one: number, other: number): number {
  return sharedOfKeysAt(slabs.slabAt(one), slabs.byteAt(one), slabs.slabAt(other), slabs.byteAt(other));
}

function compare(slabs: PairSlabs, place: number, key: ByteString): number {
  return compareKeyAt(slabs.slabAt(place), slabs.byteAt(place), key);
}
