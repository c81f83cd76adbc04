/**
 * Implements reads of a key or a range at any retained revision, inside and outside transactions. A historical read
 * starts from the current state and undoes the later changes. Each read is a generator that yields after a bounded
 * amount of work.
 */
import type { Steps } from "@quorate/base/pure";
import {
  type ByteString,
  hasSelection,
  isInRange,
  type KeyRange,
  keyAfter,
  maxPageBytes,
  pairOverheadBytes,
  type RangeQuery,
  type Selection,
} from "@quorate/protocol";
import { growthAfter, replacedAfter, searchRange } from "../mvcc/changeIndex.ts";
import { firstAfter, historyView } from "../mvcc/history.ts";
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

/**
 * Counts the pairs that a transaction's read examines. The total decides whether the transaction is refused, so it must
 * be the same on every node and in every release. A read with a meter therefore skips no current pair.
 */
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

export function* readRange(view: ReadView, read: RangeRead, meter?: Meter): Steps<RangeResult> {
  const { range, revision = Infinity } = read;
  if (range.to === keyAfter(range.from)) {
    const pair = yield* pairAt(view, range.from, revision);
    const page = pageOf(pair !== undefined && read.limit > 0 && passes(read, pair) ? [pair] : [], read);
    return read.count ? { count: Number(pair !== undefined), ...page } : page;
  }
  if (meter) for (const key of view.pending?.keys() ?? []) meter.visits += visitsFor(key.length) / 4;
  const page = pageOf(read.limit === 0 ? [] : yield* select(view, read, revision, meter), read);
  return read.count ? { count: yield* countAt(view, range, revision), ...page } : page;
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
  meter: Meter | undefined,
): Steps<Iterable<PairRecord>> {
  const recent = meter === undefined ? yield* selectRecent(view, read, revision) : undefined;
  const page = recent ?? (yield* selectCurrent(view, read, revision, meter));
  // Each later change counts as one visit, even if the index skips it.
  if (meter) meter.visits += view.history.end - firstAfter(view.history, revision);
  for (const changes of searchRange(view.history, page, revision)) {
    if (changes === undefined || page.endsStep(changes.length)) yield;
    for (const change of changes ?? []) {
      const before = isInRange(change.key, page.range) ? change.before : undefined;
      if (before === undefined || before.modRevision > revision) continue;
      const moreVisits = visitsOf(read, before) - 1;
      if (meter) meter.visits += moreVisits;
      page.add(before);
      if (page.endsStep(moreVisits)) yield;
    }
  }
  return page.pairs.keys();
}

/** Selects from the current and pending pairs. */
function* selectCurrent(
  view: ReadView,
  read: RangeRead,
  revision: number,
  meter: Meter | undefined,
): Steps<PageCandidates> {
  const page = new PageCandidates(read);
  // A key that has changed since `revision` also takes a place on the page, if it existed then.
  let places = meter === undefined && !hasSelection(read) ? read.limit : Infinity;
  for (const pair of candidates(view, read, page)) {
    const visits = visitsOf(read, pair);
    if (meter) meter.visits += visits;
    if (pair.createRevision <= revision && --places < 0) page.endWith(pair.key);
    if (pair.modRevision <= revision && isLatest(view, pair)) page.add(pair);
    if (page.endsStep(visits)) yield;
  }
  return page;
}

/**
 * Finds the current pairs that pass `minModRevision` in the history, because a sorted read would otherwise examine its
 * whole range. Returns undefined if the history does not reach back that far, or is more work than the range.
 */
function* selectRecent(
  { pairs, history }: ReadView,
  read: RangeRead,
  revision: number,
): Steps<PageCandidates | undefined> {
  const { range, sortBy, minModRevision = 0 } = read;
  if (sortBy === undefined || minModRevision <= history.oldestRevision) return undefined;
  const page = new PageCandidates(read);
  let changesLeft = pairs.count(range);
  for (const changes of searchRange(history, page, minModRevision - 1)) {
    if (changes === undefined || page.endsStep(changes.length)) yield;
    for (const change of changes ?? []) {
      if (--changesLeft < 0) return undefined;
      const pair = isInRange(change.key, range) ? pairs.record(change.key) : undefined;
      if (pair?.modRevision !== change.revision || pair.modRevision > revision) continue;
      page.add(pair);
      if (page.endsStep(visitsOf(read, pair))) yield;
    }
  }
  return page;
}

function visitsOf({ sortBy }: RangeRead, { key, value }: PairRecord): number {
  return visitsFor(key.length + (sortBy === "value" ? value.length : 0));
}

function isLatest({ pending }: ReadView, pair: PairRecord): boolean {
  return !pending?.has(pair.key) || pending.get(pair.key) === pair;
}

/** Yields the current and pending pairs that may belong on the page. */
function* candidates(
  view: ReadView,
  { range, reverse }: RangeRead,
  page: PageCandidates,
): Generator<PairRecord, void> {
  for (const pair of view.pairs.records(range, reverse)) {
    yield pair;
    if (page.range !== range) break;
  }
  for (const [key, pair] of view.pending ?? []) {
    if (pair !== undefined && isInRange(key, page.range)) yield pair;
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
  #stepVisits = 0;

  constructor(read: RangeRead) {
    this.range = read.range;
    this.#read = read;
    this.pairs = createOrderedMap((a, b) => pairOrder(read, a, b));
  }

  /** Counts work, and returns true if the read must now yield. */
  endsStep(visits: number): boolean {
    this.#stepVisits += visits;
    if (this.#stepVisits < visitsPerStep) return false;
    this.#stepVisits = 0;
    return true;
  }

  /** Excludes the keys that follow `key` in the order of the read. */
  endWith(key: ByteString): void {
    this.range = this.#read.reverse ? { ...this.range, from: key } : { ...this.range, to: keyAfter(key) };
  }

  /** Ignores a pair that does not pass the read's filters. */
  add(pair: PairRecord): void {
    const { pairs } = this;
    const read = this.#read;
    if (!passes(read, pair)) return;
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
