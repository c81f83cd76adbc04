/**
 * A transaction runs in three phases. The first phase evaluates all compares and so selects the operations to run. The
 * second phase plans the writes, runs the reads and checks the limits. Each read sees the writes that were planned
 * before it. The third phase applies all writes in one revision. Only the first two phases can reject the transaction,
 * so a rejected transaction changes nothing.
 */

import { type Steps, unreachable } from "@quorate/base/pure";
import {
  aliasOf,
  allOps,
  type ByteString,
  byteStringOf,
  bytesOf,
  type CommandResult,
  type Compare,
  type CompareOperator,
  decodeUtf8,
  type Format,
  isInRange,
  isOrdering,
  jsonProblem,
  type KeyCompare,
  keptFormat,
  keyWeight,
  keyWeightBytes,
  maxListLimit,
  maxPageBytes,
  maxPreviousBytes,
  maxRangeDeletes,
  maxTransactionResponseBytes,
  maxTransactionVisits,
  maxValueBytes,
  type OpOf,
  recipeRoot,
  resultBytes,
  type StoredKeyValue,
  sequenceSuffix,
  spansRecipes,
  type Transaction,
  type TransactionOp,
  type TransactionOpResult,
  textOfByteString,
} from "@quorate/protocol";
import { responseRefusal } from "../exactlyOnce.ts";
import { changesAfter } from "../mvcc/history.ts";
import { byteOrder, bytesOfPair, bytesOfValue, type PairRecord, pairOf } from "../mvcc/pairRecord.ts";
import { createKeyMap, type OrderedMap } from "../orderedMap.ts";
import { admitWrites } from "../quota/headroom.ts";
import { type ApplyContext, finish, holdsLease, rejected, type StoreState } from "../state/store.ts";
import { type Meter, readRange, revisionStatus, visitsFor } from "./rangeReads.ts";
import { attachmentRefusal, growthOf, newRecord, noSession, type Write, writePair } from "./writes.ts";

type SimpleOp = Exclude<TransactionOp, Transaction>;

/** The branch of a transaction that runs. */
interface Branch {
  readonly kind: "branch";
  readonly succeeded: boolean;
  readonly ops: readonly (SimpleOp | Branch)[];
}

interface Plan extends Meter {
  readonly state: StoreState;
  /** The sender's session. */
  readonly session: number | undefined;
  /** The operations of all selected branches, in order. */
  readonly ops: SimpleOp[];
  readonly writes: Write[];
  /** The new pair for each key in `writes`, or undefined for a delete. */
  readonly pending: Map<ByteString, PairRecord | undefined>;
  readonly sequenceKeys: OrderedMap<ByteString, true>;
  /** The change in store size. */
  growth: number;
  /** The size of all values read. */
  readBytes: number;
  /** The size of the response, excluding the pairs that are returned by `deleteRange` operations. */
  responseBytes: number;
  /** The total `keyWeight` of the keys that are matched by `deleteRange` operations. */
  deletes: number;
  /** The size of the pairs that are returned by `deleteRange` operations. */
  previousBytes: number;
  /** The reason to reject the transaction. It is set if an operation cannot run. */
  refusal: CommandResult | undefined;
}

const readsTooLarge: CommandResult = {
  kind: "tooLarge",
  reason: `The transaction reads more than ${maxValueBytes} bytes or ${maxListLimit} keys. Read less, or read outside the transaction.`,
};
const deletesTooLarge: CommandResult = {
  kind: "tooLarge",
  reason:
    `The transaction deletes more than ${maxRangeDeletes} keys with range deletes. ` +
    `Every ${keyWeightBytes} bytes of a key count as another key. Delete smaller ranges.`,
};
const previousTooLarge: CommandResult = {
  kind: "tooLarge",
  reason:
    `A range delete would return more than ${maxListLimit} keys or ${maxPreviousBytes} bytes. ` +
    "Delete smaller ranges, or do not ask for the previous values.",
};
const tooManyVisits: CommandResult = {
  kind: "tooLarge",
  reason:
    "The transaction examines too many keys. Use smaller ranges or a later revision, or read outside the transaction.",
};
/**
 * A sequence key is the key that a sequential put generates. The put is refused if that key already exists. This can
 * happen because a client can write any key, including a key that looks like a sequence key.
 */
const sequenceKeyInUse: CommandResult = {
  kind: "refused",
  reason: "The next sequence key is already in use. Do not write other keys under the same prefix.",
};
const sequenceKeyDeleted: CommandResult = {
  kind: "malformed",
  reason: "The transaction deletes a sequence key that it creates.",
};

/** Quorate's client never sends such a range. etcd's clients may, and are refused only if a record would be lost. */
const recipesDeleted: CommandResult = {
  kind: "malformed",
  reason: `The range includes the records of Quorate's recipes, under "${recipeRoot}". Delete a narrower range.`,
};

/**
 * How much each change in the history counts towards `maxTransactionVisits`. Examining a change costs more than
 * examining a key, because a read at an earlier revision may have to index the change before examining it.
 */
const visitsPerChange = 3;

/** How much each key counts if a range is compared with a number. The slowest decimals take that long to parse. */
const visitsPerNumber = 16;

export function* runTransaction(context: ApplyContext, transaction: Transaction): Steps<CommandResult> {
  const { state, sender } = context;
  if (sender === undefined && allOps(transaction).some((op) => op.kind === "put" && op.attached)) {
    return noSession;
  }
  const plan = createPlan(state, sender?.session);
  const result = yield* planTransaction(plan, transaction);
  if (result.kind !== "transacted") return result;
  const { writes, growth } = plan;
  const refusal =
    attachmentRefusal(state, writes) ??
    responseRefusal(context, resultBytes(result)) ??
    admitWrites(context, writes, growth);
  if (refusal !== undefined) return refusal;
  for (let at = 0; at < writes.length; ) {
    const write = writes[at] as Write;
    writePair(context, write, plan.pending.get(write.key));
    at += 1;
    if (at % state.thresholds.keysPerStep === 0) yield;
  }
  return { ...result, revision: state.revision };
}

/** Runs a read-only transaction without a log entry. The caller must validate and authorize the transaction. */
export function readOnlyTransaction(state: StoreState, transaction: Transaction): CommandResult {
  const plan = createPlan(state, undefined);
  const result = finish(planTransaction(plan, transaction));
  return plan.writes.length === 0
    ? result
    : { kind: "malformed", reason: "The transaction is not read-only." };
}

function createPlan(state: StoreState, session: number | undefined): Plan {
  return {
    state,
    session,
    ops: [],
    writes: [],
    pending: new Map(),
    sequenceKeys: createKeyMap(),
    growth: 0,
    visits: 0,
    readBytes: 0,
    responseBytes: 0,
    deletes: 0,
    previousBytes: 0,
    refusal: undefined,
  };
}

function* planTransaction(plan: Plan, transaction: Transaction): Steps<CommandResult> {
  const { state } = plan;
  const branch = selectBranch(plan, transaction);
  plan.refusal = refusalOf(plan);
  // As in etcd, an error of any put takes precedence over an error of a read.
  for (const op of plan.ops) if (op.kind === "put") plan.refusal ??= putRejection(state, op);
  for (const op of plan.ops) {
    if (op.kind === "list") plan.refusal ??= revisionRejection(state, op.revision ?? state.revision);
  }
  const results = yield* planBranch(plan, branch);
  return (
    refusalOf(plan) ?? { kind: "transacted", revision: state.revision, succeeded: branch.succeeded, results }
  );
}

/**
 * Returns the reason to reject the transaction, if any. After a rejection, planning stops and its partial results are
 * discarded.
 */
function refusalOf(plan: Plan): CommandResult | undefined {
  if (plan.refusal !== undefined) return plan.refusal;
  if (plan.visits > maxTransactionVisits) return tooManyVisits;
  if (plan.readBytes > maxValueBytes || plan.responseBytes > maxTransactionResponseBytes) {
    return readsTooLarge;
  }
  return plan.deletes > maxRangeDeletes ? deletesTooLarge : undefined;
}

function putRejection(state: StoreState, op: OpOf<"put">): CommandResult | undefined {
  if ((op.keepValue || op.keepSession) && !state.pairs.has(op.key)) {
    return rejected("keyNotFound", state.revision);
  }
  return op.alias === undefined || state.aliases.has(op.alias)
    ? undefined
    : rejected("aliasNotFound", state.revision);
}

function revisionRejection(state: StoreState, revision: number): CommandResult | undefined {
  const status = revisionStatus(state, revision);
  if (status.kind === "compacted") return rejected("compacted", status.oldestRevision);
  return status.kind === "future" ? rejected("futureRevision", state.revision) : undefined;
}

function selectBranch(plan: Plan, { compares, onSuccess, onFailure }: Transaction): Branch {
  const succeeded = compares.every((compare) => compareHolds(plan, compare));
  const ops = (succeeded ? onSuccess : onFailure).map((op) => {
    if (op.kind === "transaction") return selectBranch(plan, op);
    plan.ops.push(op);
    return op;
  });
  return { kind: "branch", succeeded, ops };
}

function compareHolds(plan: Plan, compare: Compare): boolean {
  const { state } = plan;
  if (compare.kind === "holds") return holdsLease(state, compare.lease);
  const number = operandOf(compare);
  if (compare.to === undefined) return holdsFor(plan, compare, number, state.pairs.record(compare.key));
  const parseVisits = number === undefined ? 0 : visitsPerNumber - 1;
  const valueBytes = compare.kind === "value" ? compare.value.length : 0;
  let isEmpty = true;
  for (const pair of state.pairs.records({ from: compare.key, to: compare.to })) {
    plan.visits += parseVisits + visitsFor(pair.key.length + Math.min(valueBytes, pair.value.length));
    if (plan.visits > maxTransactionVisits || !holdsFor(plan, compare, number, pair)) return false;
    isEmpty = false;
  }
  return !isEmpty || holdsFor(plan, compare, number, undefined);
}

/** Returns how much each short key counts towards `maxTransactionVisits`, if `compare` has a range. */
export function visitsPerKey(compare: KeyCompare): number {
  return operandOf(compare) === undefined ? 1 : visitsPerNumber;
}

/** Returns the number in a condition that compares values as numbers. */
function operandOf(compare: KeyCompare): number | undefined {
  return compare.kind === "value" && compare.format === "json" ? numberIn(compare.value) : undefined;
}

/** `number` is the result of `operandOf`. */
function holdsFor(
  plan: Plan,
  compare: KeyCompare,
  number: number | undefined,
  pair: PairRecord | undefined,
): boolean {
  if (compare.kind === "alias") return isOrdered(Number(aliasOf(pair) - compare.alias), compare.operator);
  if (compare.kind !== "value") {
    return isOrdered((pair?.[compare.kind] ?? 0) - compare.number, compare.operator);
  }
  const { value, format, operator } = compare;
  if (pair === undefined) {
    return number === undefined ? format !== undefined && operator === "!=" : isOrdered(-number, operator);
  }
  if (number !== undefined) {
    const stored = numberIn(bytesOfValue(pair));
    if (stored !== undefined) return isOrdered(stored - number, operator);
    return refuseCompare(plan, pair, `with the number ${number}, because its value is not a number`);
  }
  if (format === "text" && isOrdering(operator) && pair.format === "json") {
    return refuseCompare(plan, pair, `with a string using ${operator}, because its value is JSON`);
  }
  const order = byteOrder(pair.value, value);
  const mayBeEqual = order !== 0 && pair.format === "json" && plan.state.version >= 2;
  return isOrdered(mayBeEqual && isSameScalar(pair, value, format) ? 0 : order, operator);
}

/** Stored JSON can differ from an equal value of a condition: by white space, or as a quoted string does from text. */
function isSameScalar(pair: PairRecord, value: Uint8Array, format: Format | undefined): boolean {
  // An escape has up to six bytes. The bound keeps the work in proportion to the request.
  if (format === undefined || format === "bytes" || pair.value.length > 6 * value.length + 64) return false;
  const stored = decodeUtf8(bytesOfValue(pair)).trim();
  if (format === "json") return stored === decodeUtf8(value);
  return (
    stored.startsWith('"') && jsonProblem(stored) === undefined && JSON.parse(stored) === decodeUtf8(value)
  );
}

/** Longer than any number that JavaScript prints. */
const maxNumberLength = 32;

/** Returns the number that a value spells in decimal. A large integer that would be rounded is not a number. */
function numberIn(value: Uint8Array): number | undefined {
  const text = value.length > maxNumberLength ? "" : byteStringOf(value);
  if (!/^-?\d+(\.\d+)?(e[+-]?\d+)?$/i.test(text)) return undefined;
  const number = Number(text);
  return Math.abs(number) <= Number.MAX_SAFE_INTEGER || String(number) === text ? number : undefined;
}

function refuseCompare(plan: Plan, { key }: PairRecord, why: string): false {
  const name = JSON.stringify(textOfByteString(key.slice(0, 100)));
  plan.refusal ??= { kind: "malformed", reason: `Cannot compare the key ${name} ${why}.` };
  return false;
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
    case "<=":
      return order <= 0;
    case ">=":
      return order >= 0;
    default:
      return unreachable(operator);
  }
}

function* planBranch(plan: Plan, { ops }: Branch): Steps<TransactionOpResult[]> {
  const results: TransactionOpResult[] = [];
  for (const op of ops) if (refusalOf(plan) === undefined) results.push(yield* planOp(plan, op));
  return results;
}

function* planOp(plan: Plan, op: SimpleOp | Branch): Steps<TransactionOpResult> {
  switch (op.kind) {
    case "branch":
      return { kind: "nested", succeeded: op.succeeded, results: yield* planBranch(plan, op) };
    case "put":
      return planPut(plan, op);
    case "increment":
      return planIncrement(plan, op);
    case "delete":
    case "deleteRange":
      return yield* planDelete(plan, op);
    case "get": {
      const pair = plan.pending.has(op.key) ? plan.pending.get(op.key) : plan.state.pairs.record(op.key);
      return { kind: "got", pair: pair && returned(plan, pairOf(pair)) };
    }
    case "list":
      return planList(plan, op);
    default:
      return unreachable(op);
  }
}

/** Counts a pair towards the read limits. */
function returned(plan: Plan, pair: StoredKeyValue): StoredKeyValue {
  plan.readBytes += pair.value.length;
  plan.responseBytes += bytesOfPair(pair);
  return copyOf(pair);
}

/** Copies the value, so that a stored response does not keep a shared buffer in memory. */
function copyOf(pair: StoredKeyValue): StoredKeyValue {
  return { ...pair, value: new Uint8Array(pair.value) };
}

function addWrite(plan: Plan, write: Write): void {
  const { state, pending } = plan;
  const { key, before, put } = write;
  // Validation rejects duplicate writes, so a key can be pending here only if it collides with a sequence key.
  if (pending.has(key)) plan.refusal ??= sequenceKeyInUse;
  plan.writes.push(write);
  plan.growth += growthOf(state, write);
  pending.set(key, put && newRecord(state, key, before, put, state.revision + 1));
}

function planPut(plan: Plan, op: OpOf<"put">): TransactionOpResult {
  const { state } = plan;
  const suffix = op.sequential ? sequenceSuffix(state.revision + 1, plan.ops.indexOf(op)) : "";
  const key = op.key + suffix;
  const before = state.pairs.record(key);
  const { value, format: given } = op.keepValue && before ? pairOf(before) : op;
  const format = op.keepFormat ? keptFormat(before?.format, value) : given;
  const { expiry } = op;
  // `keepValue` copies the stored value. Count that work towards `maxTransactionVisits`, because the request size limit
  // does not bound it.
  if (op.keepValue) plan.visits += visitsFor(value.length);
  addWrite(plan, { key, before, put: { value, format, session: sessionOf(plan, op, before), expiry } });
  if (!op.sequential) {
    return op.previous && before
      ? { kind: "put", previous: returned(plan, pairOf(before)) }
      : { kind: "put" };
  }
  if (before !== undefined) plan.refusal = sequenceKeyInUse;
  plan.sequenceKeys.set(key, true);
  plan.responseBytes += key.length;
  return { kind: "created", key };
}

function sessionOf(plan: Plan, op: OpOf<"put">, before: PairRecord | undefined): number | undefined {
  if (op.alias !== undefined) return plan.state.aliases.get(op.alias);
  if (op.keepSession) return before?.session;
  return op.attached ? plan.session : undefined;
}

function planIncrement(plan: Plan, { key, by, ttlMs }: OpOf<"increment">): TransactionOpResult {
  const before = plan.state.pairs.record(key);
  // Read at most 18 bytes. A safe integer has at most 17 characters, so a truncated value still fails the check.
  const text = before === undefined ? "0" : byteStringOf(bytesOfValue(before).subarray(0, 18));
  const isInteger = /^-?\d{1,16}$/.test(text) && Number.isSafeInteger(Number(text));
  const sum = Number(text) + by;
  if (!isInteger || !Number.isSafeInteger(sum)) {
    const problem = isInteger ? `${text} + ${by}` : "its value";
    plan.refusal = {
      kind: "malformed",
      reason: `Cannot increment the key: ${problem} is not a safe integer.`,
    };
  }
  const expiry = before === undefined && ttlMs !== undefined ? { ttlMs } : "keep";
  addWrite(plan, {
    key,
    before,
    put: { value: bytesOf(String(sum)), format: "json", session: before?.session, expiry },
  });
  return { kind: "incremented", value: sum };
}

function* planDelete(plan: Plan, op: OpOf<"delete" | "deleteRange">): Steps<TransactionOpResult> {
  const isRange = op.kind === "deleteRange";
  const [created] = plan.sequenceKeys.getPairOrNextHigher(isRange ? op.range.from : op.key) ?? [];
  if (created !== undefined && (isRange ? isInRange(created, op.range) : created === op.key)) {
    plan.refusal = sequenceKeyDeleted;
  }
  const sparesRecipes = isRange && spansRecipes(op.range);
  const deleted: PairRecord[] = [];
  for (const before of isRange ? plan.state.pairs.records(op.range) : [plan.state.pairs.record(op.key)]) {
    if (before === undefined || refusalOf(plan) !== undefined) break;
    if (isRange) plan.deletes += keyWeight(before.key);
    else plan.visits += visitsFor(before.key.length);
    if (plan.pending.has(before.key)) continue;
    if (sparesRecipes && before.key.startsWith(recipeRoot)) plan.refusal = recipesDeleted;
    addWrite(plan, { key: before.key, before, put: undefined });
    if (op.previous && deleted.length === maxListLimit) plan.refusal = previousTooLarge;
    if (deleted.push(before) % plan.state.thresholds.keysPerStep === 0) yield;
  }
  const result = { kind: "deleted", count: deleted.length } as const;
  if (!op.previous) return result;
  if (!isRange) return { ...result, previous: deleted.map((pair) => returned(plan, pairOf(pair))) };
  for (const pair of deleted) plan.previousBytes += bytesOfPair(pair);
  if (plan.previousBytes > maxPreviousBytes) plan.refusal = previousTooLarge;
  return plan.refusal === undefined
    ? { ...result, previous: deleted.map((pair) => copyOf(pairOf(pair))) }
    : result;
}

function planList(plan: Plan, op: OpOf<"list">): TransactionOpResult {
  const { state, pending } = plan;
  // Count every change after the requested revision towards `maxTransactionVisits`. The actual work cannot be counted
  // instead, because it differs between nodes and all nodes must compute the same total.
  for (const { key } of changesAfter(state.history, op.revision ?? state.revision)) {
    plan.visits += visitsPerChange * visitsFor(key.length);
    if (plan.visits > maxTransactionVisits) break;
  }
  // A page includes its first pair even if that pair exceeds the remaining size limit. The transaction is then
  // rejected.
  const left = maxTransactionResponseBytes - plan.responseBytes;
  const maxBytes = op.exact ? left : Math.min(left, maxPageBytes, maxValueBytes - plan.readBytes);
  const view = op.revision === undefined ? { pairs: state.pairs, history: state.history, pending } : state;
  const steps = readRange(view, { ...op, limit: Math.min(op.limit, maxListLimit), maxBytes }, plan);
  while (plan.visits <= maxTransactionVisits) {
    const { done, value: page } = steps.next();
    // Check the limit after the last step too. Each node may divide the work into different steps, but all nodes must
    // reach the same result.
    if (!done || plan.visits > maxTransactionVisits) continue;
    if (op.exact && page.more && page.pairs.length < op.limit) plan.refusal = readsTooLarge;
    return { kind: "listed", ...page, pairs: page.pairs.map((pair) => returned(plan, pair)) };
  }
  return { kind: "listed", pairs: [], more: true };
}
