/**
 * The in-memory log. It holds the most recent entries, the configurations, and the terms of all entries (run-length
 * encoded).
 *
 * Older entries are only in the log store, so no operation slows down as the log grows. Before callers truncate the
 * log, they must check that the truncation is safe.
 */

import { invariant, partitionPoint } from "@quorate/base/pure";
import { decodeConfiguration } from "./configuration.ts";
import type { RestoredState } from "./contract.ts";
import {
  asIndex,
  type Configuration,
  type ConfigurationAt,
  type Entry,
  type Index,
  type LastIncluded,
  type SnapshotHeader,
  type Term,
  type TermRun,
} from "./types.ts";

export interface LogState {
  lastIncluded: LastIncluded;
  lastIndex: Index;
  /** The terms of the entries, run-length encoded. The runs are in ascending order of both index and term. */
  runs: TermRun[];
  /** The cached entries, from slot `head` up to the entry at `lastIndex`. */
  tail: (Entry | undefined)[];
  /**
   * The slot of the first cached entry. The empty slots before it are removed in bulk, which keeps eviction
   * cheap.
   */
  head: number;
  /** Estimated memory use of the cached entries. */
  tailBytes: number;
  /** The sizes of the most recently evicted entries, up to the one before the first cached entry. See `tailBefore`. */
  evictedBytes: number[];
  /**
   * The configurations, in ascending order of index. The list is never empty. Its last item is the effective
   * configuration.
   */
  configurations: ConfigurationAt[];
}

/**
 * Estimated memory use of a cached entry, excluding its data. This overhead is most of the memory that a small entry
 * uses.
 */
export const entryOverheadBytes = 160;

/** The log remembers the sizes of at least this many evicted entries. A full default cache has fewer entries. */
const keptSizes = 32_768;

function memoryBytes({ data }: Entry): number {
  return entryOverheadBytes + data.length;
}

export function createLog(restored: RestoredState): LogState {
  invariant(restored.configurations.length > 0, "a restored log has a configuration", {});
  return {
    lastIncluded: restored.lastIncluded,
    lastIndex: restored.lastIndex,
    runs: [...restored.termRuns],
    tail: [],
    head: 0,
    tailBytes: 0,
    evictedBytes: [],
    configurations: [...restored.configurations],
  };
}

/** Returns the effective configuration: the newest one in the log, committed or not (Dissertation §4.1). */
export function configurationOf(log: LogState): Configuration {
  return newestConfiguration(log).configuration;
}

export function newestConfiguration(log: LogState): ConfigurationAt {
  return log.configurations[log.configurations.length - 1]!;
}

/**
 * Returns the last committed configuration and all uncommitted ones. A truncation of the log can make any of them the
 * effective configuration.
 */
export function possibleConfigurations(log: LogState, commitIndex: Index): readonly ConfigurationAt[] {
  let from = log.configurations.length - 1;
  while (from > 0 && log.configurations[from]!.index > commitIndex) from -= 1;
  return log.configurations.slice(from);
}

export function lastTerm(log: LogState): Term {
  return log.runs.length === 0 ? log.lastIncluded.term : log.runs[log.runs.length - 1]!.term;
}

/** Returns the term at `index`, or undefined if the index is before `lastIncluded` or past the end of the log. */
export function termAt(log: LogState, index: Index): Term | undefined {
  if (index === log.lastIncluded.index) return log.lastIncluded.term;
  if (index < log.lastIncluded.index || index > log.lastIndex) return undefined;
  return log.runs[runAt(log, index)]!.term;
}

/** Returns the slot of the run that contains `index`, which must be within the log. */
function runAt(log: LogState, index: Index): number {
  const last = log.runs.length - 1;
  if (log.runs[last]!.firstIndex <= index) return last;
  return partitionPoint(1, last, (at) => log.runs[at]!.firstIndex <= index) - 1;
}

/**
 * Returns the last index at or before `index` whose term is at most `term`. After a rejected append, the leader and the
 * follower both use this function to skip whole terms that cannot match (§5.3, last paragraphs).
 */
export function lastIndexOfTermAtMost(log: LogState, index: Index, term: Term): Index {
  let found = Math.min(index, log.lastIndex);
  for (let at = log.runs.length - 1; at >= 0 && log.runs[at]!.term > term; at -= 1) {
    found = Math.min(found, log.runs[at]!.firstIndex - 1);
  }
  return asIndex(Math.max(found, log.lastIncluded.index));
}

export function appendEntry(log: LogState, entry: Entry): void {
  invariant(entry.index === log.lastIndex + 1, "entries are consecutive", {
    index: entry.index,
    lastIndex: log.lastIndex,
  });
  const term = lastTerm(log);
  invariant(entry.term >= term, "terms never decrease along the log", {
    index: entry.index,
    term: entry.term,
  });
  if (entry.term > term || log.runs.length === 0) {
    log.runs.push({ firstIndex: entry.index, term: entry.term });
  }
  log.lastIndex = entry.index;
  log.tail.push(entry);
  log.tailBytes += memoryBytes(entry);
  if (entry.kind === "configuration") {
    const configuration = decodeConfiguration(entry.data);
    invariant(configuration !== undefined, "a configuration entry can be decoded", {
      index: entry.index,
    });
    log.configurations.push({ index: entry.index, configuration });
  }
}

/** Removes the entries starting at `from`, and the configurations that they set. */
export function truncateLog(log: LogState, from: Index): void {
  invariant(from > log.lastIncluded.index, "compacted entries are never truncated", {
    from,
    lastIncluded: log.lastIncluded,
  });
  while (log.tail.length > log.head && log.lastIndex >= from) {
    log.tailBytes -= memoryBytes(log.tail.pop()!);
    log.lastIndex = asIndex(log.lastIndex - 1);
  }
  if (log.lastIndex >= from) log.lastIndex = asIndex(from - 1);
  while (log.runs.length > 0 && log.runs[log.runs.length - 1]!.firstIndex >= from) log.runs.pop();
  const { configurations } = log;
  while (configurations.length > 1 && configurations[configurations.length - 1]!.index >= from) {
    configurations.pop();
  }
}

/**
 * Returns the configuration that is effective at `index`. The index must not precede the oldest known configuration.
 */
export function configurationAt(log: LogState, index: Index): ConfigurationAt {
  let at = log.configurations.length - 1;
  while (at > 0 && log.configurations[at]!.index > index) at -= 1;
  return log.configurations[at]!;
}

/** Discards the entries up to `index`. A snapshot must cover them. */
export function compactLog(log: LogState, index: Index): void {
  const term = termAt(log, index);
  invariant(term !== undefined, "the compaction index is within the log", { index });
  while (log.runs.length > 1 && log.runs[1]!.firstIndex <= index + 1) log.runs.shift();
  if (index === log.lastIndex) log.runs = [];
  else if (log.runs[0]!.firstIndex <= index) {
    log.runs[0] = { firstIndex: asIndex(index + 1), term: log.runs[0]!.term };
  }
  trimCache(log, index, -1);
  while (log.configurations.length > 1 && log.configurations[1]!.index <= index) log.configurations.shift();
  log.lastIncluded = { index, term };
}

/** Replaces the whole log with an empty one that starts after the snapshot. */
export function replaceLog(log: LogState, { lastIncluded, configuration }: SnapshotHeader): void {
  log.lastIncluded = lastIncluded;
  log.lastIndex = lastIncluded.index;
  log.runs = [];
  log.tail = [];
  log.head = 0;
  log.tailBytes = 0;
  log.evictedBytes = [];
  log.configurations = [configuration];
}

/**
 * Counts back from `end` until one more entry would exceed `maxEntries` or `maxBytes`. Returns the index before the
 * oldest entry that fits. An entry of unknown size never fits.
 */
export function tailBefore(log: LogState, end: Index, maxEntries: number, maxBytes: number): Index {
  const first = firstCachedIndex(log);
  const from = Math.max(end - maxEntries, Math.min(end, first - 1 - log.evictedBytes.length));
  let bytes = 0;
  for (let index: number = end; index > from; index -= 1) {
    const offset = index - first;
    bytes += offset < 0 ? log.evictedBytes.at(offset)! : memoryBytes(log.tail[log.head + offset]!);
    if (bytes > maxBytes) return asIndex(index);
  }
  return asIndex(from);
}

/** Returns the index of the first cached entry, or `lastIndex + 1` if the cache is empty. */
export function firstCachedIndex(log: LogState): Index {
  return asIndex(log.lastIndex + 1 - (log.tail.length - log.head));
}

/**
 * Returns the existing entries in `from`..`to` (inclusive). The result has up to `maxBytes` of data, but always at
 * least one entry. Returns undefined if `from` is no longer cached.
 */
export function cachedFrom(
  log: LogState,
  from: Index,
  to: Index,
  maxBytes: number,
): readonly Entry[] | undefined {
  if (from > to || from > log.lastIndex) return [];
  const first = firstCachedIndex(log);
  if (from < first) return undefined;
  const start = log.head + (from - first);
  const limit = Math.min(log.tail.length, start + (to - from) + 1);
  let end = start + 1;
  let bytes = log.tail[start]!.data.length;
  while (end < limit) {
    bytes += log.tail[end]!.data.length;
    if (bytes > maxBytes) break;
    end += 1;
  }
  return log.tail.slice(start, end) as Entry[];
}

/** Returns the data size of entries `from`..`to` (inclusive), or undefined if `from` is no longer cached. */
export function cachedBytes(log: LogState, from: Index, to: Index): number | undefined {
  const first = firstCachedIndex(log);
  if (from < first) return undefined;
  let bytes = 0;
  for (let index: number = from; index <= to; index += 1) {
    bytes += log.tail[log.head + (index - first)]!.data.length;
  }
  return bytes;
}

/**
 * Evicts the oldest entries until the cache uses at most `maxBytes`. Never evicts an entry after index `limit`. All
 * entries up to `limit` must be durable.
 */
export function trimCache(log: LogState, limit: Index, maxBytes: number): void {
  let first = firstCachedIndex(log) as number;
  while (log.tailBytes > maxBytes && first <= limit) {
    const bytes = memoryBytes(log.tail[log.head]!);
    log.tailBytes -= bytes;
    log.evictedBytes.push(bytes);
    log.tail[log.head] = undefined; // Let the entry be garbage-collected before the array shrinks.
    log.head += 1;
    first += 1;
  }
  if (log.head > 1024 && log.head * 2 > log.tail.length) {
    log.tail = log.tail.slice(log.head);
    log.head = 0;
  }
  if (log.evictedBytes.length > 2 * keptSizes) log.evictedBytes = log.evictedBytes.slice(-keptSizes);
}
