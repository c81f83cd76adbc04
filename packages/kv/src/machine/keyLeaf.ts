/**
 * Leaves store slab addresses instead of key strings, so the garbage collector does not have to mark one
 * object per key.
 *
 * Next to each address, a leaf caches the four key bytes that follow the leaf's common prefix. These decide
 * almost all comparisons, so a search reads one key from a slab instead of six.
 */
import type { ByteString } from "@quorate/client/protocol";
import { compareKeyAt, keyPart, keyPartAt, sharedOfKeysAt, sharedWithKeyAt } from "./packedKey.ts";
import type { SlabAllocator } from "./pairSlabs.ts";

/** An identity token for copy-on-write. An index must copy a node that it does not own before changing it. */
export type Owner = Readonly<Record<string, never>>;

export interface KeyLeaf {
  readonly owner: Owner;
  /** Sorted by key. */
  readonly addresses: number[];
  /** The `keyPart` of each key, taken after the common prefix. */
  readonly parts: number[];
  /** A lower bound for the length of the common prefix. */
  shared: number;
  readonly children: undefined;
}

/** Wide nodes mean fewer heap objects, and doubling the width adds only one search step. */
export const maxNodeItems = 64;

export function createLeaf(owner: Owner, slabs: SlabAllocator, addresses: number[]): KeyLeaf {
  const leaf: KeyLeaf = { owner, addresses, parts: [], shared: 0, children: undefined };
  readParts(leaf, slabs);
  return leaf;
}

export function copyLeaf({ addresses, parts, shared }: KeyLeaf, owner: Owner): KeyLeaf {
  return { owner, addresses: addresses.slice(), parts: parts.slice(), shared, children: undefined };
}

/** Returns the slot of `key`. If the key is missing, returns `-1 - slot` for the slot where it belongs. */
export function slotOf(leaf: KeyLeaf, slabs: SlabAllocator, key: ByteString): number {
  const { addresses, parts } = leaf;
  const part = keyPart(key, leaf.shared);
  let [low, high] = [0, addresses.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    const other = parts[middle] as number;
    const order = other === part ? compare(slabs, addresses[middle] as number, key) : other < part ? -1 : 1;
    if (order === 0) return middle;
    if (order < 0) low = middle + 1;
    else high = middle;
  }
  return -1 - (hasCommonPrefix(leaf, slabs, key) ? low : endFor(leaf, slabs, key));
}

/** Key parts give the correct order only for keys that start with the leaf's common prefix. */
function hasCommonPrefix({ addresses, shared }: KeyLeaf, slabs: SlabAllocator, key: ByteString): boolean {
  const [first] = addresses;
  return first === undefined || sharedWithKeyAt(slabs.slabAt(first), slabs.byteAt(first), key) >= shared;
}

/** A key without the common prefix belongs before or after all keys of the leaf. */
function endFor({ addresses }: KeyLeaf, slabs: SlabAllocator, key: ByteString): number {
  return compare(slabs, addresses[0] as number, key) < 0 ? addresses.length : 0;
}

/** Inserts an address. If the leaf overflows, splits it and returns the new right leaf. */
export function insertAddress(
  leaf: KeyLeaf,
  slabs: SlabAllocator,
  slot: number,
  address: number,
  maxItems: number,
): KeyLeaf | undefined {
  const { owner, addresses, parts } = leaf;
  const shared = sharedOf(slabs, addresses[0] ?? address, address);
  if (shared < leaf.shared) readParts(leaf, slabs, shared);
  insertAt(addresses, slot, address);
  insertAt(parts, slot, keyPartAt(slabs.slabAt(address), slabs.byteAt(address), leaf.shared));
  if (addresses.length <= maxItems) return undefined;
  const from = splitPoint(addresses.length, slot);
  const right = createLeaf(owner, slabs, addresses.splice(from));
  parts.length = from;
  if (from < maxItems) readParts(leaf, slabs);
  return right;
}

export function removeAddress({ addresses, parts }: KeyLeaf, slot: number): void {
  addresses.splice(slot, 1);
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

function readParts(leaf: KeyLeaf, slabs: SlabAllocator, shared: number = sharedOfAll(leaf, slabs)): void {
  const { addresses, parts } = leaf;
  leaf.shared = shared;
  for (let slot = 0; slot < addresses.length; slot += 1) {
    const address = addresses[slot] as number;
    parts[slot] = keyPartAt(slabs.slabAt(address), slabs.byteAt(address), shared);
  }
}

function sharedOfAll({ addresses }: KeyLeaf, slabs: SlabAllocator): number {
  const [first] = addresses;
  return first === undefined ? 0 : sharedOf(slabs, first, addresses[addresses.length - 1] as number);
}

function sharedOf(slabs: SlabAllocator, one: number, other: number): number {
  return sharedOfKeysAt(slabs.slabAt(one), slabs.byteAt(one), slabs.slabAt(other), slabs.byteAt(other));
}

function compare(slabs: SlabAllocator, address: number, key: ByteString): number {
  return compareKeyAt(slabs.slabAt(address), slabs.byteAt(address), key);
}
