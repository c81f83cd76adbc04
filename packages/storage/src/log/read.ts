/**
 * Reads entries and verifies the checksum, index and chain link of each. Corruption is returned as a result
 * instead of thrown, because its meaning depends on the caller.
 */
import {
  asIndex,
  type BatchStore,
  type BootstrapRecord,
  type ConfigurationAt,
  decodeConfiguration,
  type Entry,
  type Index,
  QuorateError,
  type RestoredState,
  type SnapshotHeader,
  type Term,
  type TermRun,
} from "@quorate/raft";
import { decodeEntry, entriesEnd, entryKey, indexOfKey } from "./records.ts";
import type { Position, StateRecord } from "./stateRecord.ts";
import { Tail } from "./tail.ts";

const chunkPairs = 64;

export type ReadResult =
  | { readonly kind: "entries"; readonly entries: readonly Entry[] }
  /** `fault` describes the problem, such as "entry 7 is missing". */
  | { readonly kind: "fault"; readonly fault: string };

/** Reads entries `from`..`to` (inclusive), up to `maxBytes` of data. Always includes the first entry. */
export async function readEntries(
  batches: BatchStore,
  tail: Tail,
  from: Index,
  to: Index,
  maxBytes: number,
): Promise<ReadResult> {
  const entries: Entry[] = [];
  if (from > to) return { kind: "entries", entries };
  let previous = tail.at(asIndex(from - 1))?.chain;
  let bytes = 0;
  for (let next = from; next <= to; ) {
    const limit = Math.min(chunkPairs, to - next + 1);
    const chunk = await batches.range(entryKey(next), entryKey(asIndex(to + 1)), limit);
    if (chunk.length === 0) return missing(next);
    for (const [key, value] of chunk) {
      if (indexOfKey(key) !== next) return missing(next);
      const stored = decodeEntry(value);
      if (stored === undefined || stored.entry.index !== next) return damaged(next);
      if (previous !== undefined && stored.previous !== previous) return unchained(next);
      bytes += stored.entry.data.length;
      if (bytes > maxBytes && entries.length > 0) return { kind: "entries", entries };
      entries.push(stored.entry);
      previous = stored.chain;
      next = asIndex(next + 1);
    }
  }
  const known = tail.at(to)?.chain;
  return known === undefined || known === previous ? { kind: "entries", entries } : unchained(to);
}

/** Returns an entry's position from the tail or the store, or undefined if the entry is missing or corrupt. */
export async function positionAt(
  batches: BatchStore,
  tail: Tail,
  index: Index,
): Promise<Position | undefined> {
  const held = tail.at(index);
  if (held !== undefined) return held;
  const bytes = await batches.get(entryKey(index));
  const stored = bytes === undefined ? undefined : decodeEntry(bytes);
  if (stored === undefined || stored.entry.index !== index) return undefined;
  return { index, term: stored.entry.term, chain: stored.chain };
}

function missing(index: Index): ReadResult {
  return { kind: "fault", fault: `entry ${index} is missing` };
}

function damaged(index: Index): ReadResult {
  return { kind: "fault", fault: `entry ${index} is corrupt` };
}

function unchained(index: Index): ReadResult {
  return { kind: "fault", fault: `entry ${index} is not the one that was written` };
}

/** The maximum number of pairs per read. If entries are large, a scan reads fewer to stay near `chunkBytes`. */
const maxChunkPairs = 512;
const chunkBytes = 4 * 1024 * 1024;

export interface Scan {
  /** Recent positions, up to the last verified entry. */
  readonly tail: Tail;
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
  readonly termRuns: TermRun[];
  readonly configurations: Entry[];
}

/**
 * Verifies the whole chain up to `last`, without changing the store.
 *
 * LevelDB may have lost any batch silently. So an entry may be missing or corrupt, or an overwritten or
 * deleted entry may have reappeared.
 */
export async function scanLog(batches: BatchStore, lastIncluded: Position, last: Position): Promise<Scan> {
  const progress: ScanProgress = { tail: new Tail(lastIncluded), termRuns: [], configurations: [] };
  const fault = (await verifyUpTo(batches, progress, last)) ?? endFault(progress.tail, last);
  const beyond = await batches.range(entryKey(asIndex(last.index + 1)), entriesEnd, 1);
  return { ...progress, fault, surplus: beyond.length > 0 };
}

async function verifyUpTo(
  batches: BatchStore,
  progress: ScanProgress,
  last: Position,
): Promise<string | undefined> {
  const { tail } = progress;
  const end = entryKey(asIndex(last.index + 1));
  let pairs = maxChunkPairs;
  while (tail.last.index < last.index) {
    const next = asIndex(tail.last.index + 1);
    const chunk = await batches.range(entryKey(next), end, pairs);
    if (chunk.length === 0) return `entry ${next} is missing`;
    let bytes = 0;
    for (const [key, value] of chunk) {
      const fault = verifyEntry(progress, key, value);
      if (fault !== undefined) return fault;
      bytes += value.length;
    }
    pairs = Math.max(4, Math.min(maxChunkPairs, Math.floor((chunkBytes * chunk.length) / bytes)));
  }
  return undefined;
}

function verifyEntry(progress: ScanProgress, key: Uint8Array, value: Uint8Array): string | undefined {
  const { tail, termRuns, configurations } = progress;
  const { index: previousIndex, chain: previous } = tail.last;
  const index = asIndex(previousIndex + 1);
  if (indexOfKey(key) !== index) return `entry ${index} is missing`;
  const stored = decodeEntry(value);
  if (stored === undefined || stored.entry.index !== index) return `entry ${index} is corrupt`;
  if (stored.previous !== previous) return `entry ${index} does not chain to entry ${previousIndex}`;
  const { term, kind } = stored.entry;
  if (termRuns.at(-1)?.term !== term) termRuns.push({ firstIndex: index, term });
  if (kind === "configuration") configurations.push(copyOf(stored.entry));
  tail.push({ index, term, chain: stored.chain });
  return undefined;
}

/** Copies the data, which may otherwise keep a chunk of several megabytes alive. */
function copyOf(entry: Entry): Entry {
  return { ...entry, data: Uint8Array.from(entry.data) };
}

function endFault(tail: Tail, last: Position): string | undefined {
  const { index, term, chain } = tail.last;
  if (chain === last.chain && term === last.term) return undefined;
  return `entry ${index} is not the one that was written last`;
}

/**
 * Returns the last index to keep of a corrupt log: a verified prefix that ends before the recovery target.
 *
 * A verified entry may still be stale, if the batch that replaced it was lost. So only an append from the
 * leader may bring the log up to the target.
 */
export function keptEnd(scan: Scan, targetIndex: Index, targetTerm: Term, lastIncluded: Position): Index {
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

function configurationOf(entry: Entry): ConfigurationAt {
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
