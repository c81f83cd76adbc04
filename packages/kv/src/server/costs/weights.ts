/**
 * Estimates the cost of a write before it is proposed. The estimate is based on the data that the write would touch in
 * the current store.
 *
 * A committed entry must be applied, and every later read and keep-alive waits for it. So expensive writes
 * have to wait before they enter the log. The estimate affects only when a write is proposed, never its
 * result.
 */
import {
  allCompares,
  allOps,
  type ByteString,
  hasSelection,
  type KeyRange,
  maxListLimit,
  maxPageBytes,
  maxPreviousBytes,
  maxTransactionResponseBytes,
  maxTransactionVisits,
  type OpOf,
  pairOverheadBytes,
  type Transaction,
} from "@quorate/protocol";
import { type SessionState, type StoreState, visitsPerKey } from "../../machine/index.ts";

export interface WriteCost {
  /** The cost in bytes: the command takes about as long as writing a value of this size. */
  readonly weight: number;
  readonly responseBytes: number;
}

/** The fixed weight of an entry. */
export const entryWeight = 1_024;
/** The weight of each key or lease that an entry changes. */
export const changeWeight = 512;
/** The weight of each byte of a changed key, which is compared many times. */
const keyByteWeight = 16;
/** The weight of each key that an entry reads. */
const readWeight = 128;
/** The weight that a `compact` command has for each revision in the history. */
export const compactWeight = 4;

/** Returns how many keys and leases are removed when the session ends. */
export function weightOf(session: SessionState | undefined): number {
  return session === undefined ? 0 : session.attachedWeight + session.leaseNames;
}

export function leasesWeight({ leases }: StoreState, names: readonly ByteString[], holderWeight = 1): number {
  return names.reduce((weight, name) => {
    const { queue = [], grants = [] } = leases.get(name) ?? {};
    return weight + changeWeight + queue.length + holderWeight * grants.length;
  }, 0);
}

interface Estimate {
  readonly store: StoreState;
  weight: number;
  responseBytes: number;
  /** The total size of the pairs that `deleteRange` operations delete and return. This size has a separate limit. */
  previousBytes: number;
  /** How many more keys the estimate may examine. This limit keeps the estimate itself cheap. */
  keysLeft: number;
}

/** Sums the costs of all branches, because the compares may have a different result when the entry is applied. */
export function transactionCost(store: StoreState, transaction: Transaction): WriteCost {
  const estimate: Estimate = {
    store,
    weight: 0,
    responseBytes: 0,
    previousBytes: 0,
    keysLeft: maxTransactionVisits,
  };
  for (const compare of allCompares(transaction)) {
    estimate.weight += readWeight;
    if (compare.kind !== "holds" && compare.to !== undefined) {
      addScan(
        estimate,
        { from: compare.key, to: compare.to },
        compare.kind === "value",
        visitsPerKey(compare),
      );
    }
  }
  for (const op of allOps(transaction)) {
    estimate.weight += changeWeight;
    if (op.kind === "list") addList(estimate, op);
    else if (op.kind === "deleteRange") addRangeDelete(estimate, op);
    else if (op.kind !== "transaction") addKeyOp(estimate, op);
  }
  const responseBytes =
    Math.min(estimate.responseBytes, maxTransactionResponseBytes) +
    Math.min(estimate.previousBytes, maxPreviousBytes);
  return { weight: estimate.weight + responseBytes, responseBytes };
}

function measure(
  estimate: Estimate,
  range: KeyRange,
  limit: number,
  reverse = false,
): ReturnType<StoreState["pairs"]["measure"]> {
  const size = estimate.store.pairs.measure(range, Math.min(limit, estimate.keysLeft), reverse);
  estimate.keysLeft -= size.count + size.keyBytes / pairOverheadBytes;
  return size;
}

/** Returns the size of the values in the range. */
function addScan(estimate: Estimate, range: KeyRange, comparesValues: boolean, keyVisits = 1): number {
  const { count, keyBytes, valueBytes } = measure(estimate, range, maxTransactionVisits);
  const visits = Math.min(keyVisits * count, maxTransactionVisits);
  estimate.weight +=
    readWeight * visits + keyBytes + (comparesValues ? Math.min(valueBytes, maxTransactionResponseBytes) : 0);
  return valueBytes;
}

function addList(estimate: Estimate, op: OpOf<"list">): void {
  const { count, keyBytes, valueBytes } = measure(estimate, op.range, op.limit, op.reverse);
  const selectedBytes = hasSelection(op) ? addScan(estimate, op.range, op.sortBy === "value") : valueBytes;
  const maxBytes = op.exact ? maxTransactionResponseBytes : maxPageBytes;
  estimate.weight += readWeight * count;
  // Assume the maximum size for a page at a past revision, because the current pairs do not show how large that page
  // is.
  estimate.responseBytes +=
    op.revision === undefined
      ? Math.min(maxBytes, pairOverheadBytes * count + keyBytes + (op.keysOnly ? 0 : selectedBytes))
      : maxBytes;
}

function addRangeDelete(estimate: Estimate, { range, previous }: OpOf<"deleteRange">): void {
  // This many keys fill the write window, so there is no need to measure the rest.
  const { count, keyBytes, valueBytes } = measure(estimate, range, maxListLimit);
  estimate.weight += changeWeight * count + keyByteWeight * keyBytes;
  if (previous) estimate.previousBytes += pairOverheadBytes * count + keyBytes + valueBytes;
}

function addKeyOp(estimate: Estimate, op: OpOf<"get" | "put" | "increment" | "delete">): void {
  if (op.kind === "get" || "previous" in op) {
    estimate.responseBytes += estimate.store.pairs.record(op.key)?.value.length ?? 0;
  }
  if (op.kind === "put" && op.keepValue) {
    estimate.weight += estimate.store.pairs.record(op.key)?.value.length ?? 0;
  }
  if (op.kind !== "get") estimate.weight += keyByteWeight * op.key.length;
}
