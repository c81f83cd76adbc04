import { asIndex, type BatchStore, type Entry, type Index, type Term, type TermRun } from "@quorate/raft";
import { decodeEntry } from "./entryRecord.ts";
import { entriesEnd, entryKey, indexOfKey } from "./keys.ts";
import type { Position } from "./stateRecord.ts";
import { Tail } from "./tail.ts";

/** The most pairs that a scan reads at once. It reads fewer large entries, to stay near `chunkBytes`. */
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
