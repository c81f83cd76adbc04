/**
 * An index of watches by key or range. With it, the cost of a change depends only on the watches that the change
 * affects.
 */
import { type ByteString, type KeyRange, keyAfter } from "@quorate/protocol";

interface Ranged {
  readonly range: KeyRange;
}

export class WatchIndex<Watch extends Ranged> {
  readonly #byKey: Map<ByteString, Set<Watch>> = new Map();
  readonly #ranges: IntervalTree<Watch> = new IntervalTree();
  readonly #all: Set<Watch> = new Set();

  get size(): number {
    return this.#all.size;
  }

  [Symbol.iterator](): IterableIterator<Watch> {
    return this.#all.values();
  }

  has(watch: Watch): boolean {
    return this.#all.has(watch);
  }

  add(watch: Watch): void {
    if (this.#all.has(watch)) return;
    this.#all.add(watch);
    const { range } = watch;
    if (!isSingleKey(range)) {
      this.#ranges.add(range, watch);
      return;
    }
    const others = this.#byKey.get(range.from);
    if (others === undefined) this.#byKey.set(range.from, new Set([watch]));
    else others.add(watch);
  }

  remove(watch: Watch): void {
    if (!this.#all.delete(watch)) return;
    const { range } = watch;
    if (!isSingleKey(range)) {
      this.#ranges.remove(range, watch);
      return;
    }
    const others = this.#byKey.get(range.from);
    others?.delete(watch);
    if (others?.size === 0) this.#byKey.delete(range.from);
  }

  /** Calls `visit` for each watch that covers the key. `visit` must not modify the index. */
  visit(key: ByteString, visit: (watch: Watch) => void): void {
    const exact = this.#byKey.get(key);
    if (exact !== undefined) for (const watch of exact) visit(watch);
    this.#ranges.visit(key, visit);
  }
}

function isSingleKey({ from, to }: KeyRange): boolean {
  return to.length === from.length + 1 && to === keyAfter(from);
}

interface Node<Item> {
  readonly range: KeyRange;
  readonly items: Set<Item>;
  left: Node<Item> | undefined;
  right: Node<Item> | undefined;
  /** The largest range end in this subtree. An empty string means unbounded. */
  end: ByteString;
  height: number;
}

/**
 * Finds the ranges that contain a key. The tree is an AVL tree ordered by range start. Each node stores the
 * largest end in its subtree, so a query can skip the subtrees that end before the key. The cost of a query is
 * therefore roughly proportional to the number of results.
 *
 * Callers choose the ranges and their order, so the height must be logarithmic in the worst case, not only on average.
 */
export class IntervalTree<Item> {
  #root: Node<Item> | undefined;

  add(range: KeyRange, item: Item): void {
    const there = find(this.#root, range);
    if (there !== undefined) {
      there.items.add(item);
      return;
    }
    const leaf = {
      range,
      items: new Set([item]),
      left: undefined,
      right: undefined,
      end: range.to,
      height: 1,
    };
    this.#root = withNode(this.#root, leaf);
  }

  remove(range: KeyRange, item: Item): void {
    const node = find(this.#root, range);
    if (node === undefined || !node.items.delete(item) || node.items.size > 0) return;
    this.#root = without(this.#root, range);
  }

  /** Calls `visit` for each item whose range contains the key. `visit` must not modify the tree. */
  visit(key: ByteString, visit: (item: Item) => void): void {
    const open: Node<Item>[] = [];
    if (this.#root !== undefined) open.push(this.#root);
    for (let node = open.pop(); node !== undefined; node = open.pop()) {
      if (!reaches(node.end, key)) continue;
      if (node.left !== undefined) open.push(node.left);
      if (node.range.from > key) continue;
      if (node.right !== undefined) open.push(node.right);
      if (reaches(node.range.to, key)) for (const item of node.items) visit(item);
    }
  }
}

function reaches(end: ByteString, key: ByteString): boolean {
  return end === "" || end > key;
}

/** Compares by start, then by end. */
function order(a: KeyRange, b: KeyRange): number {
  if (a.from !== b.from) return a.from < b.from ? -1 : 1;
  if (a.to !== b.to) return a.to < b.to ? -1 : 1;
  return 0;
}

function find<Item>(root: Node<Item> | undefined, range: KeyRange): Node<Item> | undefined {
  let node = root;
  while (node !== undefined) {
    const way = order(range, node.range);
    if (way === 0) return node;
    node = way < 0 ? node.left : node.right;
  }
  return undefined;
}

/** The tree must not contain the range of `leaf`. */
function withNode<Item>(node: Node<Item> | undefined, leaf: Node<Item>): Node<Item> {
  if (node === undefined) return leaf;
  const side = order(leaf.range, node.range) < 0 ? "left" : "right";
  node[side] = withNode(node[side], leaf);
  return balanced(node);
}

function without<Item>(node: Node<Item> | undefined, range: KeyRange): Node<Item> | undefined {
  if (node === undefined) return undefined;
  const way = order(range, node.range);
  if (way !== 0) {
    const side = way < 0 ? "left" : "right";
    node[side] = without(node[side], range);
    return balanced(node);
  }
  if (node.right === undefined) return node.left;
  let next = node.right;
  while (next.left !== undefined) next = next.left;
  next.right = without(node.right, next.range);
  next.left = node.left;
  return balanced(next);
}

const opposite = { left: "right", right: "left" } as const;

/** Restores the balance of a node whose subtrees differ in height by at most 2. */
function balanced<Item>(node: Node<Item>): Node<Item> {
  const lean = heightOf(node.left) - heightOf(node.right);
  if (Math.abs(lean) < 2) return updated(node);
  const side = lean > 0 ? "left" : "right";
  const child = node[side] as Node<Item>;
  if (heightOf(child[opposite[side]]) > heightOf(child[side])) node[side] = rotated(child, opposite[side]);
  return rotated(node, side);
}

/** Makes the child on `side` the root of the subtree. */
function rotated<Item>(node: Node<Item>, side: keyof typeof opposite): Node<Item> {
  const child = node[side] as Node<Item>;
  node[side] = child[opposite[side]];
  child[opposite[side]] = updated(node);
  return updated(child);
}

function heightOf(node: Node<unknown> | undefined): number {
  return node?.height ?? 0;
}

function updated<Item>(node: Node<Item>): Node<Item> {
  node.end = maxEnd(node.range.to, maxEnd(node.left?.end, node.right?.end));
  node.height = 1 + Math.max(heightOf(node.left), heightOf(node.right));
  return node;
}

function maxEnd(a: ByteString | undefined, b: ByteString | undefined): ByteString {
  if (a === undefined || b === undefined) return a ?? b ?? "\0";
  if (a === "" || b === "") return "";
  return a > b ? a : b;
}
