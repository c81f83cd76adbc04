/**
 * Reads entries and verifies the checksum, index and chain link of each. Corruption is returned as a result
 * instead of thrown, because its meaning depends on the caller.
 */
import { asIndex, type BatchStore, type Entry, type Index } from "@quorate/raft";
import { decodeEntry } from "./entryRecord.ts";
import { entryKey, indexOfKey } from "./keys.ts";
import type { Position } from "./stateRecord.ts";
import type { Tail } from "./tail.ts";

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
