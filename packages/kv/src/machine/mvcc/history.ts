/**
 * The history holds the changes of each retained revision, oldest first. A watch replays these changes, and a
 * historical read undoes them. A change refers to the same records as the keyspace, so nothing is copied. Only a large
 * store packs its changes into buffers, for the same reason as it packs the keyspace.
 *
 * The history is the same on every node, because it is compacted only while an entry is applied, and only according to
 * replicated limits.
 */
import { ByteReader, ByteWriter, partitionPoint } from "@quorate/base/pure";
import { type ByteString, pairOverheadBytes, type StoreLimits } from "@quorate/protocol";
import { isSmall, type PairRecord, packRecord, unpackRecord } from "./pairRecord.ts";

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
  readonly pageLength: number;
}

interface Page {
  /** Undefined for a change that is packed or compacted. */
  readonly changes: (Change | undefined)[];
  readonly revisions: number[];
  /**
   * The size of each change, negated unless the change is the first of its revision. Compaction reads only these
   * numbers, because visiting a million changes and their records would stall the node.
   */
  readonly sizes: number[];
  packed: Packed | undefined;
}

/** Change `n` of a page has its key at `offsets[3 * n]` in `bytes`. The next two offsets lead to its records. */
interface Packed {
  readonly bytes: Uint8Array;
  readonly offsets: Uint32Array;
}

/** Decodes a record each time that it is read, because most scans need only the key or one of the records. */
class PackedChange implements Change {
  readonly revision: number;
  readonly key: ByteString;
  readonly #packed: Packed;
  readonly #at: number;

  constructor(revision: number, packed: Packed, at: number) {
    this.revision = revision;
    this.#packed = packed;
    this.#at = at;
    this.key = this.#source(0).byteString("key", packed.bytes.length);
  }

  get before(): PairRecord | undefined {
    return unpackRecord(this.#source(1), this.key);
  }

  get after(): PairRecord | undefined {
    return unpackRecord(this.#source(2), this.key);
  }

  #source(field: number): ByteReader {
    return new ByteReader(this.#packed.bytes, this.#packed.offsets[3 * this.#at + field]);
  }
}

/** The last change of each run of this length is never packed, so `changeAt` always returns the same object for it. */
export const shortestRun = 64;
const scratch = new ByteWriter(0);

export function createHistory(oldestRevision: number, pageLength: number): History {
  return { oldestRevision, size: 0, bytes: 0, first: 0, end: 0, pages: [copyPage()], pageLength };
}

function copyPage(page?: Page): Page {
  const { changes = [], revisions = [], sizes = [], packed } = page ?? {};
  return { changes: changes.slice(), revisions: revisions.slice(), sizes: sizes.slice(), packed };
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
export function addChange(history: History, change: Change, packs: boolean = false): void {
  const { pages, pageLength, first, end } = history;
  const startsRevision = end === first || revisionAt(history, end - 1) !== change.revision;
  // The record that the change wrote is counted by the quota, or by the key's next change, even if packing copies it.
  const bytes = pairOverheadBytes + change.key.length + (change.before?.value.length ?? 0);
  const page = pages[pages.length - 1] as Page;
  page.sizes.push(startsRevision ? bytes : -bytes);
  page.revisions.push(change.revision);
  if (page.changes.push(change) === pageLength) {
    // The pages of a large revision stay unpacked, because `recordAfter` returns all of them in one step.
    if (packs && page.revisions[0] !== change.revision) pack(page);
    pages.push(copyPage());
  }
  history.end += 1;
  history.size += Number(startsRevision);
  history.bytes += bytes;
}

function pack(page: Page): void {
  const offsets = new Uint32Array(3 * page.changes.length);
  scratch.length = 0;
  for (const [at, change] of page.changes.entries()) {
    if (change === undefined || (at + 1) % shortestRun === 0) continue;
    if (!isSmall(change.before) || !isSmall(change.after)) continue;
    offsets[3 * at] = scratch.length;
    scratch.byteString(change.key);
    offsets[3 * at + 1] = scratch.length;
    packRecord(scratch, change.before);
    offsets[3 * at + 2] = scratch.length;
    packRecord(scratch, change.after);
    page.changes[at] = undefined;
  }
  page.packed = { bytes: scratch.bytes.slice(0, scratch.length), offsets };
}

function pageOf({ pages, pageLength, first }: History, number: number): Page {
  return pages[Math.floor(number / pageLength) - Math.floor(first / pageLength)] as Page;
}

function revisionAt(history: History, number: number): number {
  return pageOf(history, number).revisions[number % history.pageLength] as number;
}

/** `number` must be from `history.first` up to, but excluding, `history.end`. */
export function changeAt(history: History, number: number): Change {
  const { changes, revisions, packed } = pageOf(history, number);
  const at = number % history.pageLength;
  return changes[at] ?? new PackedChange(revisions[at] as number, packed as Packed, at);
}

/** Returns the number of the first change after `revision`, or `history.end` if there is none. */
export function firstAfter(history: History, revision: number): number {
  return partitionPoint(history.first, history.end, (at) => revisionAt(history, at) <= revision);
}

/** Drops the oldest revisions until the history is within its limits. Always keeps the newest revision. */
export function compactHistory(history: History, { historyRevisions, historyBytes }: StoreLimits): void {
  while (history.size > 1 && (history.size > historyRevisions || history.bytes > historyBytes)) {
    dropOldest(history);
  }
}

/** Drops the revisions up to and including `revision`. */
export function compactThrough(history: History, revision: number): void {
  const end = firstAfter(history, revision);
  while (history.first < end) dropOldest(history);
  history.oldestRevision = Math.max(history.oldestRevision, revision);
}

function dropOldest(history: History): void {
  const { pages, pageLength } = history;
  history.oldestRevision = revisionAt(history, history.first);
  do {
    const { changes, sizes } = pages[0] as Page;
    history.bytes -= Math.abs(sizes[history.first % pageLength] as number);
    changes[history.first % pageLength] = undefined;
    history.first += 1;
    // Copy the next page, because a view may share it.
    if (history.first % pageLength === 0) pages.splice(0, 2, copyPage(pages[1]));
  } while ((pages[0]?.sizes[history.first % pageLength] ?? 0) < 0);
  history.size -= 1;
}

/** Yields the changes after `revision`, oldest first. The history must not change during iteration. */
export function* changesAfter(history: History, revision: number): Generator<Change, void> {
  for (let at = firstAfter(history, revision); at < history.end; at += 1) yield changeAt(history, at);
}

/** Returns the first revision after `previous`, if there is one. Visits none of its changes, which can be very many. */
export function recordAfter(history: History, previous: number): RevisionRecord | undefined {
  return recordsAfter(history, previous, 1)[0];
}

/** Like `recordAfter`, but goes on until the revisions have at least `changes` changes, or the history ends. */
export function recordsAfter(history: History, previous: number, changes: number): RevisionRecord[] {
  const { pageLength } = history;
  const records: RevisionRecord[] = [];
  let at = firstAfter(history, previous);
  for (const limit = Math.min(at + changes, history.end); at < limit; ) {
    const revision = revisionAt(history, at);
    if (at + 1 === history.end || revisionAt(history, at + 1) > revision) {
      records.push({ revision, parts: [[changeAt(history, at++)]] });
      continue;
    }
    const parts: Change[][] = [];
    for (const end = firstAfter(history, revision); at < end; at += (parts.at(-1) as Change[]).length) {
      const part = pageOf(history, at).changes.slice(at % pageLength, (at % pageLength) + end - at);
      parts.push(part.map((change, offset) => change ?? changeAt(history, at + offset)));
    }
    records.push({ revision, parts });
  }
  return records;
}
