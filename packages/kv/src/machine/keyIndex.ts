/**
 * A copy-on-write B+ tree of slab addresses, sorted by the bytes of their keys. Cloning is O(1).
 *
 * No result depends on the shape of the tree. Nodes are removed when empty and are never merged. This wastes
 * little memory, because there are never more leaves than keys.
 */
import type { ByteString } from "@quorate/client/protocol";
import { KeyCursor } from "./keyCursor.ts";
import {
  createLeaf,
  insertAddress,
  type KeyLeaf,
  maxNodeItems,
  type Owner,
  removeAddress,
  slotOf,
} from "./keyLeaf.ts";
import {
  childOf,
  createInner,
  type InnerNode,
  insertChild,
  type KeyNode,
  type NodeSplit,
  ownedCopy,
  removeChild,
} from "./keyNodes.ts";
import { compareKeyAt, keyPart, separatorAt } from "./packedKey.ts";
import { packedKeyAt } from "./packedPair.ts";
import type { SlabAllocator } from "./pairSlabs.ts";

export class KeyIndex {
  size = 0;
  private readonly slabs: SlabAllocator;
  private readonly maxItems: number;
  private owner: Owner = {};
  private root: KeyNode;

  /** An address must stay live in `slabs` until it is replaced or deleted here. Tests pass a smaller `maxItems`. */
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

  /** Bulk-loads addresses into full nodes. Their keys must be sorted and greater than all existing keys. */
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

  /** Throws if the tree is inconsistent. For tests only, because it visits every key. */
  checkValid(): void {
    const found = this.checkNode(this.root, undefined, undefined);
    if (found.keys !== this.size)
      throw new Error(`The index contains ${found.keys} keys, but its size is ${this.size}.`);
  }

  private putIn(node: KeyNode, key: ByteString, address: number): NodeSplit | undefined {
    if (node.children !== undefined) {
      const slot = childOf(node, key);
      const split = this.putIn(this.ownedChild(node, slot), key, address);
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
    this.deleteIn(child, key);
    if ((child.children ?? child.addresses).length === 0) removeChild(node, slot);
  }

  /** Adds a leaf at the end. */
  private appendIn(node: KeyNode, leaf: NodeSplit): NodeSplit | undefined {
    if (node.children === undefined) return leaf;
    const slot = node.children.length - 1;
    const split = this.appendIn(this.ownedChild(node, slot), leaf);
    return split && insertChild(node, slot, split, this.maxItems);
  }

  private grow(split: NodeSplit | undefined): void {
    if (split !== undefined) {
      this.root = createInner(this.owner, [split.separator], [this.root, split.right]);
    }
  }

  /** Returns the last leaf, ready for writing. The root must be owned. */
  private lastLeaf(): KeyLeaf {
    let node = this.root;
    while (node.children !== undefined) node = this.ownedChild(node, node.children.length - 1);
    return node;
  }

  private owned(node: KeyNode): KeyNode {
    return node.owner === this.owner ? node : ownedCopy(node, this.owner);
  }

  /** The parent must be owned. */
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
  private checkNode(node: KeyNode, from?: ByteString, to?: ByteString): { keys: number; depth: number } {
    const { length } = node.children ?? node.addresses;
    if (length > this.maxItems || (length === 0 && node !== this.root)) {
      throw new Error(`A node of the index has ${length} items.`);
    }
    if (node.children === undefined) {
      this.checkLeaf(node, from, to);
      return { keys: length, depth: 0 };
    }
    const { separators } = node;
    if (separators.length !== length - 1) {
      throw new Error(`A node has ${separators.length} separators for ${length} children.`);
    }
    const parts = node.children.map((child, slot) =>
      this.checkNode(child, slot === 0 ? from : separators[slot - 1], separators[slot] ?? to),
    );
    const depth = parts[0]?.depth ?? 0;
    if (parts.some((part) => part.depth !== depth)) throw new Error("Leaves of the index differ in depth.");
    return { keys: parts.reduce((sum, { keys }) => sum + keys, 0), depth: depth + 1 };
  }

  private checkLeaf({ addresses, parts, shared }: KeyLeaf, from?: ByteString, to?: ByteString): void {
    const keys = addresses.map((address) => this.keyAt(address));
    const [first = ""] = keys;
    if (parts.length !== keys.length)
      throw new Error(`A leaf has ${parts.length} key parts for ${keys.length} keys.`);
    for (const [slot, key] of keys.entries()) {
      const before = slot === 0 ? from : keys[slot - 1];
      const isAfter = before === undefined || (slot === 0 ? key >= before : key > before);
      if (!isAfter || (to !== undefined && key >= to)) throw new Error(`Key ${key} is out of order.`);
      const isOfLeaf = key.length >= shared && key.startsWith(first.slice(0, shared));
      if (!isOfLeaf || parts[slot] !== keyPart(key, shared)) throw new Error(`Wrong key part for ${key}.`);
    }
  }
}
