/**
 * Implements reads of a key or a range at any retained revision, inside and outside transactions. A historical read
 * starts from the current state and undoes the later changes. Each read is a generator that yields after a bounded
 * amount of work.
 */
import type { Steps } from "@quorate/base/pure";
import {
  type ByteString,
  isInRange,
  type KeyRange,
  keyAfter,
  maxPageBytes,
  pairOverheadBytes,
  type RangeQuery,
  type Selection,
} from "@quorate/protocol";
import { growthAfter, replacedAfter } from "../mvcc/changeIndex.ts";
import { changesAfter, historyView } from "../mvcc/history.ts";
import { byteOrder, type PairRecord } from "../mvcc/pairRecord.ts";
import { createOrderedMap, type OrderedMap } from "../orderedMap.ts";
import type { StoreState } from "../state/store.ts";
import { type ListedPairs, pageOf } from "./reads.ts";

export type RevisionStatus =
  | { readonly kind: "kept" }
  | { readonly kind: "compacted"; readonly oldestRevision: number }
  /** `revision` is the current store revision. */
  | { readonly kind: "future"; readonly revision: number };

/** Returns whether the store can be read at `revision`. */
export function revisionStatus(state: StoreState, revision: number): RevisionStatus {
  if (revision > state.revision) return { kind: "future", revision: state.revision };
  const oldestRevision = Math.max(state.history.oldestRevision, state.compactRevision);
  return revision < oldestRevision ? { kind: "compacted", oldestRevision } : { kind: "kept" };
}

/** The state that a read uses. It must not change until the read is done. */
interface ReadView extends Pick<StoreState, "pairs" | "history"> {
  /** The uncommitted writes of a transaction. The value is undefined if the transaction deletes the key. */
  readonly pending?: ReadonlyMap<ByteString, PairRecord | undefined>;
}

/**
 * The parameters of a read. `limit` may be Infinity. See `ListSpan` for `maxBytes`. The history must still contain the
 * revision that is read.
 */
export type RangeRead = RangeQuery & { readonly maxBytes?: number };
export type RangeResult = ListedPairs & { readonly count?: number };

/** Counts the pairs that a read examines. The total is the same on every node. */
export interface Meter {
  visits: number;
}

const visitsPerStep = 256;

/** Returns the cost of examining a pair, given the number of bytes that are copied or compared. */
export function visitsFor(bytes: number): number {
  return 1 + Math.floor(bytes / 64);
}

/** Reads a range in steps. If the store changes after the first step, the result is not affected. */
export function* readRangeInSteps(state: StoreState, read: RangeRead): Steps<RangeResult> {
  // A clone makes later writes copy parts of the index, and a read that finishes in one step needs no clone. Most reads
  // do finish in one step, so make the first attempt on the original state.
  const attempt = readRange(state, read).next();
  if (attempt.done) return attempt.value;
  return yield* readRange({ pairs: state.pairs.clone(), history: historyView(state.history) }, read);
}

export function* readRange(
  view: ReadView,
  read: RangeRead,
  meter: Meter = { visits: 0 },
): Steps<RangeResult> {
  const { range, revision = Infinity } = read;
  if (range.to === keyAfter(range.from)) {
    const pair = yield* pairAt(view, range.from, revision);
    const page = pageOf(pair !== undefined && read.limit > 0 && passes(read, pair) ? [pair] : [], read);
    return read.count ? { ...page, count: Number(pair !== undefined) } : page;
  }
  for (const key of view.pending?.keys() ?? []) meter.visits += visitsFor(key.length) / 4;
  const page = pageOf(read.limit === 0 ? [] : yield* select(view, read, revision, meter), read);
  return read.count ? { ...page, count: yield* countAt(view, range, revision) } : page;
}

function* pairAt(
  { pairs, history, pending }: ReadView,
  key: ByteString,
  revision: number,
): Steps<PairRecord | undefined> {
  if (pending?.has(key)) return pending.get(key);
  const current = pairs.record(key);
  if (current !== undefined && current.modRevision <= revision) return current;
  return yield* replacedAfter(history, key, revision);
}

function* countAt({ pairs, history, pending }: ReadView, range: KeyRange, revision: number): Steps<number> {
  let count = pairs.count(range);
  for (const [key, pair] of pending ?? []) {
    if (isInRange(key, range)) count += pair === undefined ? -1 : Number(pair.version === 1);
  }
  return count - (yield* growthAfter(history, range, revision));
}

function* select(
  view: ReadView,
  read: RangeRead,
  revision: number,
  meter: Meter,
): Steps<Iterable<PairRecord>> {
  const page = new PageCandidates(read);
  let pauseAt = meter.visits + visitsPerStep;
  for (const pair of candidates(view, read, revision, page)) {
    meter.visits +=
      pair === undefined ? 1 : visitsFor(pair.key.length + (read.sortBy === "value" ? pair.value.length : 0));
    if (pair !== undefined && pair.modRevision <= revision && isLatest(view, pair) && passes(read, pair)) {
      page.add(pair);
    }
    if (meter.visits < pauseAt) continue;
    pauseAt = meter.visits + visitsPerStep;
    yield;
  }
  return page.pairs.keys();
}

function isLatest({ pending }: ReadView, pair: PairRecord): boolean {
  return !pending?.has(pair.key) || pending.get(pair.key) === pair;
}

/**
 * Yields the current, pending and replaced pairs that may belong on the page. Yields undefined for each irrelevant
 * change in the history, so that the caller can count the work.
 */
function* candidates(
  view: ReadView,
  { range, reverse }: RangeRead,
  revision: number,
  page: PageCandidates,
): Generator<PairRecord | undefined, void> {
  for (const pair of view.pairs.records(range, reverse)) {
    yield pair;
    if (page.range !== range) break;
  }
  for (const [key, pair] of view.pending ?? []) {
    if (pair !== undefined && isInRange(key, page.range)) yield pair;
  }
  for (const change of changesAfter(view.history, revision)) {
    const before = isInRange(change.key, page.range) ? change.before : undefined;
    yield before !== undefined && before.modRevision <= revision ? before : undefined;
  }
}

function passes(filters: Selection, { modRevision, createRevision }: PairRecord): boolean {
  return (
    modRevision >= (filters.minModRevision ?? 0) &&
    modRevision <= (filters.maxModRevision ?? modRevision) &&
    createRevision >= (filters.minCreateRevision ?? 0) &&
    createRevision <= (filters.maxCreateRevision ?? createRevision)
  );
}

/**
 * Keeps the pairs that fill one page. Also keeps one extra pair, if there is one, to show that another page follows.
 */
class PageCandidates {
  /** The keys that can still be on the page. If the read is sorted by key, this range shrinks once the page is full. */
  range: KeyRange;
  readonly pairs: OrderedMap<PairRecord, undefined>;
  readonly #read: RangeRead;
  #bytes = 0;

  constructor(read: RangeRead) {
    this.range = read.range;
    this.#read = read;
    this.pairs = createOrderedMap((a, b) => pairOrder(read, a, b));
  }

  add(pair: PairRecord): void {
    const { pairs } = this;
    const read = this.#read;
    pairs.set(pair, undefined);
    this.#bytes += this.#bytesOf(pair);
    if (!this.#overflows(pairs.size, this.#bytes)) return;
    let last = pairs.maxKey() as PairRecord;
    while (this.#overflows(pairs.size - 1, this.#bytes - this.#bytesOf(last))) {
      pairs.delete(last);
      this.#bytes -= this.#bytesOf(last);
      last = pairs.maxKey() as PairRecord;
    }
    if (read.sortBy === undefined) {
      this.range = read.reverse ? { ...this.range, from: last.key } : { ...this.range, to: last.key };
    }
  }

  #overflows(count: number, bytes: number): boolean {
    return count > this.#read.limit || (count > 1 && bytes > (this.#read.maxBytes ?? maxPageBytes));
  }

  #bytesOf({ key, value }: PairRecord): number {
    return pairOverheadBytes + key.length + (this.#read.keysOnly ? 0 : value.length);
  }
}

function pairOrder({ sortBy, reverse }: RangeRead, a: PairRecord, b: PairRecord): number {
  if (a === b) return 0;
  const byKey = a.key < b.key ? -1 : 1;
  const order =
    sortBy === undefined ? byKey : sortBy === "value" ? byteOrder(a.value, b.value) : a[sortBy] - b[sortBy];
  return (reverse ? -order : order) || byKey;
}
