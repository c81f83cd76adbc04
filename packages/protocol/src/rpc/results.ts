/** Encodes command results as positional arrays: `[kind, ...fields]`. */
import type { CommandResult, LeaseResult } from "../commands/results.ts";
import type { TransactionOpResult } from "../commands/txn.ts";
import {
  maxHolderBytes,
  maxKeyBytes,
  maxListLimit,
  maxMessageChars,
  maxNamesPerAcquire,
  maxTransactionOps,
  storeLimitNames,
} from "../limits.ts";
import { unreachable } from "../types.ts";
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

/** Positions are sent on the wire. Append only. */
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

/** Positions are sent on the wire. Append only. */
const opResultKinds = ["put", "deleted", "got", "listed", "created", "incremented"] as const;

type StoreResult = Extract<
  CommandResult,
  { readonly kind: "transacted" | "quotaExceeded" | "tooLarge" | "limitsSet" }
>;

function storeResultFields(result: StoreResult): unknown[] {
  switch (result.kind) {
    case "transacted":
      return [result.revision, result.succeeded, result.results.map(opResultToWire)];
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
  const results = isTuple(fields, 4) ? decodeArray(items, maxTransactionOps, opResultFromWire) : undefined;
  if (results === undefined || !isInteger(revision, 0) || !isBoolean(succeeded)) return undefined;
  return { kind: "transacted", revision, succeeded, results };
}

function limitsSetFromWire(fields: readonly unknown[]): StoreResult | undefined {
  const [, historyRevisions, historyBytes, quotaBytes] = fields;
  if (!isTuple(fields, 4) || !isInteger(historyRevisions, 1) || !isInteger(historyBytes, 1)) return undefined;
  if (!isInteger(quotaBytes, 1)) return undefined;
  return { kind: "limitsSet", limits: { historyRevisions, historyBytes, quotaBytes } };
}

function opResultToWire(result: TransactionOpResult): unknown[] {
  const kind = opResultKinds.indexOf(result.kind);
  switch (result.kind) {
    case "put":
      return [kind];
    case "deleted":
      return [kind, result.count];
    case "created":
      return [kind, result.key];
    case "incremented":
      return [kind, result.value];
    case "got":
      return [kind, optionalPairToWire(result.pair)];
    case "listed":
      return [kind, result.pairs.map(pairToWire), result.more];
    default:
      return unreachable(result);
  }
}

function opResultFromWire(value: unknown): TransactionOpResult | undefined {
  if (!Array.isArray(value)) return undefined;
  const fields: readonly unknown[] = value;
  const kind = enumAt(opResultKinds, fields[0]);
  switch (kind) {
    case undefined:
      return undefined;
    case "put":
      return isTuple(fields, 1) ? { kind } : undefined;
    case "deleted": {
      const count = fields[1];
      return isTuple(fields, 2) && isInteger(count, 0) ? { kind, count } : undefined;
    }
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
    case "listed": {
      const more = fields[2];
      const pairs = isTuple(fields, 3) ? decodeArray(fields[1], maxListLimit, pairFromWire) : undefined;
      return pairs === undefined || !isBoolean(more) ? undefined : { kind, pairs, more };
    }
    default:
      return unreachable(kind);
  }
}
