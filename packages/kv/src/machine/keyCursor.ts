/** A cursor searches the index once, for its start key, and then iterates over addresses without allocating. */
import type { ByteString } from "@quorate/client/protocol";
import { type KeyLeaf, slotOf } from "./keyLeaf.ts";
import { childOf, type InnerNode, type KeyNode } from "./keyNodes.ts";
import type { SlabAllocator } from "./pairSlabs.ts";

export class KeyCursor {
  private readonly step: 1 | -1;
  /** The inner nodes from the root to the leaf. `slots` has the child taken at each. */
  private readonly path: InnerNode[] = [];
  private readonly slots: number[] = [];
  private leaf: KeyLeaf;
  private slot: number;

  /** Ascends from `key` (inclusive) or descends from it (exclusive). Without a key, covers the whole index. */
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
