import type { ByteString } from "@quorate/client/protocol";
import { copyLeaf, insertAt, type KeyLeaf, type Owner, splitPoint } from "./keyLeaf.ts";

export type KeyNode = KeyLeaf | InnerNode;

export interface InnerNode {
  readonly owner: Owner;
  /**
   * `separators[n]` is the shortest key that is above all keys in `children[n]` and not above any in
   * `children[n + 1]`.
   */
  readonly separators: ByteString[];
  readonly children: KeyNode[];
}

/** The new right sibling of a node that was split. */
export interface NodeSplit {
  readonly separator: ByteString;
  readonly right: KeyNode;
}

export function createInner(owner: Owner, separators: ByteString[], children: KeyNode[]): InnerNode {
  return { owner, separators, children };
}

export function ownedCopy(node: KeyNode, owner: Owner): KeyNode {
  return node.children === undefined
    ? copyLeaf(node, owner)
    : createInner(owner, node.separators.slice(), node.children.slice());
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

/** Inserts the new sibling of the child at `slot`. Splits the parent if it overflows. */
export function insertChild(
  { owner, separators, children }: InnerNode,
  slot: number,
  { separator, right }: NodeSplit,
  maxItems: number,
): NodeSplit | undefined {
  insertAt(separators, slot, separator);
  insertAt(children, slot + 1, right);
  if (children.length <= maxItems) return undefined;
  const from = splitPoint(children.length, slot + 1);
  const moved = createInner(owner, separators.splice(from), children.splice(from));
  return { separator: separators.pop() as ByteString, right: moved };
}

export function removeChild({ separators, children }: InnerNode, slot: number): void {
  children.splice(slot, 1);
  // Either adjacent separator can go, because no key is left between them.
  separators.splice(Math.max(0, slot - 1), 1);
}
