/**
 * The history holds the changes of each retained revision, oldest first. A watch replays these changes, and a
 * historical read undoes them. A change refers to the same records as the keyspace, so nothing is copied.
 *
 * The history is the same on every node, because it is compacted only while an entry is applied, and only according to
 * replicated limits.
 */
import { type ByteString, pairOverheadBytes, type StoreLimits } from "@quorate/protocol";
import type { PairRecord } from "./pairRecord.ts";

export interface Change {
  readonly revision: number;
  readonly key: ByteString;
  /** Undefined if the key did not exist. */
  readonly before: PairRecord | undefined;
  /** Undefined if the key was deleted. */
  readonly after: PairRecord | undefined;
}

export interface RevisionRecord {
  readonly revision: number;
  /** The changes in order, in parts that are small enough for one step of work. */
  readonly parts: readonly (readonly Change[])[];
}

export interface History {
  /** The history has every change after this revision. */
  oldestRevision: number;
  /** The number of retained revisions. */
  size: number;
  /** The size that counts towards the `historyBytes` limit. */
  bytes: number;
  /** The number of the oldest retained change. The numbers are consecutive, and are not replicated. */
  first: number;
  /** The number that the next change will get. */
  end: number;
  /** The changes, `pageLength` to a page. Only the first and the last page are modified, so views share the others. */
  readonly pages: Page[];
}

interface Page {
  readonly changes: (Change | undefined)[];
  /**
   * The size of each change, negated unless the change is the first of its revision. Compaction reads only these
   * numbers, because visiting a million changes and their records would stall the node.
   */
  readonly sizes: number[];
}

const pageLength = 1_024;

export function createHistory(oldestRevision: number = 0): History {
  return { oldestRevision, size: 0, bytes: 0, first: 0, end: 0, pages: [copyPage()] };
}

function copyPage(page?: Page): Page {
  return { changes: page?.changes.slice() ?? [], sizes: page?.sizes.slice() ?? [] };
}

/** Returns an independent copy of the history. */
export function historyView(history: History): History {
  const last = history.pages.length - 1;
  return {
    ...history,
    pages: history.pages.map((page, at) => (at === 0 || at === last ? copyPage(page) : page)),
  };
}

/** Appends a change. A revision must not be lower than the previous one, and may change each key only once. */
export function addChange(history: History, change: Change): void {
  const { pages, first, end } = history;
  const startsRevision = end === first || changeAt(history, end - 1).revision !== change.revision;
  // The record that the change wrote is counted by the quota, or by the key's next change.
  const bytes = pairOverheadBytes + change.key.length + (change.before?.value.length ?? 0);
  const { changes, sizes } = pages[pages.length - 1] as Page;
  sizes.push(startsRevision ? bytes : -bytes);
  if (changes.push(change) === pageLength) pages.push(copyPage());
  history.end += 1;
  history.size += Number(startsRevision);
  history.bytes += bytes;
}

/** `number` must be from `history.first` up to, but excluding, `history.end`. */
export function changeAt({ pages, first }: History, number: number): Change {
  const page = pages[Math.floor(number / pageLength) - Math.floor(first / pageLength)];
  return page?.changes[number % pageLength] as Change;
}

/** Returns the number of the first change after `revision`, or `history.end` if there is none. */
export function firstAfter(history: History, revision: number): number {
  let [low, high] = [history.first, history.end];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (changeAt(history, middle).revision > revision) high = middle;
    else low = middle + 1;
  }
  return low;
}

/** Drops the oldest revisions until the history is within its limits. Always keeps the newest revision. */
export function compactHistory(history: History, { historyRevisions, historyBytes }: StoreLimits): void {
  let dropped: Change | undefined;
  while (history.size > 1 && (history.size > historyRevisions || history.bytes > historyBytes))
    dropped = dropOldest(history);
  if (dropped !== undefined) history.oldestRevision = dropped.revision;
}

/** Drops the revisions up to and including `revision`. */
export function compactThrough(history: History, revision: number): void {
  const end = firstAfter(history, revision);
  while (history.first < end) dropOldest(history);
  history.oldestRevision = Math.max(history.oldestRevision, revision);
}

/** Drops the oldest revision and returns its first change. */
function dropOldest(history: History): Change {
  const { pages } = history;
  const oldest = changeAt(history, history.first);
  do {
    const { changes, sizes } = pages[0] as Page;
    history.bytes -= Math.abs(sizes[history.first % pageLength] as number);
    changes[history.first % pageLength] = undefined;
    history.first += 1;
    // Copy the next page, because a view may share it.
    if (history.first % pageLength === 0) pages.splice(0, 2, copyPage(pages[1]));
  } while ((pages[0]?.sizes[history.first % pageLength] ?? 0) < 0);
  history.size -= 1;
  return oldest;
}

/** Yields the changes after `revision`, oldest first. The history must not change during iteration. */
export function* changesAfter(history: History, revision: number): Generator<Change, void> {
  for (let at = firstAfter(history, revision); at < history.end; at += 1) yield changeAt(history, at);
}

/** Returns the first revision after `previous`, if there is one. Visits none of its changes, which can be very many. */
export function recordAfter(history: History, previous: number): RevisionRecord | undefined {
  const { pages, first } = history;
  let at = firstAfter(history, previous);
  if (at === history.end) return undefined;
  const { revision } = changeAt(history, at);
  const parts: Change[][] = [];
  for (const end = firstAfter(history, revision); at < end; at += (parts.at(-1) as Change[]).length) {
    const { changes } = pages[Math.floor(at / pageLength) - Math.floor(first / pageLength)] as Page;
    parts.push(changes.slice(at % pageLength, (at % pageLength) + end - at) as Change[]);
  }
  return { revision, parts };
}
