/**
 * Read-only queries on the state. Returned values are views of slabs: do not modify them, and note that
 * keeping one keeps its whole slab in memory.
 */
import {
  type ByteString,
  type KeyRange,
  maxPageBytes,
  pairOverheadBytes,
  type StoredKeyValue,
} from "@quorate/client/protocol";
import type { StoreState } from "./storeState.ts";

export interface ListSpan {
  /** The maximum number of pairs, at least 1. */
  readonly limit: number;
  readonly reverse: boolean;
  /** Leaves the values empty. */
  readonly keysOnly: boolean;
  /** The size limit of the page. Only a page with one pair can exceed it. Default: `maxPageBytes`. */
  readonly maxBytes?: number;
}

export interface ListedPairs {
  readonly pairs: readonly StoredKeyValue[];
  /** Whether the range has more pairs after this page. */
  readonly more: boolean;
}

const noBytes = new Uint8Array(0);

/** Returns the store revision, which is 0 for a new store. */
export function revision(state: StoreState): number {
  return state.revision;
}

export function pairCount(state: StoreState): number {
  return state.pairs.size;
}

export function getPair(state: StoreState, key: ByteString): StoredKeyValue | undefined {
  return state.pairs.get(key);
}

/**
 * Returns a page in byte order of the keys. The next page starts at `keyAfter(lastKey)`, or in reverse ends
 * before `lastKey`.
 */
export function listPairs(state: StoreState, range: KeyRange, span: ListSpan): ListedPairs {
  return pageOf(pairsIn(state, range, span.reverse), span);
}

/** Takes pairs from `all` until the page is full. */
export function pageOf(all: Iterable<StoredKeyValue>, span: ListSpan): ListedPairs {
  const maxBytes = span.maxBytes ?? maxPageBytes;
  const pairs: StoredKeyValue[] = [];
  let bytes = 0;
  for (const pair of all) {
    bytes += pairOverheadBytes + pair.key.length + (span.keysOnly ? 0 : pair.value.length);
    if (pairs.length >= span.limit || (bytes > maxBytes && pairs.length > 0)) return { pairs, more: true };
    pairs.push(span.keysOnly ? { ...pair, value: noBytes } : pair);
  }
  return { pairs, more: false };
}

/** Yields the pairs in a range. The state must not change during iteration. */
export function* pairsIn(
  { pairs }: Pick<StoreState, "pairs">,
  { from, to }: KeyRange,
  reverse: boolean,
): Generator<StoredKeyValue, void> {
  for (const pair of reverse ? pairs.pairsBackwards(to === "" ? undefined : to) : pairs.pairs(from)) {
    if (reverse ? pair.key < from : to !== "" && pair.key >= to) return;
    yield pair;
  }
}

export function isAlive(state: StoreState, session: number): boolean {
  return state.sessions.has(session);
}

/** Returns undefined if the session does not exist. */
export function sessionTtlMs(state: StoreState, session: number): number | undefined {
  return state.sessions.get(session)?.ttlMs;
}

/** Returns a new map from session id to TTL, oldest session first. */
export function sessions(state: StoreState): Map<number, number> {
  const ttls = new Map<number, number>();
  for (const [id, session] of state.sessions.entries()) ttls.set(id, session.ttlMs);
  return ttls;
}
