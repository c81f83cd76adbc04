/**
 * A transaction runs in two phases. The first evaluates the comparisons and reads, plans the writes and
 * checks the limits. The second applies all writes in one revision. So a rejected transaction changes
 * nothing.
 */
import {
  byteStringOf,
  bytesOf,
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
  sequenceSuffix,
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
import { quotaRefusal, timerQuotaRefusal } from "./limits.ts";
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
  /** Set if an operation cannot run. */
  refusal?: CommandResult;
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
    if (plan.refusal !== undefined) return plan.refusal;
    if (plan.readBytes > maxPageBytes || plan.responseBytes > maxTransactionResponseBytes)
      return readsTooLarge;
    if (plan.deletes > maxRangeDeletes || plan.deletedBytes > maxRangeDeleteBytes) return deletesTooLarge;
  }
  const { writes, results } = plan;
  const growth = writes.reduce((sum, write) => sum + growthOf(state, write), 0);
  const refusal =
    collisionRefusal(state, plan) ??
    (addsOnlyTimers(writes) ? timerQuotaRefusal : quotaRefusal)(state, growth) ??
    attachmentRefusal(context, writes) ??
    responseRefusal(context, { kind: "transacted", revision: state.revision, succeeded, results });
  if (refusal !== undefined) return refusal;
  for (const write of writes) writePair(context, write);
  return { kind: "transacted", revision: state.revision, succeeded, results: results.map(copyResult) };
}

/** A sequence key must be new, but a client can write any key, including one that looks like a sequence key. */
function collisionRefusal({ pairs }: StoreState, { writes, results }: Plan): CommandResult | undefined {
  const created = results.filter((result) => result.kind === "created");
  if (created.length === 0) return undefined;
  const collides =
    created.some(({ key }) => pairs.has(key)) || new Set(writes.map(({ key }) => key)).size < writes.length;
  const reason = "The next sequence key is already in use. Do not write other keys under its prefix.";
  return collides ? { kind: "refused", reason } : undefined;
}

/** Returns whether the writes set a TTL without increasing the number of keys or the size of the values. */
function addsOnlyTimers(writes: readonly Write[]): boolean {
  if (!writes.some(({ put }) => typeof put?.expiry === "object")) return false;
  let [keys, valueBytes] = [0, 0];
  for (const { before, put } of writes) {
    keys += Number(put !== undefined) - Number(before !== undefined);
    valueBytes += (put?.value.length ?? 0) - (before?.value.length ?? 0);
  }
  return keys <= 0 && valueBytes <= 0;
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
    case "put":
      planPut(state, plan, op);
      return;
    case "increment":
      planIncrement(state, plan, op);
      return;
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

function planPut(state: StoreState, plan: Plan, op: Extract<TransactionOp, { kind: "put" }>): void {
  const { value, format } = op;
  const suffix = op.sequential ? sequenceSuffix(state.revision + 1, plan.results.length) : "";
  const key = op.key + suffix;
  const session = op.attached === true ? plan.session : undefined;
  const expiry =
    op.expiry?.moveTo === undefined ? op.expiry : { ...op.expiry, moveTo: op.expiry.moveTo + suffix };
  plan.writes.push({ key, before: state.pairs.get(key), put: { value, format, session, expiry } });
  plan.results.push(op.sequential ? { kind: "created", key } : { kind: "put" });
  if (op.sequential) plan.responseBytes += key.length;
}

function planIncrement(
  state: StoreState,
  plan: Plan,
  { key, by, ttlMs }: Extract<TransactionOp, { kind: "increment" }>,
): void {
  const before = state.pairs.get(key);
  // One byte more than the longest safe integer is enough to reject a long value.
  const text = before === undefined ? "0" : byteStringOf(before.value.subarray(0, 18));
  const isInteger = /^-?\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text));
  const sum = Number(text) + by;
  if (!isInteger || !Number.isSafeInteger(sum)) {
    const problem = isInteger ? `${text} + ${by}` : "its value";
    plan.refusal = {
      kind: "malformed",
      reason: `Cannot increment the key: ${problem} is not a safe integer.`,
    };
    return;
  }
  const expiry = before === undefined && ttlMs !== undefined ? { ttlMs } : "keep";
  plan.writes.push({
    key,
    before,
    put: { value: bytesOf(String(sum)), format: "json", session: before?.session, expiry },
  });
  plan.results.push({ kind: "incremented", value: sum });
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
