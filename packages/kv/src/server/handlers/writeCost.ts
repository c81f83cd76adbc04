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
  type Command,
  hasSelection,
  type KeyRange,
  maxBatchedItems,
  maxListLimit,
  maxMessageBytes,
  maxNamesPerAcquire,
  maxPageBytes,
  maxPreviousBytes,
  maxTransactionResponseBytes,
  maxTransactionVisits,
  type OpOf,
  pairOverheadBytes,
  type Transaction,
} from "@quorate/protocol";
import { grantOf, type StoreState, sessionsEndedBy } from "../../machine/index.ts";
import { weightOf } from "../tasks/sessionExpirer.ts";

export interface WriteCost {
  /** The cost in bytes: the command takes about as long as writing a value of this size. */
  readonly weight: number;
  readonly responseBytes: number;
}

/** The fixed weight of an entry. */
const entryWeight = 1_024;
/** The weight of each key or lease that an entry changes. */
const changeWeight = 512;
/** The weight of each byte of a changed key, which is compared many times. */
const keyByteWeight = 16;
/** The weight of each key that an entry reads. */
const readWeight = 128;
/** The weight that a `compact` command has for each revision in the history. */
const compactWeight = 4;

/** `bytes` is the size of the encoded proposal. */
export function writeCost(store: StoreState, command: Command, bytes: number): WriteCost {
  const cost = { weight: entryWeight + bytes, responseBytes: 0 };
  if (command.kind === "transaction") {
    const { weight, responseBytes } = transactionCost(store, command);
    cost.weight += weight;
    cost.responseBytes = responseBytes;
  } else if (command.kind === "compact") {
    cost.weight += compactWeight * store.history.size;
  } else if (command.kind === "machineCommand") {
    cost.weight += command.maxResultBytes;
    cost.responseBytes = command.maxResultBytes;
  } else if (command.kind === "receiveMessages") {
    // The bodies are not copied when the entry is applied, so they add no weight.
    cost.weight += changeWeight * command.max;
    cost.responseBytes = Math.min(maxMessageBytes, store.queues.byName.get(command.name)?.bytes ?? 0);
  } else if (command.kind === "redriveMessages" || command.kind === "purgeMessages") {
    cost.weight += changeWeight * maxBatchedItems;
  } else if (command.kind === "acquireLease") {
    const holderWeight = command.preempt || command.requestHandover ? changeWeight : 1;
    cost.weight += leasesWeight(store, command.names, holderWeight);
  } else if ("lease" in command || command.kind === "cancelAcquire") {
    const grant =
      "lease" in command ? grantOf(store.leases.get(command.lease.name), command.lease.term) : undefined;
    // If the names are not known, assume the maximum, because a write in flight may still acquire them.
    cost.weight += grant === undefined ? changeWeight * maxNamesPerAcquire : leasesWeight(store, grant.names);
  } else if (command.kind === "breakLease" || command.kind === "requestHandover") {
    cost.weight += changeWeight * (store.leases.get(command.name)?.grants.length ?? 0);
  }
  for (const session of sessionsEndedBy(store, command)) cost.weight += changeWeight * weightOf(session);
  return cost;
}

function leasesWeight({ leases }: StoreState, names: readonly ByteString[], holderWeight = 1): number {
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
function transactionCost(store: StoreState, transaction: Transaction): WriteCost {
  const estimate: Estimate = {
    store,
    weight: 0,
    responseBytes: 0,
    previousBytes: 0,
    keysLeft: maxTransactionVisits,
  };
  for (const compare of allCompares(transaction)) {
    estimate.weight += readWeight;
    if (compare.kind !== "holds" && compare.to !== undefined)
      addScan(estimate, { from: compare.key, to: compare.to }, compare.kind === "value");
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
function addScan(estimate: Estimate, range: KeyRange, comparesValues: boolean): number {
  const { count, keyBytes, valueBytes } = measure(estimate, range, maxTransactionVisits);
  estimate.weight +=
    readWeight * count + keyBytes + (comparesValues ? Math.min(valueBytes, maxTransactionResponseBytes) : 0);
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
  if (op.kind === "get" || "previous" in op)
    estimate.responseBytes += estimate.store.pairs.record(op.key)?.value.length ?? 0;
  if (op.kind !== "get") estimate.weight += keyByteWeight * op.key.length;
}
