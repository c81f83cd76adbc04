/**
 * Transactions: their types, encoding, and the stateless validation that clients and nodes share.
 *
 * All compares, including nested ones, see the store as it was before the transaction. Operations see the writes
 * of earlier operations. A transaction is applied completely, in one revision, or not at all.
 */

import {
  byteArray,
  byteView,
  flag,
  int64,
  listOf,
  oneOf,
  optional,
  signedInteger,
  since,
  struct,
  tree,
  type UnionOf,
  union,
  unreachable,
  type ValueOf,
  where,
} from "@quorate/base/pure";
import { afterAllKeys, prefixRange } from "../bytes.ts";
import {
  maxIncrement,
  maxKeyBytes,
  maxListLimit,
  maxTransactionDepth,
  maxTransactionOps,
  maxTransactionParts,
  maxValueBytes,
} from "../limits.ts";
import { limitProblem, type RangeQuery, rangeQueryFields } from "../rangeQuery.ts";
import { mayRead, mayWrite, type Requirement } from "../requirements.ts";
import {
  aliasField,
  type ByteString,
  type KeyRange,
  keyField,
  keyRange,
  leaseRef,
  rangeBound,
  valueFormat,
} from "../types.ts";
import { expiryField, keyTtlField } from "./kv.ts";
import { command } from "./row.ts";

/** Each operator is stored as its index in this list, so add new operators only at the end. */
export const compareOperators = ["=", "!=", "<", ">", "<=", ">="] as const;
export type CompareOperator = (typeof compareOperators)[number];

export function isOrdering(operator: CompareOperator): boolean {
  return operator !== "=" && operator !== "!=";
}

const comparedKeys = {
  key: rangeBound,
  /**
   * Compares every key in the range from `key` to `to`. A range that contains no keys is compared like a single missing
   * key.
   */
  to: optional(rangeBound),
  operator: oneOf(compareOperators),
};
const numberCompare = { ...comparedKeys, number: signedInteger() };

const compareField = where(
  union({
    version: numberCompare,
    createRevision: numberCompare,
    modRevision: numberCompare,
    session: numberCompare,
    /**
     * Without `format`, this is etcd's compare: it is bytewise, and false for a missing key. With `format`, it follows
     * the rules of `TxnKeyCompare`.
     */
    value: { ...comparedKeys, value: byteArray(maxValueBytes), format: optional(valueFormat) },
    /** True if this grant of the lease is still current, and its holder has confirmed receiving it. */
    holds: { lease: leaseRef },
    /** Compares the alias (etcd lease id) of the session that the key is attached to. See `aliasOf`. */
    alias: { ...comparedKeys, alias: int64 },
  }),
  (compare) =>
    compare.kind === "holds" || compare.to !== undefined
      ? undefined
      : keyField.validate(compare.key, "a compare's key"),
);

export type Compare = ValueOf<typeof compareField>;

/** For a missing key, the numeric properties are 0. An unattached key has session 0. */
export type KeyCompare = Exclude<Compare, { readonly kind: "holds" }>;

const putOp = struct({
  format: valueFormat,
  key: keyField,
  /** The value is not copied here, because the store copies it. */
  value: byteView(maxValueBytes),
  /** Attaches the key to the sender's session. */
  attached: flag,
  /** `key` is a prefix, to which the store appends `sequenceSuffix`. */
  sequential: flag,
  expiry: optional(expiryField),
  /** Attaches the key to the session with this alias. */
  alias: optional(aliasField),
  /** Returns the pair that the put replaces. */
  previous: flag,
  /** Keeps the key's current value and format. The key must exist. */
  keepValue: flag,
  /** Keeps the key attached to its current session. The key must exist. */
  keepSession: flag,
  /** Replaces `format` with the result of `keptFormat`. */
  keepFormat: since(2, flag),
});

/** The operations other than a nested transaction. */
const plainOps = {
  put: where(putOp, putProblem),
  delete: { key: keyField, previous: flag },
  deleteRange: { range: keyRange, previous: flag },
  get: { key: keyField },
  /**
   * If `exact` is set, `limit` may exceed `maxListLimit`. In that mode, a result that is too large is not truncated.
   * Instead, the transaction fails.
   */
  list: where(struct<RangeQuery & { readonly exact?: true }>({ ...rangeQueryFields, exact: flag }), (op) =>
    limitProblem(op, op.exact ? Number.MAX_SAFE_INTEGER : maxListLimit),
  ),
  /**
   * Adds `by` to the key's value, which is a decimal integer. A missing key counts as 0. `ttlMs` applies only if the
   * key was missing.
   */
  increment: { key: keyField, by: signedInteger(maxIncrement), ttlMs: optional(keyTtlField) },
};

export type TransactionOp = UnionOf<typeof plainOps> | Transaction;

export type OpOf<Kind extends TransactionOp["kind"]> = Extract<TransactionOp, { readonly kind: Kind }>;

export interface Transaction {
  readonly kind: "transaction";
  readonly compares: readonly Compare[];
  readonly onSuccess: readonly TransactionOp[];
  readonly onFailure: readonly TransactionOp[];
}

type Branches = Omit<Transaction, "kind">;

export const transactionLimits = { maxDepth: maxTransactionDepth, maxParts: maxTransactionParts };

const transactionField = where(
  tree<Branches>(
    {
      ...transactionLimits,
      parts: "compares and operations",
      countParts: ({ compares, onSuccess, onFailure }) =>
        compares.length + onSuccess.length + onFailure.length,
    },
    (transaction) => {
      const ops = listOf<TransactionOp>(union({ ...plainOps, transaction }), maxTransactionOps, 0);
      const compares = listOf(compareField, maxTransactionOps, 0);
      return struct<Branches>({ compares, onSuccess: ops, onFailure: ops });
    },
  ),
  (transaction) => (writesKeyTwice(transaction) ? "it writes a key twice in one branch" : undefined),
);

/**
 * Returns the suffix of a sequence key, which is the key that a sequential put creates. The suffix consists of the
 * transaction's revision and the operation's position among the executed operations. Keys therefore sort in creation
 * order and never repeat, and the store needs no counter per prefix.
 */
export function sequenceSuffix(revision: number, ordinal: number): string {
  return `${String(revision).padStart(16, "0")}-${String(ordinal).padStart(3, "0")}`;
}

const maxSequencePrefixBytes = maxKeyBytes - sequenceSuffix(0, 0).length;

export function isInRange(key: ByteString, { from, to }: KeyRange): boolean {
  return key >= from && (to === "" || key < to);
}

/** Returns the operations of both branches. A nested transaction is followed by its own operations. */
export function allOps({ onSuccess, onFailure }: Branches, found: TransactionOp[] = []): TransactionOp[] {
  for (const op of onFailure.length === 0 ? onSuccess : [...onSuccess, ...onFailure]) {
    found.push(op);
    if (op.kind === "transaction") allOps(op, found);
  }
  return found;
}

/** Includes the compares of nested transactions. */
export function allCompares(transaction: Transaction): Compare[] {
  const compares = [...transaction.compares];
  for (const op of allOps(transaction)) if (op.kind === "transaction") compares.push(...op.compares);
  return compares;
}

/** Runs the checks that do not depend on the store's state. If the transaction is invalid, returns the reason. */
export function transactionProblem(transaction: Transaction): string | undefined {
  return transactionField.validate(transaction, "transaction");
}

function putProblem(op: ValueOf<typeof putOp>): string | undefined {
  const { key, value, sequential, alias } = op;
  if ([op.attached, alias, op.keepSession].filter(Boolean).length > 1) {
    return "a put names more than one session";
  }
  if (op.keepValue && value.length > 0) return "a put with keepValue cannot also have a value";
  if (sequential && (op.previous ?? op.keepValue ?? op.keepSession)) {
    return "a sequential put cannot use previous, keepValue or keepSession";
  }
  if (sequential && key.length > maxSequencePrefixBytes) {
    return `the prefix of a sequence key is longer than ${maxSequencePrefixBytes} bytes`;
  }
  return undefined;
}

/** A key or a range bound, and the number of bounds in the transaction that sort before it. */
interface Bound {
  readonly key: ByteString;
  rank: number;
}

/** The keys that an operation writes. A single key has no `to`. */
interface Written {
  readonly isPut: boolean;
  readonly from: Bound;
  readonly to: Bound | undefined;
}

/**
 * Returns true if one execution of the transaction can write the same key twice. Two deletes never conflict. Neither do
 * the two branches of a transaction, because only one of them runs.
 *
 * Comparing two keys is slow if they have a long common prefix. The keys are therefore sorted once, and each pair of
 * operations is compared by rank.
 */
export function writesKeyTwice(transaction: Branches): boolean {
  const ops = allOps(transaction);
  // Most transactions have no range and name each key once, which needs no comparison of pairs.
  const keys = new Set<ByteString>();
  for (const op of ops) if ("key" in op) keys.add(op.key);
  if (keys.size === ops.length) return false;
  const bounds: Bound[] = [];
  const boundOf = (key: ByteString): Bound => bounds[bounds.push({ key, rank: 0 }) - 1] as Bound;
  const writes = new Map<TransactionOp, Written>();
  for (const op of ops) {
    const isPut = (op.kind === "put" && !op.sequential) || op.kind === "increment";
    if (isPut || op.kind === "delete") {
      writes.set(op, { isPut, from: boundOf(op.key), to: undefined });
    } else if (op.kind === "deleteRange") {
      writes.set(op, { isPut, from: boundOf(op.range.from), to: boundOf(op.range.to || afterAllKeys) });
    }
  }
  if (bounds.length < 2) return false;
  bounds.sort((a, b) => (a.key < b.key ? -1 : 1));
  for (const [at, bound] of bounds.entries()) {
    const previous = bounds[at - 1];
    bound.rank = previous?.key === bound.key ? previous.rank : at;
  }
  let hasConflict = false;
  const writesOf = (branch: readonly TransactionOp[]): Written[] => {
    const earlier: Written[] = [];
    for (const op of branch) {
      const own =
        op.kind === "transaction" ? [op.onSuccess, op.onFailure].flatMap(writesOf) : [writes.get(op)];
      const defined = own.filter((write) => write !== undefined);
      hasConflict ||= defined.some((a) => earlier.some((b) => putsInto(a, b) || putsInto(b, a)));
      earlier.push(...defined);
    }
    return earlier;
  };
  for (const branch of [transaction.onSuccess, transaction.onFailure]) writesOf(branch);
  return hasConflict;
}

function putsInto({ isPut, from: { rank } }: Written, { from, to }: Written): boolean {
  return isPut && (to === undefined ? rank === from.rank : rank >= from.rank && rank < to.rank);
}

/** Returns the requirements of both branches, so that the access check does not depend on the stored data. */
function transactionRequirements({ compares, onSuccess, onFailure }: Branches): readonly Requirement[] {
  return [
    ...compares.map(compareRequirement),
    ...onSuccess.flatMap(opRequirement),
    ...onFailure.flatMap(opRequirement),
  ];
}

function compareRequirement(compare: Compare): Requirement {
  if (compare.kind === "holds") return mayRead(compare.lease.name);
  return mayRead(compare.to === undefined ? compare.key : { from: compare.key, to: compare.to });
}

/** Write permission includes read permission, so an operation that returns previous values needs no extra check. */
function opRequirement(op: TransactionOp): Requirement | readonly Requirement[] {
  switch (op.kind) {
    case "put":
      return [mayWrite(op.sequential ? prefixRange(op.key) : op.key)].concat(
        op.alias === undefined ? [] : { kind: "own", alias: op.alias },
      );
    case "transaction":
      return transactionRequirements(op);
    case "increment":
      return [mayRead(op.key), mayWrite(op.key)];
    case "delete":
      return mayWrite(op.key);
    case "deleteRange":
      return mayWrite(op.range);
    case "get":
      return mayRead(op.key);
    case "list":
      return mayRead(op.range);
    default:
      return unreachable(op);
  }
}

export const txnCommands = {
  transaction: command({ opcode: 18, since: 1, access: transactionRequirements, codec: transactionField }),
};
