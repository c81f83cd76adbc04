/**
 * Reads entries and verifies them. Each entry must have a valid checksum and the expected index, and must contain the
 * checksum of the previous entry. These functions report corruption in their result instead of throwing, because each
 * caller handles corruption differently.
 */
import { QuorateError } from "@quorate/base";
import {
  asIndex,
  type BatchOperation,
  type BatchStore,
  type BootstrapRecord,
  type ConfigurationAt,
  decodeConfiguration,
  type Entry,
  type Index,
  type RestoredState,
  type SnapshotHeader,
  type Term,
  type TermRun,
} from "@quorate/raft";
import type { LogPoint, StateRecord } from "../stateRecord.ts";
import {
  decodeEntry,
  endOfEntry,
  entriesEnd,
  entryKey,
  indexOfKey,
  offsetOfEntry,
  type StoredEntry,
} from "./records.ts";
import { Tail } from "./tail.ts";

export type Ranges = Pick<BatchStore, "range">;

/** The number of records per read starts small, and then adapts so that a read returns about `chunkBytes`. */
const minChunkRecords = 4;
const maxChunkRecords = 512;
const chunkBytes = 1024 * 1024;

/**
 * Receives an entry, and the index of the last entry in the same record. Returns true to continue, false to stop, or a
 * string that describes a fault.
 */
type Visitor = (stored: StoredEntry, recordEnd: Index) => boolean | string;

/** Visits entries `from`..`to` (inclusive) after verifying their checksums and indexes. Returns the first fault. */
async function visitEntries(
  batches: Ranges,
  from: Index,
  to: Index,
  visit: Visitor,
): Promise<string | undefined> {
  let limit = minChunkRecords;
  for (let next = from; next <= to; ) {
    const chunk = await batches.range(entryKey(next), entriesEnd, Math.min(limit, to - next + 1));
    if (chunk.length === 0) return `entry ${next} is missing`;
    let bytes = 0;
    for (const [key, record] of chunk) {
      const end = indexOfKey(key);
      if (end === undefined || end < next) return `entry ${next} is missing`;
      // Only the first record may contain entries before `next`. If a later record contains such entries, the store has
      // lost a batch that truncated the log, and `entryAt` reports a fault.
      for (
        let at = next === from ? offsetOfEntry(record, from) : 0;
        next <= end;
        at = endOfEntry(record, at)
      ) {
        const stored = entryAt(record, at, next);
        const verdict = typeof stored === "string" ? stored : visit(stored, end);
        if (typeof verdict === "string") return verdict;
        if (!verdict || next === to) return undefined;
        next = asIndex(next + 1);
      }
      bytes += record.length;
    }
    limit = Math.max(
      minChunkRecords,
      Math.min(4 * limit, maxChunkRecords, Math.floor((chunkBytes * chunk.length) / bytes)),
    );
  }
  return undefined;
}

/** Returns the entry at offset `at`. Returns a fault if that entry is corrupt or its index is not `index`. */
function entryAt(record: Uint8Array, at: number, index: Index): StoredEntry | string {
  const stored = decodeEntry(record.subarray(at, endOfEntry(record, at)));
  if (stored === undefined) return `entry ${index} is corrupt`;
  return stored.entry.index === index ? stored : `entry ${index} is missing`;
}

export type ReadResult =
  | { readonly kind: "entries"; readonly entries: readonly Entry[] }
  /** `fault` describes the problem, such as "entry 7 is missing". */
  | { readonly kind: "fault"; readonly fault: string };

/** Reads entries `from`..`to` (inclusive), up to `maxBytes` of data. Always includes the first entry. */
export async function readEntries(
  batches: Ranges,
  tail: Tail,
  from: Index,
  to: Index,
  maxBytes: number,
): Promise<ReadResult> {
  const entries: Entry[] = [];
  let previous = tail.at(asIndex(from - 1))?.chain;
  let bytes = 0;
  const fault = await visitEntries(batches, from, to, (stored) => {
    const { entry, chain } = stored;
    const isChained = previous === undefined || stored.previous === previous;
    const isCurrent = (tail.at(entry.index)?.chain ?? chain) === chain;
    if (!isChained || !isCurrent) return `entry ${entry.index} is not the one that was written`;
    bytes += entry.data.length;
    if (bytes > maxBytes && entries.length > 0) return false;
    entries.push(entry);
    previous = chain;
    return true;
  });
  return fault === undefined ? { kind: "entries", entries } : { kind: "fault", fault };
}

/**
 * Returns an entry's point. Looks in the `tail` cache first, and then in the store. Returns undefined if the entry
 * is missing or corrupt.
 */
export async function pointAt(batches: Ranges, tail: Tail, index: Index): Promise<LogPoint | undefined> {
  let point = tail.at(index);
  if (point !== undefined) return point;
  await visitEntries(batches, index, index, ({ entry, chain }) => {
    point = { index, term: entry.term, chain };
    return false;
  });
  return point;
}

/**
 * Finds the record that contains entry `last`, and returns the operations that truncate the record after that entry.
 * The caller must write these operations in one batch. Returns undefined if the entry is missing or corrupt.
 */
export async function endRecordAt(
  batches: BatchStore,
  last: LogPoint,
): Promise<BatchOperation[] | undefined> {
  const [pair] = await batches.range(entryKey(last.index), entriesEnd, 1);
  if (pair === undefined) return undefined;
  const [key, record] = pair;
  if (indexOfKey(key) === last.index) return [];
  const at = offsetOfEntry(record, last.index);
  const value = record.subarray(0, endOfEntry(record, at));
  if (decodeEntry(value.subarray(at))?.chain !== last.chain) return undefined;
  return [
    { kind: "delete", key },
    { kind: "put", key: entryKey(last.index), value },
  ];
}

export interface Scan {
  /** Recent points, up to the last verified entry. */
  readonly tail: Tail;
  /** The last index of each record that has a verified entry. */
  readonly recordEnds: readonly Index[];
  readonly termRuns: readonly TermRun[];
  /** The entries of kind `configuration`. */
  readonly configurations: readonly Entry[];
  /** The first problem found. Undefined if the log is intact up to the expected end. */
  readonly fault: string | undefined;
  /** True if the store has entries after the expected end. */
  readonly surplus: boolean;
}

interface ScanProgress {
  readonly tail: Tail;
  readonly recordEnds: Index[];
  readonly termRuns: TermRun[];
  readonly configurations: Entry[];
}

/**
 * Verifies every entry and the chain of checksums up to `last`, without changing the store.
 *
 * LevelDB may have lost any batch silently. As a result, an entry may be missing or corrupt, or an overwritten or
 * deleted entry may have reappeared.
 */
export async function scanLog(batches: Ranges, lastIncluded: LogPoint, last: LogPoint): Promise<Scan> {
  const progress: ScanProgress = {
    tail: new Tail(lastIncluded),
    recordEnds: [],
    termRuns: [],
    configurations: [],
  };
  const verify: Visitor = (stored, recordEnd) => verifyEntry(progress, stored, recordEnd);
  const fault =
    (await visitEntries(batches, asIndex(lastIncluded.index + 1), last.index, verify)) ??
    endFault(progress.tail, last);
  const beyond = await batches.range(entryKey(asIndex(last.index + 1)), entriesEnd, 1);
  return { ...progress, fault, surplus: beyond.length > 0 };
}

function verifyEntry(progress: ScanProgress, stored: StoredEntry, recordEnd: Index): string | true {
  const { tail, recordEnds, termRuns, configurations } = progress;
  const { index: previousIndex, chain: previous } = tail.last;
  const { index, term, kind } = stored.entry;
  if (stored.previous !== previous) return `entry ${index} does not chain to entry ${previousIndex}`;
  if (recordEnds.at(-1) !== recordEnd) recordEnds.push(recordEnd);
  if (termRuns.at(-1)?.term !== term) termRuns.push({ firstIndex: index, term });
  if (kind === "configuration") configurations.push(copyOf(stored.entry));
  tail.push({ index, term, chain: stored.chain });
  return true;
}

/**
 * Copies the entry's data. The original is a view of a read buffer, and could prevent several megabytes from being
 * garbage collected.
 */
function copyOf(entry: Entry): Entry {
  return { ...entry, data: Uint8Array.from(entry.data) };
}

function endFault(tail: Tail, last: LogPoint): string | undefined {
  const { index, term, chain } = tail.last;
  if (chain === last.chain && term === last.term) return undefined;
  return `entry ${index} is not the one that was written last`;
}

/**
 * Returns the index of the last entry to keep in a corrupt log. The kept entries have passed verification. They end
 * before the recovery target (the index that the log must reach before the node may vote again).
 *
 * A verified entry may still be stale, if the batch that replaced it was lost. If the kept entries reached the target,
 * the node could vote with a stale log. The log must therefore reach the target only through entries that the leader
 * sends.
 */
export function keptEnd(scan: Scan, targetIndex: Index, targetTerm: Term, lastIncluded: LogPoint): Index {
  let index = Math.min(scan.tail.last.index, targetIndex - 1);
  for (const run of scan.termRuns) {
    if (run.term > targetTerm) index = Math.min(index, run.firstIndex - 1);
  }
  return asIndex(Math.max(index, lastIncluded.index));
}

/** Builds the Raft core's initial state from the stored records, the newest snapshot and a verified scan. */
export function restoredState(
  record: StateRecord,
  bootstrap: BootstrapRecord,
  { termRuns, configurations }: Pick<Scan, "termRuns" | "configurations">,
  snapshot: SnapshotHeader | undefined,
): RestoredState {
  const { term, vote, recoveryTarget, lastIncluded, last, bootCount } = record;
  const first = snapshot?.configuration ?? { index: asIndex(0), configuration: bootstrap.configuration };
  const from = snapshot?.lastIncluded.index ?? 0;
  return {
    term,
    vote,
    recoveryTarget,
    lastIncluded: { index: lastIncluded.index, term: lastIncluded.term },
    snapshot,
    lastIndex: last.index,
    termRuns: termRuns.filter((run) => run.firstIndex <= last.index),
    configurations: [
      first,
      ...configurations.filter(({ index }) => index > from && index <= last.index).map(configurationOf),
    ],
    bootCount,
  };
}

export function configurationOf(entry: Entry): ConfigurationAt {
  const { index, data } = entry;
  const configuration = decodeConfiguration(data);
  if (configuration !== undefined) return { index, configuration };
  throw unreadableConfiguration(index);
}

function unreadableConfiguration(index: Index): QuorateError {
  return new QuorateError(
    "WRONG_DIRECTORY",
    `Entry ${index} contains a configuration that this version cannot read. Use the version that wrote it.`,
  );
}
