/**
 * Reads the current keys. Returned values point into the store's own buffers, so do not modify them. A
 * reference to a value keeps its whole buffer in memory.
 */
import {
  type ByteString,
  type KeyRange,
  maxPageBytes,
  pairOverheadBytes,
  type StoredKeyValue,
} from "@quorate/protocol";
import { type PairRecord, pairOf } from "../mvcc/pairRecord.ts";
import type { StoreState } from "../state/store.ts";

export interface ListSpan {
  /** The maximum number of pairs, at least 1. */
  readonly limit: number;
  readonly reverse: boolean;
  /** If true, the returned pairs have empty values. */
  readonly keysOnly: boolean;
  /** The size limit of the page. A page can exceed the limit only if it has a single pair. Default: `maxPageBytes`. */
  readonly maxBytes?: number;
}

export interface ListedPairs {
  readonly pairs: readonly StoredKeyValue[];
  /** Whether the range has more pairs after this page. */
  readonly more: boolean;
}

const noBytes = new Uint8Array(0);

export function getPair(state: StoreState, key: ByteString): StoredKeyValue | undefined {
  return state.pairs.get(key);
}

/**
 * Returns a page in byte order of the keys. The next page starts at `keyAfter(lastKey)`. For a reverse listing, the
 * range of the next page ends before `lastKey`.
 */
export function listPairs(state: StoreState, range: KeyRange, span: ListSpan): ListedPairs {
  return pageOf(state.pairs.records(range, span.reverse), span);
}

/** Takes pairs from `all` until the page is full. */
export function pageOf(all: Iterable<PairRecord>, span: ListSpan): ListedPairs {
  const maxBytes = span.maxBytes ?? maxPageBytes;
  const pairs: StoredKeyValue[] = [];
  let bytes = 0;
  for (const pair of all) {
    bytes += pairOverheadBytes + pair.key.length + (span.keysOnly ? 0 : pair.value.length);
    if (pairs.length >= span.limit || (bytes > maxBytes && pairs.length > 0)) return { pairs, more: true };
    pairs.push(pairOf(pair, span.keysOnly ? noBytes : undefined));
  }
  return { pairs, more: false };
}
