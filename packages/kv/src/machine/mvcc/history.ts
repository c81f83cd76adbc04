/**
 * The history holds one record for each retained revision that changed a key, oldest first. Each record contains the
 * changes of its revision. A watch replays these changes, and a historical read undoes them.
 *
 * A change stores only the pair that it replaced. The pair that the change wrote is stored in the key's next change, or
 * in the current keyspace if there is no later change. The history is the same on every node, because it is compacted
 * only while an entry is applied, and only according to replicated limits. Blocks are append-only, so a point-in-time
 * view of the history can share them instead of copying their data.
 */
import type { ByteString, StoredKeyValue, StoreLimits } from "@quorate/protocol";
import {
  addChange,
  beforeAt,
  blockAfter,
  type ChangeBlock,
  changeBytesAt,
  closedBlock,
  createBlock,
  findKey,
  isFull,
  isOfKey,
  keyAt,
  keyOrder,
  leavesPair,
  maxBlockChanges,
  neededBytes,
  nextOf,
  reserve,
  revisionAt,
  setNext,
} from "./changeBlock.ts";
import type { Keyspace } from "./keyspace.ts";

export interface PairChange {
  readonly key: ByteString;
  /** Undefined if the key did not exist. */
  readonly before: StoredKeyValue | undefined;
  /** Undefined if the key was deleted. */
  readonly after: StoredKeyValue | undefined;
}

export interface NewChange {
  readonly key: ByteString;
  readonly before: StoredKeyValue | undefined;
  /** False for a delete. */
  readonly puts: boolean;
}

export interface RevisionRecord {
  readonly revision: number;
  readonly changes: readonly PairChange[];
}

export interface History {
  /** The history has every change after this revision. */
  oldestRevision: number;
  /** The number of retained revisions. */
  size: number;
  /** The size that counts towards the `historyBytes` limit. */
  bytes: number;
  /** The blocks that store the changes, oldest first. No block is empty. */
  blocks: ChangeBlock[];
  /** The sequence number that the next change will get. Changes are numbered consecutively. */
  nextChange: number;
}

export function createHistory(oldestRevision: number = 0): History {
  return { oldestRevision, size: 0, bytes: 0, blocks: [], nextChange: 1 };
}

/** Appends a record. `revision` must be higher than all revisions in the history, and the keys must be distinct. */
export function addRecord(history: History, revision: number, changes: readonly NewChange[]): void {
  let block = history.blocks.at(-1);
  if (block === undefined || isFull(block)) {
    block = blockAfter(history.nextChange, block);
    history.blocks.push(block);
  }
  // Reserve the space for all changes in one step. Growing the block for each change would copy a large revision
  // several times.
  if (changes.length > 1)
    reserve(
      block,
      changes.reduce((sum, { key, before }) => sum + neededBytes(key, before), 0),
    );
  const order = changes.length > 1 ? keyOrder(changes) : undefined;
  for (let at = 0; at < changes.length; at += 1) {
    const { key, before, puts } = changes[at] as NewChange;
    if (before !== undefined) linkTo(history, key, before.modRevision);
    addChange(block, revision, key, before, puts, order?.[at] ?? 0);
    history.bytes += changeBytesAt(block, block.count - 1);
    history.nextChange += 1;
  }
  history.size += 1;
}

/** Drops the oldest records until the history is within its limits. Always keeps the newest record. */
export function compactHistory(history: History, limits: StoreLimits): void {
  compactWhile(history, isAbove, limits);
}

/** Drops the records up to and including `revision`. */
export function compactThrough(history: History, revision: number): void {
  compactWhile(history, (_, last, block) => revisionAt(block, block.compacted) <= last, revision);
  history.oldestRevision = Math.max(history.oldestRevision, revision);
}

function compactWhile<Bound>(
  history: History,
  isDue: (history: History, bound: Bound, block: ChangeBlock) => boolean,
  bound: Bound,
): void {
  let emptied = 0;
  for (const block of history.blocks) {
    while (block.compacted < block.count && isDue(history, bound, block)) compactRecord(history, block);
    if (block.compacted < block.count) break;
    emptied += 1;
  }
  if (emptied > 0) history.blocks.splice(0, emptied);
}

function compactRecord(history: History, block: ChangeBlock): void {
  const revision = revisionAt(block, block.compacted);
  while (block.compacted < block.count && revisionAt(block, block.compacted) === revision) {
    history.bytes -= changeBytesAt(block, block.compacted);
    block.compacted += 1;
  }
  history.size -= 1;
  history.oldestRevision = revision;
}

function isAbove({ size, bytes }: History, limits: StoreLimits): boolean {
  return size > 1 && (size > limits.historyRevisions || bytes > limits.historyBytes);
}

/** Yields the records after `revision`, oldest first. The history must not change during iteration. */
export function* recordsAfter(
  history: History,
  pairs: Keyspace,
  revision: number,
): Generator<RevisionRecord, void> {
  let found: { revision: number; changes: PairChange[] } | undefined;
  for (const change of changesAfter(history, revision)) {
    const of = revisionAt(change.block, change.at);
    if (found !== undefined && found.revision !== of) {
      yield found;
      found = undefined;
    }
    found ??= { revision: of, changes: [] };
    const key = keyAt(change.block, change.at);
    const before = beforeAt(change.block, change.at);
    found.changes.push({ key, before, after: afterOf(history, pairs, change, key) });
  }
  if (found !== undefined) yield found;
}

/** The position of a change. Iterators reuse the object, so do not keep it. */
export interface ChangePosition {
  block: ChangeBlock;
  at: number;
}

/** Yields the changes after `revision`, oldest first. The history must not change during iteration. */
export function* changesAfter({ blocks }: History, revision: number): Generator<ChangePosition, void> {
  const first = Math.max(
    0,
    lastBlock(blocks, (block) => revisionAt(block, 0) <= revision),
  );
  for (let n = first; n < blocks.length; n += 1) {
    const block = blocks[n] as ChangeBlock;
    const position: ChangePosition = { block, at: 0 };
    for (let at = Math.max(block.compacted, firstAfter(block, revision)); at < block.count; at += 1) {
      position.at = at;
      yield position;
    }
  }
}

/** Yields all changes, newest revision first. Changes within a revision keep their order. */
export function* changesBackwards({ blocks }: History): Generator<ChangePosition, void> {
  for (let n = blocks.length - 1; n >= 0; n -= 1) {
    const block = blocks[n] as ChangeBlock;
    const position: ChangePosition = { block, at: 0 };
    for (let end = block.count; end > block.compacted; ) {
      let from = end - 1;
      while (from > block.compacted && revisionAt(block, from - 1) === revisionAt(block, end - 1)) from -= 1;
      for (position.at = from; position.at < end; position.at += 1) yield position;
      end = from;
    }
  }
}

/** Returns a view of the history that is not affected by later changes. */
export function historyView({ oldestRevision, size, bytes, blocks, nextChange }: History): History {
  return { oldestRevision, size, bytes, blocks: blocks.map(closedBlock), nextChange };
}

/** Returns the pair that the change wrote. */
function afterOf(
  history: History,
  pairs: Keyspace,
  { block, at }: ChangePosition,
  key: ByteString,
): StoredKeyValue | undefined {
  if (!leavesPair(block, at)) return undefined;
  const next = nextOf(block, at);
  // A view shares its blocks with the live state, so ignore links to changes that were made after the view was taken.
  if (next === 0 || next >= history.nextChange) return pairs.get(key);
  const found = blockOf(history, next);
  const before = found && isOfKey(found, next - found.first, key) && beforeAt(found, next - found.first);
  if (before && before.modRevision === revisionAt(block, at)) return before;
  // Blocks are shared between copies of a state, so another copy may have written this link. Fall back to a scan.
  for (const later of changesAfter(history, revisionAt(block, at))) {
    if (isOfKey(later.block, later.at, key)) return beforeAt(later.block, later.at);
  }
  return pairs.get(key);
}

/** Links the key's previous change, made at `modRevision`, to the change that is being added. */
function linkTo(history: History, key: ByteString, modRevision: number): void {
  if (modRevision <= history.oldestRevision) return;
  const { blocks, nextChange } = history;
  // Skip an empty block. The last block is empty if it was just created for this change.
  const block = blocks[lastBlock(blocks, (one) => one.count > 0 && revisionAt(one, 0) <= modRevision)];
  if (block === undefined) return;
  const at = findKey(block, firstAfter(block, modRevision - 1), firstAfter(block, modRevision), key);
  if (at >= 0) setNext(block, at, nextChange);
}

export function blockOf({ blocks }: History, change: number): ChangeBlock | undefined {
  const block = blocks[lastBlock(blocks, ({ first }) => first <= change)];
  return block !== undefined && change < block.first + block.count ? block : undefined;
}

/**
 * Returns the index of the last block that satisfies `isTrue`, or -1. This is a binary search, so the matching blocks
 * must come first.
 */
function lastBlock(blocks: readonly ChangeBlock[], isTrue: (block: ChangeBlock) => boolean): number {
  let [low, high] = [0, blocks.length];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isTrue(blocks[middle] as ChangeBlock)) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** Returns the index of the block's first change after `revision`. */
function firstAfter(block: ChangeBlock, revision: number): number {
  let [low, high] = [0, block.count];
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (revisionAt(block, middle) > revision) high = middle;
    else low = middle + 1;
  }
  return low;
}

/**
 * The sequence number of the first new change after a restore. The changes that are restored from the snapshot are
 * numbered downwards from just below this value.
 */
const firstNumber: number = 2 ** 52;

export interface ReplacedPair {
  readonly key: ByteString;
  readonly before: StoredKeyValue | undefined;
}

/**
 * A snapshot stores the history newest first. The builder packs the changes into blocks as they are read, so that the
 * restore does not end with a long pass over the whole history.
 */
export class HistoryBuilder {
  private readonly history: History;
  private readonly pairs: Keyspace;
  /**
   * Maps each key to the sequence number of its oldest packed change. The number is negated if that change created the
   * key.
   */
  private readonly known: Map<ByteString, number> = new Map();
  /** Records that are not packed yet, newest first. */
  private records: { readonly revision: number; readonly changes: readonly ReplacedPair[] }[] = [];
  private waiting = 0;
  /** Newest first. */
  private blocks: ChangeBlock[] = [];
  private next: number = firstNumber;

  constructor(history: History, pairs: Keyspace) {
    this.history = history;
    this.pairs = pairs;
    history.nextChange = firstNumber;
  }

  /** `revision` must be lower than all revisions added so far. */
  add(revision: number, changes: readonly ReplacedPair[]): void {
    this.records.push({ revision, changes });
    this.waiting += changes.length;
    if (this.waiting >= maxBlockChanges) this.build();
  }

  finish(): void {
    this.build();
    this.history.blocks.unshift(...this.blocks.reverse());
    this.blocks = [];
  }

  private build(): void {
    if (this.waiting === 0) return;
    const { history, known } = this;
    this.next -= this.waiting;
    const changes = this.records.reverse().flatMap((record) => record.changes);
    const room = changes.reduce((sum, { key, before }) => sum + neededBytes(key, before), 0);
    const block = createBlock(this.next, room);
    const nexts = new Array<number | undefined>(changes.length);
    for (let at = changes.length - 1; at >= 0; at -= 1) {
      const { key, before } = changes[at] as ReplacedPair;
      nexts[at] = known.get(key);
      known.set(key, before === undefined ? -(this.next + at) : this.next + at);
    }
    let at = 0;
    for (const { revision, changes: ofRecord } of this.records) {
      const order = keyOrder(ofRecord);
      for (const [n, { key, before }] of ofRecord.entries()) {
        const next = nexts[at];
        const puts = next === undefined ? this.pairs.has(key) : next > 0;
        addChange(block, revision, key, before, puts, order[n] as number);
        setNext(block, at, Math.abs(next ?? 0));
        history.bytes += changeBytesAt(block, at);
        at += 1;
      }
    }
    history.size += this.records.length;
    this.blocks.push(block);
    this.records = [];
    this.waiting = 0;
  }
}
