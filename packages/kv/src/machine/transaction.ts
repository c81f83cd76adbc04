/**
 * A transaction runs in two phases. The first evaluates the comparisons and reads, plans the writes and
 * checks the limits. The second applies all writes in one revision. So a rejected transaction changes
 * nothing.
 */
import {
  type CommandResult,
  type Compare,
  type CompareOperator,
  type KeyRange,
  keyByteWeight,
  maxPageBytes,
  maxRangeDeleteBytes,
  maxRangeDeletes,
  maxTransactionResponseBytes,
  pairOverheadBytes,
  type StoredKeyValue,
  type Transaction,
  type TransactionOp,
  type TransactionOpResult,
  unreachable,
} from "@quorate/protocol";
import { responseRefusal } from "./exactlyOnce.ts";
import {
  attachmentRefusal,
  bytesOfPair,
  growthOf,
  noSession,
  removalBytes,
  type Write,
  writePair,
} from "./kv.ts";
import { quotaRefusal } from "./limits.ts";
import { holdsLease, listPairs, pairsIn } from "./reads.ts";
import type { ApplyContext, StoreState } from "./state.ts";

/** The outcome of the first phase. */
interface Plan {
  /** The sender's session. */
  readonly session: number | undefined;
  readonly writes: Write[];
  readonly results: TransactionOpResult[];
  /** The size of all values read. */
  readBytes: number;
  /** The size of the response, which is also stored in the session. */
  responseBytes: number;
  /** The number of keys that range deletes match. */
  deletes: number;
  deletedBytes: number;
}

const readsTooLarge: CommandResult = {
  kind: "tooLarge",
  reason: `The transaction reads more than ${maxPageBytes} bytes. Read less, or read outside the transaction.`,
};
const deletesTooLarge: CommandResult = {
  kind: "tooLarge",
  reason:
    `The transaction deletes more than ${maxRangeDeletes} keys or ${maxRangeDeleteBytes} bytes with range deletes ` +
    `(each key byte counts ${keyByteWeight} times). Delete smaller ranges.`,
};

export function runTransaction(context: ApplyContext, transaction: Transaction): CommandResult {
  const { state } = context;
  if (needsSession(transaction) && context.sender === undefined) return noSession;
  const succeeded = transaction.compares.every((compare) => compareHolds(state, compare));
  const plan: Plan = {
    session: context.sender?.session,
    writes: [],
    results: [],
    readBytes: 0,
    responseBytes: 0,
    deletes: 0,
    deletedBytes: 0,
  };
  for (const op of succeeded ? transaction.onSuccess : transaction.onFailure) {
    planOp(state, plan, op);
    if (plan.readBytes > maxPageBytes || plan.responseBytes > maxTransactionResponseBytes)
      return readsTooLarge;
    if (plan.deletes > maxRangeDeletes || plan.deletedBytes > maxRangeDeleteBytes) return deletesTooLarge;
  }
  const { writes, results } = plan;
  const growth = writes.reduce((sum, write) => sum + growthOf(write), 0);
  const refusal =
    quotaRefusal(state, growth) ??
    attachmentRefusal(context, writes) ??
    responseRefusal(context, { kind: "transacted", revision: state.revision, succeeded, results });
  if (refusal !== undefined) return refusal;
  for (const write of writes) writePair(context, write);
  return { kind: "transacted", revision: state.revision, succeeded, results: results.map(copyResult) };
}

function needsSession({ onSuccess, onFailure }: Transaction): boolean {
  const attaches = (op: TransactionOp): boolean => op.kind === "put" && op.attached === true;
  return onSuccess.some(attaches) || onFailure.some(attaches);
}

function compareHolds(state: StoreState, compare: Compare): boolean {
  if (compare.kind === "holds") return holdsLease(state, compare.lease);
  const pair = state.pairs.get(compare.key);
  if (compare.kind !== "value")
    return isOrdered((pair?.[compare.kind] ?? 0) - compare.number, compare.operator);
  return pair !== undefined && isOrdered(byteOrder(pair.value, compare.value), compare.operator);
}

/** `order` is the result of a comparator: negative, 0 or positive. */
function isOrdered(order: number, operator: CompareOperator): boolean {
  switch (operator) {
    case "=":
      return order === 0;
    case "!=":
      return order !== 0;
    case "<":
      return order < 0;
    case ">":
      return order > 0;
    default:
      return unreachable(operator);
  }
}

function byteOrder(a: Uint8Array, b: Uint8Array): number {
  const shared = Math.min(a.length, b.length);
  for (let at = 0; at < shared; at += 1) {
    const difference = (a[at] as number) - (b[at] as number);
    if (difference !== 0) return difference;
  }
  return a.length - b.length;
}

function planOp(state: StoreState, plan: Plan, op: TransactionOp): void {
  switch (op.kind) {
    case "put": {
      const { key, value, format } = op;
      const session = op.attached === true ? plan.session : undefined;
      plan.writes.push({ key, before: state.pairs.get(key), put: { value, format, session } });
      plan.results.push({ kind: "put" });
      return;
    }
    case "delete": {
      const before = state.pairs.get(op.key);
      if (before !== undefined) plan.writes.push({ key: op.key, before, put: undefined });
      plan.results.push({ kind: "deleted", count: before === undefined ? 0 : 1 });
      return;
    }
    case "deleteRange":
      plan.results.push({ kind: "deleted", count: planDeletes(state, plan, op.range) });
      return;
    case "get": {
      const pair = state.pairs.get(op.key);
      plan.readBytes += pair === undefined ? pairOverheadBytes : pair.value.length;
      if (pair !== undefined) plan.responseBytes += bytesOfPair(pair);
      plan.results.push({ kind: "got", pair });
      return;
    }
    case "list": {
      // A page includes its first pair even if that exceeds the budget. The transaction is then rejected.
      const left = Math.min(maxPageBytes - plan.readBytes, maxTransactionResponseBytes - plan.responseBytes);
      const maxBytes = Math.max(1, left);
      const { pairs, more } = listPairs(state, op.range, { ...op, maxBytes });
      for (const pair of pairs) {
        plan.readBytes += pair.value.length;
        plan.responseBytes += bytesOfPair(pair);
      }
      plan.results.push({ kind: "listed", pairs, more });
      return;
    }
    default:
      unreachable(op);
  }
}

/** Copies the values, so that a stored response does not keep whole slabs in memory. */
function copyResult(result: TransactionOpResult): TransactionOpResult {
  if (result.kind === "listed") return { ...result, pairs: result.pairs.map(copyPair) };
  return result.kind === "got" ? { ...result, pair: result.pair && copyPair(result.pair) } : result;
}

function copyPair(pair: StoredKeyValue): StoredKeyValue {
  return { ...pair, value: pair.value.slice() };
}

/** Stops once a limit is exceeded. The caller then rejects the transaction. */
function planDeletes(state: StoreState, plan: Plan, range: KeyRange): number {
  let count = 0;
  for (const before of pairsIn(state, range, false)) {
    plan.deletes += 1;
    plan.deletedBytes += removalBytes(before);
    if (plan.deletes > maxRangeDeletes || plan.deletedBytes > maxRangeDeleteBytes) break;
    plan.writes.push({ key: before.key, before, put: undefined });
    count += 1;
  }
  return count;
}
