/** Encodes the argument of `kv.txn()`, and decodes its results. */

import {
  invalidArgument,
  isRecord,
  propertiesOf,
  QuorateError,
  rejectUndefinedConditions,
  rejectUnknownOptions,
  showValue,
  unreachable,
} from "@quorate/base";
import { parseOptions, parseValue } from "@quorate/base/options";
import type {
  Fence,
  Key,
  KeySet,
  KeyValueStore,
  PutOptions,
  Txn,
  TxnCompare,
  TxnHolds,
  TxnList,
  TxnNestedResult,
  TxnOp,
  TxnOpResult,
  TxnPut,
  TxnSequentialPut,
  TxnTouch,
  Value,
} from "@quorate/client-base";
import {
  encodeValue,
  fence as fenceOption,
  keyBytes,
  keyValueOf,
  rangeOf,
  refusingPairs,
  selectionOf,
} from "@quorate/client-base/internal";
import {
  type Compare,
  type CompareOperator,
  compareOperators,
  encodeProposal,
  type Format,
  isOrdering,
  type KeyRange,
  maxKeyBytes,
  maxRequestBytes,
  maxTransactionDepth,
  maxTransactionOps,
  maxTransactionParts,
  recipeRoot,
  spansRecipes,
  type Transaction,
  type TransactionOp,
  type TransactionOpResult,
  textOfByteString,
  transactionProblem,
} from "@quorate/protocol";
import { leaseRefOf } from "../lease/fencedCalls.ts";
import { operationOptions } from "../options.ts";

/** Makes `txn()` without arguments throw. In `txn().if(…)`, as with etcd's clients, a rejection would be unhandled. */
export function refusingChains(txn: KeyValueStore["txn"]): KeyValueStore["txn"] {
  return (...given) => {
    if (!(0 in given)) throw invalidArgument("kv.txn() requires a transaction: { if, then, else }.");
    return txn(...given);
  };
}

/**
 * Validates and copies a transaction. With `fence`, nests it in one whose only condition is that lease. Also returns
 * the id of the cluster that granted the leases.
 */
export function encodeTransaction(
  given: Txn,
  fence?: Fence,
): {
  readonly transaction: Transaction;
  readonly clusterId: string | undefined;
} {
  if (!isRecord(given)) {
    throw invalidArgument(`A transaction must be an object { if, then, else }, but is ${showValue(given)}.`);
  }
  const size = { parts: 0, bytes: 0 };
  const own = encodeLevel(given, fence === undefined ? 1 : 2, size);
  const transaction: Transaction =
    fence === undefined
      ? own
      : { ...own, compares: [{ kind: "holds", lease: leaseRefOf(fence) }], onSuccess: [own], onFailure: [] };
  const problem = transactionProblem(transaction);
  if (problem !== undefined) throw invalidArgument(`Invalid transaction: ${problem}.`);
  // Encoding is slow, so measure only a transaction that may be near the limit.
  if (size.bytes + size.parts * maxPartBytes > maxRequestBytes / 2) {
    requireSize(encodeProposal({ origin: { kind: "anonymous" }, command: transaction }).length);
  }
  return { transaction, clusterId: comparesOf(given).reduce(commonCluster, fence?.clusterId) };
}

/** What a transaction has so far. It is counted during encoding, so that a huge one is refused before it is built. */
interface Size {
  parts: number;
  bytes: number;
}

function requireSize(bytes: number): void {
  if (bytes <= maxRequestBytes - maxOriginBytes) return;
  const message = `The transaction has more than about ${maxRequestBytes} bytes, which is the limit. Split it into smaller ones.`;
  throw new QuorateError("TOO_LARGE", message);
}

function counted<Part extends Compare | TransactionOp>(part: Part, size: Size): Part {
  if ("value" in part) size.bytes += part.value.length;
  requireSize(size.bytes);
  return part;
}

function isNested(op: TxnOp): op is Txn {
  return "if" in op || "then" in op || "else" in op;
}

function comparesOf({ if: compares = [], then = [], else: otherwise = [] }: Txn): TxnCompare[] {
  return compares.concat([...then, ...otherwise].filter(isNested).flatMap(comparesOf));
}

function commonCluster(known: string | undefined, compare: TxnCompare): string | undefined {
  const clusterId = ("holds" in compare ? compare.holds.clusterId : undefined) ?? known;
  if (known === undefined || known === clusterId) return clusterId;
  throw new QuorateError(
    "CLUSTER_CHANGED",
    `The transaction uses leases of two clusters: ${known} and ${clusterId}.`,
    { retryable: true },
  );
}

/** Space for the fields that a session adds to a command: its id and three sequence numbers. */
const maxOriginBytes = 33;
/** More than any compare or operation takes without its value: two keys and a few numbers. */
const maxPartBytes = 3 * maxKeyBytes;
const targets = ["version", "createRevision", "modRevision", "session", "value"] as const;

const operations = Object.entries(operationOptions);
const partNames: Record<keyof Txn, true> = { if: true, then: true, else: true };
const holdsNames: Record<keyof TxnHolds, true> = { holds: true };
const compareNames = { key: true, is: true, ...Object.fromEntries(targets.map((target) => [target, true])) };

const useIf = "conditions in `if`";
/** These options are valid only outside transactions. */
const conditionRemedies: Readonly<Record<string, string>> = {
  ifRevision: useIf,
  ifAbsent: useIf,
  fence: "fence in the second argument of kv.txn()",
};
const undefinedRemedies = { ...conditionRemedies, by: "the integer to add" };

function hintFor(name: string): string | undefined {
  return Object.hasOwn(conditionRemedies, name) ? `pass ${conditionRemedies[name]}` : undefined;
}

function encodeCompare(compare: TxnCompare): Compare {
  if (!isRecord(compare as unknown)) {
    throw invalidArgument(`A compare must be an object, but is ${showValue(compare)}.`);
  }
  const names = "holds" in compare ? holdsNames : compareNames;
  rejectUnknownOptions(compare, { call: "a compare", names });
  if ("holds" in compare) {
    parseValue(fenceOption, compare.holds, "holds");
    const { name, term } = compare.holds;
    return { kind: "holds", lease: { name: keyBytes(name, "lease name"), term } };
  }
  const range = isKeySet(compare.key) ? rangeOf(compare.key) : undefined;
  const keys = range
    ? { key: range.from, to: range.to }
    : { key: keyBytes(compare.key as Key, "key of a compare") };
  const { is: operator = "=" } = compare;
  const named = targets.filter((target) => target in compare);
  const [kind] = named;
  if (kind === undefined || named.length > 1 || !compareOperators.includes(operator)) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `A compare must have exactly one of ${targets.join(", ")}. Its \`is\` field must be one of ${compareOperators.join(" ")}.`,
    );
  }
  const wanted = (compare as Partial<Record<string, unknown>>)[kind];
  if (kind === "value") return { kind, ...keys, operator, ...comparedValue(wanted as Value, operator) };
  // `KeyValue.session` is null for a key that is not attached.
  const number = kind === "session" && wanted === null ? 0 : wanted;
  if (typeof number === "number" && Number.isSafeInteger(number)) return { kind, ...keys, operator, number };
  throw invalidArgument(
    `The ${kind} of a compare must be an integer, but is ${showValue(wanted)}. For a missing key, it is 0.`,
  );
}

function comparedValue(wanted: Value, operator: CompareOperator): { value: Uint8Array; format: Format } {
  if (wanted === undefined) {
    throw invalidArgument(
      "The value of a compare is undefined. To require a missing key, compare version: 0",
    );
  }
  const { bytes, format } = encodeValue(wanted);
  if (format === "json" && typeof wanted === "object" && wanted !== null) {
    throw invalidArgument(
      "A compare cannot have an object or an array as its value, because equal ones can be stored differently. " +
        "Read the key, and compare its revision: { key, modRevision: entry.modRevision }.",
    );
  }
  if (isOrdering(operator) && format === "json" && typeof wanted !== "number") {
    throw invalidArgument(
      `${operator} compares numbers, strings or bytes, but the value is ${showValue(wanted)}. Store a time as a number.`,
    );
  }
  // `increment` counts such a string as a number, so "9" >= "30" would allow an overdraft.
  if (isOrdering(operator) && typeof wanted === "string" && /^-?\d+(\.\d+)?$/.test(wanted)) {
    throw invalidArgument(
      `${operator} would compare ${showValue(wanted)} as text. Pass a number, or pass bytes to compare text.`,
    );
  }
  return { value: bytes, format };
}

function isKeySet(keys: Key | KeySet): keys is KeySet {
  return typeof keys === "object" && !ArrayBuffer.isView(keys);
}

export function ttlOf({ ttlMs }: Pick<PutOptions, "ttlMs">): { readonly ttlMs: number } | undefined {
  return ttlMs === undefined ? undefined : { ttlMs };
}

function encodeOp(op: TxnOp, depth: number, size: Size): TransactionOp {
  if (isRecord(op as unknown) && isNested(op)) return encodeLevel(op, depth + 1, size);
  const [named, ...others] = operations.filter(([name]) => name in propertiesOf(op));
  if (named === undefined || others.length > 0) {
    throw invalidArgument(
      "A transaction operation must be exactly one of { put, value }, { putSequential, value }, { increment }, { delete }, { get }, { list } or { if, then, else }.",
    );
  }
  const [name, set] = named;
  const call = `${name === "increment" ? "an" : "a"} ${name} in a transaction`;
  rejectUndefinedConditions(op, { call, names: set.entries, hintFor }, undefinedRemedies);
  parseOptions(set, op, call, hintFor);
  if ("put" in op || "putSequential" in op) return encodePut(op);
  if ("increment" in op) {
    const { increment, by = 1 } = op;
    return { kind: "increment", key: keyBytes(increment, "key of an increment"), by, ...ttlOf(op) };
  }
  if ("get" in op) return { kind: "get", key: keyBytes(op.get, "key of a get") };
  if ("delete" in op) {
    const previous = op.prevKv && ({ previous: true } as const);
    if (isKeySet(op.delete)) return { kind: "deleteRange", range: deletedRange(op.delete), ...previous };
    return { kind: "delete", key: keyBytes(op.delete, "key of a delete"), ...previous };
  }
  return encodeList(op as TxnList);
}

function deletedRange(keys: KeySet): KeyRange {
  const range = rangeOf(keys);
  if (!spansRecipes(range)) return range;
  throw invalidArgument(
    `This range spans "${recipeRoot}", where the schedules, checkpoints and once() results of all namespaces are ` +
      'stored. Delete a longer prefix, or keep your keys in a namespace and delete { prefix: "" } there.',
  );
}

function encodeLevel(given: Txn, depth: number, size: Size): Transaction {
  if (depth > maxTransactionDepth) {
    throw invalidArgument(`A transaction can have at most ${maxTransactionDepth} levels.`);
  }
  rejectUnknownOptions(given, { call: "a transaction", names: partNames, hintFor });
  for (const name of Object.keys(partNames)) {
    const part: unknown = Reflect.get(given, name);
    if (Array.isArray(part) && part.length > maxTransactionOps) {
      throw invalidArgument(
        `The \`${name}\` of a transaction has ${part.length} items; at most ${maxTransactionOps} are allowed. ` +
          "Split it into several transactions.",
      );
    }
    // An undefined `if` would make the writes unconditional.
    if (Array.isArray(part) || (name === "if" ? !(name in given) : part === undefined)) continue;
    throw invalidArgument(`The \`${name}\` of a transaction must be an array, but is ${showValue(part)}.`);
  }
  if (given.else !== undefined && given.if === undefined) {
    throw invalidArgument("A transaction with `else` requires `if`.");
  }
  const { if: compares = [], then: onSuccess = [], else: onFailure = [] } = given;
  size.parts += compares.length + onSuccess.length + onFailure.length;
  if (size.parts > maxTransactionParts) {
    throw invalidArgument(`A transaction can have at most ${maxTransactionParts} compares and operations.`);
  }
  const encode = (op: TxnOp): TransactionOp => counted(encodeOp(op, depth, size), size);
  // Unlike `map`, `Array.from` does not skip the holes of a sparse array.
  return {
    kind: "transaction",
    compares: Array.from(compares, (compare) => counted(encodeCompare(compare), size)),
    onSuccess: Array.from(onSuccess, encode),
    onFailure: Array.from(onFailure, encode),
  };
}

function encodeList(op: TxnList): TransactionOp {
  const { limit = Infinity, order = "ascending", keysOnly = false } = op;
  return {
    kind: "list",
    range: rangeOf(op.list),
    limit: limit === Infinity ? Number.MAX_SAFE_INTEGER : limit,
    exact: true,
    reverse: order === "descending",
    keysOnly,
    ...selectionOf(op),
    ...(op.revision !== undefined && { revision: op.revision }),
    ...(op.count && { count: true }),
  };
}

function encodePut(op: TxnPut | TxnTouch | TxnSequentialPut): TransactionOp {
  const { value, attached, ttlMs, prevKv, keepValue, keepSession } = op as TxnPut & Partial<TxnTouch>;
  if (keepValue && value !== undefined) throw invalidArgument("keepValue cannot be combined with value.");
  const { bytes, format } = encodeValue(keepValue ? "" : value);
  return {
    kind: "put",
    ...("put" in op
      ? { key: keyBytes(op.put, "key of a put") }
      : { key: keyBytes(op.putSequential, "prefix of a sequence key"), sequential: true }),
    value: bytes,
    format,
    ...(attached ? { attached } : {}),
    ...(prevKv && { previous: true }),
    ...(keepSession && { keepSession: true }),
    ...(keepValue && { keepValue }),
    ...(ttlMs === undefined ? {} : { expiry: { ttlMs } }),
  };
}

export function branchResultOf(
  { succeeded, results }: { readonly succeeded: boolean; readonly results: readonly TransactionOpResult[] },
  { onSuccess, onFailure }: Transaction,
): TxnNestedResult {
  return {
    succeeded,
    results: results.map((result, at) => resultOf(result, (succeeded ? onSuccess : onFailure)[at])),
  };
}

function resultOf(result: TransactionOpResult, op: TransactionOp | undefined): TxnOpResult<TxnOp> {
  switch (result.kind) {
    case "put":
      return result.previous ? { previous: keyValueOf(result.previous, false) } : {};
    case "nested":
      return branchResultOf(result, op as Transaction);
    case "created":
      return { key: textOfByteString(result.key) };
    case "incremented":
      return { value: result.value };
    case "deleted":
      return {
        deleted: result.count,
        ...(result.previous && {
          previous: refusingPairs(result.previous.map((pair) => keyValueOf(pair, false))),
        }),
      };
    case "got":
      return { entry: result.pair === undefined ? undefined : keyValueOf(result.pair, false) };
    case "listed": {
      const keysOnly = op?.kind === "list" && op.keysOnly;
      return {
        entries: refusingPairs(result.pairs.map((pair) => keyValueOf(pair, keysOnly))),
        more: result.more,
        ...(result.count !== undefined && { count: result.count }),
      };
    }
    default:
      return unreachable(result);
  }
}
