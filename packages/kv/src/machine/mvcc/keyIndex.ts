/**
 * A copy-on-write B+ tree that stores the addresses of key-value pairs, in byte order of the keys. The pairs themselves
 * are in large buffers called slabs (see `slabs.ts`). Cloning is O(1).
 *
 * No result depends on the shape of the tree. Tree nodes are removed when they are empty, and are never merged. Even
 * so, the tree wastes little memory, because there are never more leaves than keys.
 */
import type { ByteString } from "@quorate/protocol";
import {
  compareKeyAt,
  keyPart,
  keyPartAt,
  packedKeyAt,
  separatorAt,
  sharedOfKeysAt,
  sharedWithKeyAt,
} from "./packedPair.ts";
import type { SlabAllocator } from "./slabs.ts";

export class KeyIndex {
  size = 0;
  private readonly slabs: SlabAllocator;
  private readonly maxItems: number;
  private owner: Owner = {};
  private root: KeyNode;

  /** An address must stay live in `slabs` until this index replaces or deletes it. Tests pass a smaller `maxItems`. */
  constructor(slabs: SlabAllocator, maxItems: number = maxNodeItems) {
    this.slabs = slabs;
    this.maxItems = maxItems;
    this.root = createLeaf(this.owner, slabs, []);
  }

  /** Returns an independent, writable copy. `slabs` must be a clone of this index's slabs. */
  clone(slabs: SlabAllocator): KeyIndex {
    const copy = new KeyIndex(slabs, this.maxItems);
    copy.size = this.size;
    copy.root = this.root;
    // The nodes are now shared, so neither index may change them in place.
    this.owner = {};
    return copy;
  }

  find(key: ByteString): number | undefined {
    let node = this.root;
    while (node.children !== undefined) node = node.children[childOf(node, key)] as KeyNode;
    const slot = slotOf(node, this.slabs, key);
    return slot < 0 ? undefined : node.addresses[slot];
  }

  /** Returns the number of keys before `key`. */
  rank(key: ByteString): number {
    let [node, rank] = [this.root, 0];
    while (node.children !== undefined) {
      const child = childOf(node, key);
      for (let at = 0; at < child; at += 1) rank += sizeOf(node.children[at] as KeyNode);
      node = node.children[child] as KeyNode;
    }
    const slot = slotOf(node, this.slabs, key);
    return rank + (slot < 0 ? -1 - slot : slot);
  }

  /** Inserts or replaces `key`, which must be the key stored at `address`. */
  put(key: ByteString, address: number): void {
    this.root = this.owned(this.root);
    this.grow(this.putIn(this.root, key, address));
  }

  /** Returns whether the key existed. */
  delete(key: ByteString): boolean {
    const before = this.size;
    this.root = this.owned(this.root);
    this.deleteIn(this.root, key);
    while (this.root.children?.length === 1) this.root = this.root.children[0] as KeyNode;
    return this.size < before;
  }

  /**
   * Appends many addresses at once and fills each node completely. The keys at these addresses must be sorted and
   * greater than all existing keys.
   */
  append(addresses: readonly number[]): void {
    this.root = this.owned(this.root);
    let leaf = this.lastLeaf();
    const [first] = addresses;
    const last = leaf.addresses.at(-1);
    if (first !== undefined && last !== undefined && !this.isBefore(last, first)) {
      throw new Error("Appended keys must be greater than all keys in the index.");
    }
    let at = 0;
    while (at < addresses.length && leaf.addresses.length < this.maxItems) {
      insertAddress(leaf, this.slabs, leaf.addresses.length, addresses[at] as number, this.maxItems);
      at += 1;
    }
    for (let node = this.root; node.children !== undefined; node = node.children.at(-1) as KeyNode)
      node.size += at;
    for (; at < addresses.length; at += this.maxItems) {
      const next = createLeaf(this.owner, this.slabs, addresses.slice(at, at + this.maxItems));
      this.grow(this.appendIn(this.root, this.splitOf(leaf, next)));
      leaf = next;
    }
    this.size += addresses.length;
  }

  /** Returns an ascending cursor from `first` (inclusive). A write invalidates it. */
  from(first?: ByteString): KeyCursor {
    return new KeyCursor(this.root, this.slabs, 1, first);
  }

  /** Returns a descending cursor from `end` (exclusive). A write invalidates it. */
  before(end?: ByteString): KeyCursor {
    return new KeyCursor(this.root, this.slabs, -1, end);
  }

  private putIn(node: KeyNode, key: ByteString, address: number): NodeSplit | undefined {
    if (node.children !== undefined) {
      const slot = childOf(node, key);
      const before = this.size;
      const split = this.putIn(this.ownedChild(node, slot), key, address);
      node.size += this.size - before;
      return split && insertChild(node, slot, split, this.maxItems);
    }
    const slot = slotOf(node, this.slabs, key);
    if (slot < 0) {
      this.size += 1;
      const right = insertAddress(node, this.slabs, -1 - slot, address, this.maxItems);
      return right && this.splitOf(node, right);
    }
    node.addresses[slot] = address;
    return undefined;
  }

  private deleteIn(node: KeyNode, key: ByteString): void {
    if (node.children === undefined) {
      const slot = slotOf(node, this.slabs, key);
      if (slot < 0) return;
      removeAddress(node, slot);
      this.size -= 1;
      return;
    }
    const slot = childOf(node, key);
    const child = this.ownedChild(node, slot);
    const before = this.size;
    this.deleteIn(child, key);
    node.size += this.size - before;
    if ((child.children ?? child.addresses).length === 0) removeChild(node, slot);
  }

  /** Adds a leaf at the end. */
  private appendIn(node: KeyNode, leaf: NodeSplit): NodeSplit | undefined {
    if (node.children === undefined) return leaf;
    node.size += sizeOf(leaf.right);
    const slot = node.children.length - 1;
    const split = this.appendIn(this.ownedChild(node, slot), leaf);
    return split && insertChild(node, slot, split, this.maxItems);
  }

  private grow(split: NodeSplit | undefined): void {
    if (split !== undefined) {
      this.root = createInner(this.owner, [split.separator], [this.root, split.right]);
    }
  }

  /** Returns the last leaf, ready for writing. This index must own the root (see `Owner`). */
  private lastLeaf(): KeyLeaf {
    let node = this.root;
    while (node.children !== undefined) node = this.ownedChild(node, node.children.length - 1);
    return node;
  }

  private owned(node: KeyNode): KeyNode {
    return node.owner === this.owner ? node : ownedCopy(node, this.owner);
  }

  /** Returns the child at `slot`, ready for writing. This index must own the parent (see `Owner`). */
  private ownedChild({ children }: InnerNode, slot: number): KeyNode {
    const child = this.owned(children[slot] as KeyNode);
    children[slot] = child;
    return child;
  }

  private splitOf(left: KeyLeaf, right: KeyLeaf): NodeSplit {
    const { slabs } = this;
    const [last, first] = [left.addresses.at(-1) as number, right.addresses[0] as number];
    const separator = separatorAt(
      slabs.slabAt(last),
      slabs.byteAt(last),
      slabs.slabAt(first),
      slabs.byteAt(first),
    );
    return { separator, right };
  }

  private isBefore(a: number, b: number): boolean {
    return compareKeyAt(this.slabs.slabAt(a), this.slabs.byteAt(a), this.keyAt(b)) < 0;
  }

  private keyAt(address: number): ByteString {
    return packedKeyAt(this.slabs.slabAt(address), this.slabs.byteAt(address));
  }

  /** All keys under `node` must be in [from, to). */
}

/**
 * An identity token for copy-on-write. If an index does not own a node, the index must copy the node before changing
 * it.
 */
export type Owner = Readonly<Record<string, never>>;

/**
 * Leaves store slab addresses instead of key strings, so the garbage collector does not have to mark one
 * object per key.
 *
 * Next to each address, a leaf caches the four key bytes that follow the leaf's common prefix. These bytes are called
 * the key part. They are enough for almost all comparisons, so a binary search of a leaf reads about one key from the
 * slabs instead of six keys.
 */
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

/** Returns whether `key` starts with the leaf's common prefix. Only such a key can be ordered by its key part. */
function hasCommonPrefix({ addresses, shared }: KeyLeaf, slabs: SlabAllocator, key: ByteString): boolean {
  const [first] = addresses;
  return first === undefined || sharedWithKeyAt(slabs.slabAt(first), slabs.byteAt(first), key) >= shared;
}

/** A key without the common prefix belongs before or after all keys of the leaf. */
function endFor({ addresses }: KeyLeaf, slabs: SlabAllocator, key: ByteString): number {
  return compare(slabs, addresses[0] as number, key) < 0 ? addresses.length : 0;
}

/** Inserts an address. If the leaf overflows, splits the leaf and returns the new right leaf. */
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

/**
 * Returns the position at which to split a node, which is normally the middle. If the new item is the node's last item,
 * the node is split just before that item, so that sequential inserts produce full nodes.
 */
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

export type KeyNode = KeyLeaf | InnerNode;

export interface InnerNode {
  readonly owner: Owner;
  /**
   * `separators[n]` is greater than all keys in `children[n]`, and less than or equal to all keys in
   * `children[n + 1]`.
   */
  readonly separators: ByteString[];
  readonly children: KeyNode[];
  /** The number of keys under this node. */
  size: number;
}

/** The new right sibling of a node that was split. */
export interface NodeSplit {
  readonly separator: ByteString;
  readonly right: KeyNode;
}

export function createInner(owner: Owner, separators: ByteString[], children: KeyNode[]): InnerNode {
  return { owner, separators, children, size: children.reduce((sum, child) => sum + sizeOf(child), 0) };
}

function sizeOf(node: KeyNode): number {
  return node.children === undefined ? node.addresses.length : node.size;
}

export function ownedCopy(node: KeyNode, owner: Owner): KeyNode {
  return node.children === undefined
    ? copyLeaf(node, owner)
    : { owner, separators: node.separators.slice(), children: node.children.slice(), size: node.size };
}

/** Returns the slot of the child that covers `key`. */
export function childOf({ separators }: InnerNode, key: ByteString): number {
  let [low, high] = [0, separators.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    // Strings compare by code unit, and each code unit here is one byte.
    if ((separators[middle] as ByteString) <= key) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Inserts the new sibling of the child at `slot`. If the parent overflows, splits the parent. */
export function insertChild(
  node: InnerNode,
  slot: number,
  { separator, right }: NodeSplit,
  maxItems: number,
): NodeSplit | undefined {
  const { owner, separators, children } = node;
  insertAt(separators, slot, separator);
  insertAt(children, slot + 1, right);
  if (children.length <= maxItems) return undefined;
  const from = splitPoint(children.length, slot + 1);
  const moved = createInner(owner, separators.splice(from), children.splice(from));
  node.size -= moved.size;
  return { separator: separators.pop() as ByteString, right: moved };
}

export function removeChild({ separators, children }: InnerNode, slot: number): void {
  children.splice(slot, 1);
  // Either adjacent separator can be removed, because no key is left between them.
  separators.splice(Math.max(0, slot - 1), 1);
}

/** A cursor searches the index once, for its start key, and then iterates over addresses without allocating. */
export class KeyCursor {
  private readonly step: 1 | -1;
  /** The inner nodes from the root to the leaf. */
  private readonly path: InnerNode[] = [];
  /** For each node in `path`, the index of the child that the cursor entered. */
  private readonly slots: number[] = [];
  private leaf: KeyLeaf;
  private slot: number;

  /**
   * If `step` is 1, the cursor iterates forwards from `key` (inclusive). If `step` is -1, it iterates backwards from
   * `key` (exclusive). Without a key, it covers the whole index.
   */
  constructor(root: KeyNode, slabs: SlabAllocator, step: 1 | -1, key: ByteString | undefined) {
    this.step = step;
    if (key === undefined) {
      this.leaf = this.descend(root);
      this.slot = step > 0 ? 0 : this.leaf.addresses.length - 1;
      return;
    }
    this.leaf = this.descend(root, key);
    const found = slotOf(this.leaf, slabs, key);
    const from = found < 0 ? -1 - found : found;
    this.slot = step > 0 ? from : from - 1;
  }

  /** Returns the next address, or undefined at the end. */
  next(): number | undefined {
    while (this.slot < 0 || this.slot >= this.leaf.addresses.length) if (!this.toNextLeaf()) return undefined;
    const address = this.leaf.addresses[this.slot];
    this.slot += this.step;
    return address;
  }

  private toNextLeaf(): boolean {
    const { path, slots, step } = this;
    for (let node = path.pop(); node !== undefined; node = path.pop()) {
      const slot = (slots.pop() as number) + step;
      if (slot < 0 || slot >= node.children.length) continue;
      path.push(node);
      slots.push(slot);
      this.leaf = this.descend(node.children[slot] as KeyNode);
      this.slot = step > 0 ? 0 : this.leaf.addresses.length - 1;
      return true;
    }
    return false;
  }

  /** Descends to the leaf for `key`. Without a key, descends to the first leaf in iteration order. */
  private descend(from: KeyNode, key?: ByteString): KeyLeaf {
    let node = from;
    while (node.children !== undefined) {
      const slot = key !== undefined ? childOf(node, key) : this.step > 0 ? 0 : node.children.length - 1;
      this.path.push(node);
      this.slots.push(slot);
      node = node.children[slot] as KeyNode;
    }
    return node;
  }
}
