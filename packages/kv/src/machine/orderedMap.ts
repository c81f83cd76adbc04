/**
 * Ordered maps, implemented as copy-on-write B+ trees. Cloning a tree is O(1), which makes snapshots cheap. Clones
 * share their values, so replace a value instead of mutating it. No result depends on the shape of a tree.
 */
import type { ByteString } from "@quorate/protocol";
import sortedBtree from "sorted-btree";

export type OrderedMap<Key, Value> = sortedBtree.default<Key, Value>;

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

/** The fields of a node of `sorted-btree`. `keys[n]` of an inner node is the highest key of `children[n]`. */
interface TreeNode {
  readonly keys: readonly ByteString[];
  readonly children?: readonly TreeNode[];
  size(): number;
}

/**
 * Returns the number of keys below `key`, in logarithmic time. The library keeps the size of each subtree but has no
 * such query, so this function reads its nodes.
 */
export function rankOf<Value>(map: OrderedMap<ByteString, Value>, key: ByteString): number {
  let rank = 0;
  for (let node: TreeNode | undefined = (map as unknown as { _root: TreeNode })._root; node !== undefined; ) {
    const { keys, children }: TreeNode = node;
    let at = 0;
    for (; at < keys.length && (keys[at] as ByteString) < key; at += 1) rank += children?.[at]?.size() ?? 1;
    node = children?.[at];
  }
  return rank;
}

/** Strings compare by code unit, and each code unit here is one byte. */
function compareKeys(a: ByteString, b: ByteString): number {
  return a < b ? -1 : a > b ? 1 : 0;
}

function compareNumbers(a: number, b: number): number {
  return a - b;
}
