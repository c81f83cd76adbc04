/** Encodes command results as positional arrays: `[kind, ...fields]`. */

import { unreachable } from "@quorate/base/pure";
import { type CommandResult, type LeaseResult, rejectionReasons } from "../commands/results.ts";
import type { TransactionOpResult } from "../commands/txn.ts";
import {
  maxHolderBytes,
  maxKeyBytes,
  maxListLimit,
  maxMessageChars,
  maxNamesPerAcquire,
  maxTransactionDepth,
  maxTransactionOps,
  maxTransactionParts,
  storeLimitNames,
} from "../limits.ts";
import {
  decodeArray,
  enumAt,
  isBoolean,
  isByteText,
  isInteger,
  isText,
  isTuple,
  optionalPairFromWire,
  optionalPairToWire,
  pairFromWire,
  pairToWire,
} from "./fields.ts";
import { machineResultFromWire } from "./machine.ts";

/** Each item is sent as its index in this list, so add new items only at the end. */
const resultKinds = [
  "put",
  "deleted",
  "conflict",
  "sessionOpened",
  "sessionClosed",
  "sessionEnded",
  "alreadyAcknowledged",
  "beyondWindow",
  "malformed",
  "refused",
  "nothing",
  "leaseGranted",
  "leaseQueued",
  "leaseUnavailable",
  "leaseDone",
  "leaseNotHeld",
  "acquireCancelled",
  "staleFence",
  "transacted",
  "quotaExceeded",
  "tooLarge",
  "limitsSet",
  "responsesFull",
  "gracePeriod",
  "accessChanged",
  "denied",
  "machineResult",
  "done",
  "rejected",
] as const;

export function resultToWire(result: CommandResult): unknown[] {
  const kind = resultKinds.indexOf(result.kind);
  switch (result.kind) {
    case "put":
      return [kind, result.revision];
    case "deleted":
      return [kind, result.revision, result.existed];
    case "conflict":
      return [kind, result.modRevision];
    case "sessionOpened":
      return [kind, result.session];
    case "machineResult":
      return [kind, result.failed, result.data, result.reservedBytes];
    case "sessionClosed":
      return [kind, result.existed];
    case "malformed":
    case "refused":
      return [kind, result.reason.slice(0, maxMessageChars)];
    case "sessionEnded":
    case "alreadyAcknowledged":
    case "beyondWindow":
    case "responsesFull":
    case "denied":
    case "nothing":
      return [kind];
    case "accessChanged":
      return [kind, result.id];
    case "done":
    case "rejected":
    case "transacted":
    case "quotaExceeded":
    case "tooLarge":
    case "limitsSet":
      return [kind, ...storeResultFields(result)];
    default:
      return [kind, ...leaseResultFields(result)];
  }
}

export function resultFromWire(value: unknown): CommandResult | undefined {
  if (!Array.isArray(value)) return undefined;
  const fields: readonly unknown[] = value;
  const kind = enumAt(resultKinds, fields[0]);
  const first = fields[1];
  switch (kind) {
    case undefined:
      return undefined;
    case "put":
      return isTuple(fields, 2) && isInteger(first, 1) ? { kind, revision: first } : undefined;
    case "deleted": {
      const existed = fields[2];
      if (!isTuple(fields, 3) || !isInteger(first, 0) || !isBoolean(existed)) return undefined;
      return { kind, revision: first, existed };
    }
    case "conflict":
      return isTuple(fields, 2) && isInteger(first, 0) ? { kind, modRevision: first } : undefined;
    case "accessChanged":
      return isTuple(fields, 2) && isInteger(first, 1) ? { kind, id: first } : undefined;
    case "sessionOpened":
      return isTuple(fields, 2) && isInteger(first, 1) ? { kind, session: first } : undefined;
    case "machineResult":
      return machineResultFromWire(fields);
    case "sessionClosed":
      return isTuple(fields, 2) && isBoolean(first) ? { kind, existed: first } : undefined;
    case "malformed":
    case "refused":
      return isTuple(fields, 2) && isText(first, maxMessageChars) ? { kind, reason: first } : undefined;
    case "sessionEnded":
    case "alreadyAcknowledged":
    case "beyondWindow":
    case "responsesFull":
    case "denied":
    case "nothing":
      return isTuple(fields, 1) ? { kind } : undefined;
    case "done":
    case "rejected":
    case "transacted":
    case "quotaExceeded":
    case "tooLarge":
    case "limitsSet":
      return storeResultFromWire(kind, fields);
    default:
      return leaseResultFromWire(kind, fields);
  }
}

/** Returns the fields that follow the kind. */
function leaseResultFields(result: LeaseResult): unknown[] {
  switch (result.kind) {
    case "leaseGranted":
    case "leaseDone":
    case "leaseNotHeld":
    case "staleFence":
      return [result.term];
    case "leaseQueued":
      return [result.ahead];
    case "gracePeriod":
      return [result.forMs];
    case "leaseUnavailable":
      return [result.at, result.term, result.holder];
    case "acquireCancelled":
      return [];
    default:
      return unreachable(result);
  }
}

function leaseResultFromWire(kind: LeaseResult["kind"], fields: readonly unknown[]): LeaseResult | undefined {
  const first = fields[1];
  switch (kind) {
    case "leaseGranted":
    case "leaseDone":
      return isTuple(fields, 2) && isInteger(first, 1) ? { kind, term: first } : undefined;
    case "leaseNotHeld":
    case "staleFence":
      return isTuple(fields, 2) && isInteger(first, 0) ? { kind, term: first } : undefined;
    case "leaseQueued":
      return isTuple(fields, 2) && isInteger(first, 0) ? { kind, ahead: first } : undefined;
    case "leaseUnavailable": {
      const [, at, term, holder] = fields;
      if (!isTuple(fields, 4) || !isInteger(at, 0, maxNamesPerAcquire - 1) || !isInteger(term, 0))
        return undefined;
      return isByteText(holder, maxHolderBytes) ? { kind, at, term, holder } : undefined;
    }
    case "gracePeriod":
      return isTuple(fields, 2) && isInteger(first, 0) ? { kind, forMs: first } : undefined;
    case "acquireCancelled":
      return isTuple(fields, 1) ? { kind } : undefined;
    default:
      return unreachable(kind);
  }
}

/** Each item is sent as its index in this list, so add new items only at the end. */
const opResultKinds = ["put", "deleted", "got", "listed", "created", "incremented", "nested"] as const;

type StoreResult = Extract<
  CommandResult,
  { readonly kind: "done" | "rejected" | "transacted" | "quotaExceeded" | "tooLarge" | "limitsSet" }
>;

function storeResultFields(result: StoreResult): unknown[] {
  switch (result.kind) {
    case "transacted":
      return [result.revision, result.succeeded, opResultsToWire(result.results)];
    case "done":
      return [result.revision];
    case "rejected":
      return [rejectionReasons.indexOf(result.reason), result.revision];
    case "quotaExceeded":
      return [result.neededBytes, result.quotaBytes];
    case "tooLarge":
      return [result.reason.slice(0, maxMessageChars)];
    case "limitsSet":
      return storeLimitNames.map((name) => result.limits[name]);
    default:
      return unreachable(result);
  }
}

/** `fields` includes the kind. */
function storeResultFromWire(kind: StoreResult["kind"], fields: readonly unknown[]): StoreResult | undefined {
  const [, first, second] = fields;
  switch (kind) {
    case "transacted":
      return transactedFromWire(fields);
    case "done":
      return isTuple(fields, 2) && isInteger(first, 0) ? { kind, revision: first } : undefined;
    case "rejected": {
      const reason = enumAt(rejectionReasons, first);
      return isTuple(fields, 3) && reason && isInteger(second, 0)
        ? { kind, reason, revision: second }
        : undefined;
    }
    case "quotaExceeded":
      if (!isTuple(fields, 3) || !isInteger(first, 0) || !isInteger(second, 0)) return undefined;
      return { kind, neededBytes: first, quotaBytes: second };
    case "tooLarge":
      return isTuple(fields, 2) && isText(first, maxMessageChars) ? { kind, reason: first } : undefined;
    case "limitsSet":
      return limitsSetFromWire(fields);
    default:
      return unreachable(kind);
  }
}

function transactedFromWire(fields: readonly unknown[]): StoreResult | undefined {
  const [, revision, succeeded, items] = fields;
  if (!isTuple(fields, 4) || !Array.isArray(items) || items.length > maxTransactionParts) return undefined;
  const results = opResultsFromWire([...items].reverse(), Number.POSITIVE_INFINITY, 1);
  if (results === undefined || !isInteger(revision, 0) || !isBoolean(succeeded)) return undefined;
  return { kind: "transacted", revision, succeeded, results };
}

function limitsSetFromWire(fields: readonly unknown[]): StoreResult | undefined {
  const [, historyRevisions, historyBytes, quotaBytes] = fields;
  if (!isTuple(fields, 4) || !isInteger(historyRevisions, 1) || !isInteger(historyBytes, 1)) return undefined;
  if (!isInteger(quotaBytes, 1)) return undefined;
  return { kind: "limitsSet", limits: { historyRevisions, historyBytes, quotaBytes } };
}

/**
 * Flattens the results, because frames have a depth limit. The item for a nested transaction is followed by the results
 * of that transaction's operations.
 */
function opResultsToWire(results: readonly TransactionOpResult[], items: unknown[] = []): unknown[] {
  for (const result of results) {
    items.push(opResultToWire(result));
    if (result.kind === "nested") opResultsToWire(result.results, items);
  }
  return items;
}

/** Takes up to `count` results from the end of `stack`. */
function opResultsFromWire(
  stack: unknown[],
  count: number,
  depth: number,
): TransactionOpResult[] | undefined {
  const results: TransactionOpResult[] = [];
  while (results.length < count && stack.length > 0) {
    const result = opResultFromWire(stack, depth);
    if (result === undefined || results.push(result) > maxTransactionOps) return undefined;
  }
  return results;
}

function nestedFromWire(
  fields: readonly unknown[],
  stack: unknown[],
  depth: number,
): TransactionOpResult | undefined {
  const [, succeeded, count] = fields;
  if (!isTuple(fields, 3) || !isBoolean(succeeded) || !isInteger(count, 0) || depth >= maxTransactionDepth)
    return undefined;
  const results = opResultsFromWire(stack, count, depth + 1);
  return results?.length === count ? { kind: "nested", succeeded, results } : undefined;
}

function deletedFromWire(fields: readonly unknown[]): TransactionOpResult | undefined {
  const [, count, items] = fields;
  if (!isInteger(count, 0) || fields.length > 3) return undefined;
  if (fields.length === 2) return { kind: "deleted", count };
  const previous = decodeArray(items, maxListLimit, pairFromWire);
  return previous && { kind: "deleted", count, previous };
}

function listedFromWire(fields: readonly unknown[]): TransactionOpResult | undefined {
  const [, items, more, count] = fields;
  const pairs = decodeArray(items, maxListLimit, pairFromWire);
  if (pairs === undefined || !isBoolean(more)) return undefined;
  if (fields.length === 3) return { kind: "listed", pairs, more };
  return fields.length === 4 && isInteger(count, 0) ? { kind: "listed", pairs, more, count } : undefined;
}

function opResultToWire(result: TransactionOpResult): unknown[] {
  const kind = opResultKinds.indexOf(result.kind);
  switch (result.kind) {
    case "put":
      return result.previous ? [kind, pairToWire(result.previous)] : [kind];
    case "deleted":
      return result.previous ? [kind, result.count, result.previous.map(pairToWire)] : [kind, result.count];
    case "nested":
      return [kind, result.succeeded, result.results.length];
    case "created":
      return [kind, result.key];
    case "incremented":
      return [kind, result.value];
    case "got":
      return [kind, optionalPairToWire(result.pair)];
    case "listed":
      return [
        kind,
        result.pairs.map(pairToWire),
        result.more,
        ...(result.count === undefined ? [] : [result.count]),
      ];
    default:
      return unreachable(result);
  }
}

function opResultFromWire(stack: unknown[], depth: number): TransactionOpResult | undefined {
  const value = stack.pop();
  if (!Array.isArray(value)) return undefined;
  const fields: readonly unknown[] = value;
  const kind = enumAt(opResultKinds, fields[0]);
  switch (kind) {
    case undefined:
      return undefined;
    case "put": {
      if (fields.length === 1) return { kind };
      const previous = fields.length === 2 ? pairFromWire(fields[1]) : undefined;
      return previous && { kind, previous };
    }
    case "deleted":
      return deletedFromWire(fields);
    case "nested":
      return nestedFromWire(fields, stack, depth);
    case "created": {
      const key = fields[1];
      return isTuple(fields, 2) && isByteText(key, maxKeyBytes) ? { kind, key } : undefined;
    }
    case "incremented": {
      const sum = fields[1];
      return isTuple(fields, 2) && isInteger(sum, Number.MIN_SAFE_INTEGER) ? { kind, value: sum } : undefined;
    }
    case "got": {
      const pair = isTuple(fields, 2) ? optionalPairFromWire(fields[1]) : "wrong";
      return pair === "wrong" ? undefined : { kind, pair };
    }
    case "listed":
      return listedFromWire(fields);
    default:
      return unreachable(kind);
  }
}
