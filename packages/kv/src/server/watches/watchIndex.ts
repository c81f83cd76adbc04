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
  readonly priority: number;
  readonly items: Set<Item>;
  left: Node<Item> | undefined;
  right: Node<Item> | undefined;
  /** The largest range end in this subtree. An empty string means unbounded. */
  end: ByteString;
}

/**
 * Finds the ranges that contain a key. The tree is a treap ordered by range start. Each node stores the
 * largest end in its subtree, so a query can skip the subtrees that end before the key. The cost of a query is
 * therefore roughly proportional to the number of results.
 *
 * Each priority is a hash of a counter. Such priorities are deterministic, and they keep the tree balanced for any
 * insertion order.
 */
export class IntervalTree<Item> {
  #root: Node<Item> | undefined;
  #count = 0;

  add(range: KeyRange, item: Item): void {
    const there = find(this.#root, range);
    if (there !== undefined) {
      there.items.add(item);
      return;
    }
    this.#count += 1;
    const { from, to } = range;
    const node: Node<Item> = {
      range: { from, to },
      priority: mixed(this.#count),
      items: new Set([item]),
      left: undefined,
      right: undefined,
      end: to,
    };
    const [below, above] = split(this.#root, range);
    this.#root = merge(merge(below, node), above);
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

type Halves<Item> = [below: Node<Item> | undefined, above: Node<Item> | undefined];

/** The tree must not contain `range`. */
function split<Item>(node: Node<Item> | undefined, range: KeyRange): Halves<Item> {
  if (node === undefined) return [undefined, undefined];
  if (order(node.range, range) < 0) {
    const [below, above] = split(node.right, range);
    node.right = below;
    return [updateEnd(node), above];
  }
  const [below, above] = split(node.left, range);
  node.left = above;
  return [below, updateEnd(node)];
}

/** All ranges in `below` must sort before those in `above`. */
function merge<Item>(below: Node<Item> | undefined, above: Node<Item> | undefined): Node<Item> | undefined {
  if (below === undefined) return above;
  if (above === undefined) return below;
  if (below.priority > above.priority) {
    below.right = merge(below.right, above);
    return updateEnd(below);
  }
  above.left = merge(below, above.left);
  return updateEnd(above);
}

function without<Item>(node: Node<Item> | undefined, range: KeyRange): Node<Item> | undefined {
  if (node === undefined) return undefined;
  const way = order(range, node.range);
  if (way === 0) return merge(node.left, node.right);
  if (way < 0) node.left = without(node.left, range);
  else node.right = without(node.right, range);
  return updateEnd(node);
}

function updateEnd<Item>(node: Node<Item>): Node<Item> {
  node.end = maxEnd(node.range.to, maxEnd(node.left?.end, node.right?.end));
  return node;
}

function maxEnd(a: ByteString | undefined, b: ByteString | undefined): ByteString {
  if (a === undefined || b === undefined) return a ?? b ?? "\0";
  if (a === "" || b === "") return "";
  return a > b ? a : b;
}

function mixed(count: number): number {
  let word = Math.imul(count, 0x9e3779b1);
  word = Math.imul(word ^ (word >>> 16), 0x85ebca6b);
  return (word ^ (word >>> 13)) >>> 0;
}
