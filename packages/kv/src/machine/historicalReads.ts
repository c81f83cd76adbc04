/**
 * Historical reads start from the current state and undo the changes since the requested revision.
 *
 * Their cost grows with the number of those changes, which the history limits bound. Writes pay only for
 * their history records. Each read is a generator that yields after a bounded amount of work.
 */
import {
  type ByteString,
  type KeyRange,
  maxPageBytes,
  pairOverheadBytes,
  type StoredKeyValue,
} from "@quorate/protocol";
import {
  beforeAt,
  closedBlock,
  isOfKey,
  isOfRange,
  leavesPair,
  replacesLater,
  replacesPair,
  revisionAt,
} from "./mvcc/changeBlock.ts";
import { changesAfter } from "./mvcc/history.ts";
import { type ListedPairs, type ListSpan, pageOf, pairsIn } from "./reads.ts";
import type { StoreState } from "./state.ts";

export type RevisionStatus =
  | { readonly kind: "kept" }
  | { readonly kind: "compacted"; readonly oldestRevision: number }
  /** `revision` is the current store revision. */
  | { readonly kind: "future"; readonly revision: number };

/** Returns whether the store can be read at `revision`. */
export function revisionStatus(state: StoreState, revision: number): RevisionStatus {
  if (revision > state.revision) return { kind: "future", revision: state.revision };
  const { oldestRevision } = state.history;
  return revision < oldestRevision ? { kind: "compacted", oldestRevision } : { kind: "kept" };
}

/** The state that a historical read uses. It must not change until the read is done. */
export type ReadView = Pick<StoreState, "pairs" | "history">;

/** Changes or pairs that one step examines. */
const itemsPerStep = 256;
const countedPerStep = 4_096;

/** Returns a copy-on-write view that can be read at `revision` while the store changes. */
export function readView({ pairs, history }: StoreState, revision: number): ReadView {
  const first = history.blocks.findLastIndex((block) => revisionAt(block, 0) <= revision);
  const blocks = history.blocks.slice(Math.max(0, first)).map(closedBlock);
  return { pairs: pairs.clone(), history: { ...history, blocks } };
}

/** Returns the pair of `key` at `revision`, which must not be compacted. */
export function* getPairAt(
  view: ReadView,
  key: ByteString,
  revision: number,
): Generator<void, StoredKeyValue | undefined, void> {
  const current = view.pairs.get(key);
  if (current !== undefined && current.modRevision <= revision) return current;
  let examined = 0;
  for (const { block, at } of changesAfter(view.history, revision)) {
    if (isOfKey(block, at, key)) return beforeAt(block, at);
    if (++examined % itemsPerStep === 0) yield;
  }
  return undefined;
}

/**
 * Returns a page at `revision`, which must not be compacted. The page has the pairs that were written at or
 * before that revision, and are still current or were replaced after it.
 */
export function* listPairsAt(
  view: ReadView,
  range: KeyRange,
  revision: number,
  span: ListSpan,
): Generator<void, ListedPairs, void> {
  const page = new PageCandidates(range, span);
  let examined = 0;
  for (const pair of pairsIn(view, range, span.reverse)) {
    if (pair.modRevision <= revision) page.add(pair);
    if (page.range !== range) break;
    if (++examined % itemsPerStep === 0) yield;
  }
  for (const { block, at } of changesAfter(view.history, revision)) {
    if (isOfRange(block, at, page.range) && !replacesLater(block, at, revision)) {
      const pair = beforeAt(block, at);
      if (pair !== undefined) page.add(pair);
    }
    if (++examined % itemsPerStep === 0) yield;
  }
  return pageOf(page.inOrder(), span);
}

/** Keeps the pairs that fill one page, and one more to show that the page is not the last. */
class PageCandidates {
  /** The keys that can still be on the page. Replaced by a smaller range once the page is full. */
  range: KeyRange;
  private readonly span: ListSpan;
  private readonly pairs: StoredKeyValue[] = [];
  /** The amount added since the last trim. Trimming once per page keeps the cost per pair low. */
  private added = 0;
  private bytes = 0;

  constructor(range: KeyRange, span: ListSpan) {
    this.range = range;
    this.span = span;
  }

  add(pair: StoredKeyValue): void {
    this.pairs.push(pair);
    this.added += 1;
    this.bytes += this.bytesOf(pair);
    if (this.overflows(this.added, this.bytes)) this.trim();
  }

  inOrder(): StoredKeyValue[] {
    const sign = this.span.reverse ? -1 : 1;
    return this.pairs.sort((a, b) => (a.key < b.key ? -sign : sign));
  }

  private trim(): void {
    let bytes = 0;
    const last = this.inOrder().findIndex((pair, at) => {
      bytes += this.bytesOf(pair);
      return this.overflows(at + 1, bytes);
    });
    const { key } = this.pairs[last] as StoredKeyValue;
    this.range = this.span.reverse ? { ...this.range, from: key } : { ...this.range, to: key };
    this.pairs.length = last + 1;
    this.added = 0;
    this.bytes = 0;
  }

  private overflows(count: number, bytes: number): boolean {
    return count > this.span.limit || (count > 1 && bytes > (this.span.maxBytes ?? maxPageBytes));
  }

  private bytesOf({ key, value }: StoredKeyValue): number {
    return pairOverheadBytes + key.length + (this.span.keysOnly ? 0 : value.length);
  }
}

/** Returns how many pairs `range` had at `revision`, which must not be compacted. */
export function* countPairsAt(
  view: ReadView,
  range: KeyRange,
  revision: number,
): Generator<void, number, void> {
  let [total, examined] = [0, 0];
  for (const { block, at } of changesAfter(view.history, revision)) {
    if (isOfRange(block, at, range)) total += Number(replacesPair(block, at)) - Number(leavesPair(block, at));
    if (++examined % itemsPerStep === 0) yield;
  }
  for (let from = range.from; ; ) {
    const { count, next } = view.pairs.count(from, range.to === "" ? undefined : range.to, countedPerStep);
    total += count;
    if (next === undefined) return total;
    from = next;
    yield;
  }
}
