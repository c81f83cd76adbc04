/**
 * Transactions: their types, encoding, and the stateless validation that clients and nodes share.
 *
 * All compares, including nested ones, see the store as it was before the transaction. Operations see the writes
 * of earlier operations. A transaction is applied completely, in one revision, or not at all.
 */

import { unreachable } from "@quorate/base/pure";
import { afterAllKeys, type ByteReader, type ByteSink, prefixRange } from "../bytes.ts";
import {
  isByteString,
  isKey,
  maxIncrement,
  maxKeyBytes,
  maxListLimit,
  maxRangeBoundBytes,
  maxTransactionDepth,
  maxTransactionOps,
  maxTransactionParts,
  maxValueBytes,
} from "../limits.ts";
import {
  hasSelection,
  type RangeQuery,
  revisionFilters,
  selectionFromNumbers,
  selectionLength,
  selectionToNumbers,
} from "../rangeQuery.ts";
import { mayRead, mayWrite, type Requirement } from "../requirements.ts";
import type { ByteString, Format, KeyRange, LeaseRef, StoredKeyValue } from "../types.ts";
import { command, int64, leaseRef, positive, readList, signedInteger, valueFormat } from "./field.ts";
import { expiryField, type KeyExpiry } from "./kv.ts";
import { aliasField } from "./session.ts";

export type CompareOperator = "=" | "!=" | "<" | ">";

/**
 * For a missing key, the numeric properties are 0, and every compare of kind `value` is false. An unattached key has
 * session 0.
 */
export type KeyCompare = {
  readonly key: ByteString;
  /**
   * Compares every key in the range from `key` to `to`. A range that contains no keys is compared like a single missing
   * key.
   */
  readonly to?: ByteString;
  readonly operator: CompareOperator;
} & (
  | { readonly kind: "version" | "createRevision" | "modRevision" | "session"; readonly number: number }
  /** Values are compared bytewise. */
  | { readonly kind: "value"; readonly value: Uint8Array }
  /** Compares the alias (etcd lease id) of the session that the key is attached to. See `aliasOf`. */
  | { readonly kind: "alias"; readonly alias: bigint }
);

export type Compare =
  | KeyCompare
  /** True if this grant of the lease is still current, and its holder has confirmed receiving it. */
  | { readonly kind: "holds"; readonly lease: LeaseRef };

export type TransactionOp =
  | {
      readonly kind: "put";
      readonly key: ByteString;
      readonly value: Uint8Array;
      readonly format: Format;
      /** Attaches the key to the sender's session. */
      readonly attached?: true;
      /** `key` and `expiry.moveTo` are prefixes, to which the store appends `sequenceSuffix`. */
      readonly sequential?: true;
      readonly expiry?: KeyExpiry;
      /** Attaches the key to the session with this alias. */
      readonly alias?: bigint;
      /** Returns the pair that the put replaces. */
      readonly previous?: true;
      /** Keeps the key's current value and format. The key must exist. */
      readonly keepValue?: true;
      /** Keeps the key attached to its current session. The key must exist. */
      readonly keepSession?: true;
    }
  /**
   * Adds `by` to the key's value, which is a decimal integer. A missing key counts as 0. `ttlMs` applies only if the
   * key was missing.
   */
  | { readonly kind: "increment"; readonly key: ByteString; readonly by: number; readonly ttlMs?: number }
  | { readonly kind: "delete"; readonly key: ByteString; readonly previous?: true }
  | { readonly kind: "deleteRange"; readonly range: KeyRange; readonly previous?: true }
  | { readonly kind: "get"; readonly key: ByteString }
  /**
   * If `exact` is set, `limit` may exceed `maxListLimit`. In that mode, a result that is too large is not truncated.
   * Instead, the transaction fails.
   */
  | (RangeQuery & { readonly kind: "list"; readonly exact?: true })
  | Transaction;

export type OpOf<Kind extends TransactionOp["kind"]> = Extract<TransactionOp, { readonly kind: Kind }>;

export interface Transaction {
  readonly kind: "transaction";
  readonly compares: readonly Compare[];
  readonly onSuccess: readonly TransactionOp[];
  readonly onFailure: readonly TransactionOp[];
}

/** The result of one operation in the branch that ran. */
export type TransactionOpResult =
  | { readonly kind: "put"; readonly previous?: StoredKeyValue }
  /** The result of a sequential put. */
  | { readonly kind: "created"; readonly key: ByteString }
  | { readonly kind: "incremented"; readonly value: number }
  /** `count` is the number of deleted keys. */
  | { readonly kind: "deleted"; readonly count: number; readonly previous?: readonly StoredKeyValue[] }
  | { readonly kind: "got"; readonly pair: StoredKeyValue | undefined }
  | {
      readonly kind: "listed";
      readonly pairs: readonly StoredKeyValue[];
      readonly more: boolean;
      readonly count?: number;
    }
  | {
      readonly kind: "nested";
      readonly succeeded: boolean;
      readonly results: readonly TransactionOpResult[];
    };

/**
 * Returns the suffix of a sequence key, which is the key that a sequential put creates. The suffix consists of the
 * transaction's revision and the operation's position among the executed operations. Keys therefore sort in creation
 * order and never repeat, and the store needs no counter per prefix.
 */
export function sequenceSuffix(revision: number, position: number): string {
  return `${String(revision).padStart(16, "0")}-${String(position).padStart(3, "0")}`;
}

const maxSequencePrefixBytes = maxKeyBytes - sequenceSuffix(0, 0).length;
const amountField = signedInteger(maxIncrement);

export function isInRange(key: ByteString, { from, to }: KeyRange): boolean {
  return key >= from && (to === "" || key < to);
}

/** Returns the operations of both branches. A nested transaction is followed by its own operations. */
export function allOps({ onSuccess, onFailure }: Transaction, found: TransactionOp[] = []): TransactionOp[] {
  for (const op of onSuccess.concat(onFailure)) {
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

const tooDeep = `it is nested more than ${maxTransactionDepth} levels deep`;
const tooManyParts = `it has more than ${maxTransactionParts} compares and operations in total`;

/** Runs the checks that do not depend on the store's state. If the transaction is invalid, returns the reason. */
export function transactionProblem(transaction: Transaction): string | undefined {
  const problem = sizeProblem(transaction, 1, { parts: 0 }) ?? contentProblem(transaction);
  return problem ?? (writesKeyTwice(transaction) ? "it writes a key twice in one branch" : undefined);
}

function sizeProblem(
  { compares, onSuccess, onFailure }: Transaction,
  depth: number,
  total: { parts: number },
): string | undefined {
  if (depth > maxTransactionDepth) return tooDeep;
  if (compares.length > maxTransactionOps) return `it has more than ${maxTransactionOps} compares`;
  if (Math.max(onSuccess.length, onFailure.length) > maxTransactionOps)
    return `it has more than ${maxTransactionOps} operations in a branch`;
  total.parts += compares.length + onSuccess.length + onFailure.length;
  let problem = total.parts > maxTransactionParts ? tooManyParts : undefined;
  for (const op of onSuccess.concat(onFailure))
    if (op.kind === "transaction") problem ??= sizeProblem(op, depth + 1, total);
  return problem;
}

function contentProblem({ compares, onSuccess, onFailure }: Transaction): string | undefined {
  for (const compare of compares) {
    const problem = compareProblem(compare);
    if (problem !== undefined) return problem;
  }
  return branchProblem(onSuccess) ?? branchProblem(onFailure);
}

function compareProblem(compare: Compare): string | undefined {
  if (compare.kind === "holds") return leaseRef.validate(compare.lease, "lease");
  if (compare.to === undefined && !isKey(compare.key))
    return `a compare's key must have 1 to ${maxKeyBytes} bytes`;
  if (compare.to !== undefined && !isRange({ from: compare.key, to: compare.to }))
    return `each bound of a compare's range must have at most ${maxRangeBoundBytes} bytes`;
  if (compare.kind === "value") {
    return compare.value.length > maxValueBytes
      ? `a compare's value is longer than ${maxValueBytes} bytes`
      : undefined;
  }
  if (compare.kind === "alias") return int64.validate(compare.alias, "alias");
  return Number.isSafeInteger(compare.number) ? undefined : `a compare's ${compare.kind} must be an integer`;
}

function isRange({ from, to }: KeyRange): boolean {
  return [from, to].every((bound) => bound.length <= maxRangeBoundBytes && isByteString(bound));
}

function branchProblem(ops: readonly TransactionOp[]): string | undefined {
  for (const op of ops) {
    const problem = opProblem(op);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

function opProblem(op: TransactionOp): string | undefined {
  if ("range" in op && !isRange(op.range))
    return `a range bound must have at most ${maxRangeBoundBytes} bytes`;
  if (op.kind === "deleteRange") return undefined;
  if (op.kind === "transaction") return contentProblem(op);
  if (op.kind === "list") return listProblem(op);
  if (!isKey(op.key)) return `an operation's key must have 1 to ${maxKeyBytes} bytes`;
  if (op.kind === "increment")
    return (
      amountField.validate(op.by, "the amount of an increment") ??
      expiryField.validate({ ttlMs: op.ttlMs ?? 1 }, "expiry")
    );
  return op.kind === "put" ? putProblem(op) : undefined;
}

function listProblem(op: OpOf<"list">): string | undefined {
  const min = op.count ? 0 : 1;
  const max = op.exact ? Number.MAX_SAFE_INTEGER : maxListLimit;
  if (!Number.isSafeInteger(op.limit) || op.limit < min || op.limit > max)
    return `a list's limit must be an integer from ${min} to ${max}`;
  let problem = positive.validate(op.revision ?? 1, "revision");
  for (const name of revisionFilters) problem ??= positive.validate(op[name] ?? 1, name);
  return problem;
}

function putProblem(op: OpOf<"put">): string | undefined {
  const { key, value, sequential, expiry, alias } = op;
  if ([op.attached, alias, op.keepSession].filter(Boolean).length > 1)
    return "a put names more than one session";
  if (op.keepValue && value.length > 0) return "a put with keepValue cannot also have a value";
  if (sequential && (op.previous ?? op.keepValue ?? op.keepSession))
    return "a sequential put cannot use previous, keepValue or keepSession";
  if (value.length > maxValueBytes) return `a value is longer than ${maxValueBytes} bytes`;
  if (expiry?.moveTo === key) return "a key cannot move to itself";
  if (sequential && Math.max(key.length, expiry?.moveTo?.length ?? 0) > maxSequencePrefixBytes)
    return `the prefix of a sequence key is longer than ${maxSequencePrefixBytes} bytes`;
  return expiryField.validate(expiry, "expiry") ?? aliasField.validate(alias ?? 1n, "alias");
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
export function writesKeyTwice(transaction: Transaction): boolean {
  const bounds: Bound[] = [];
  const boundOf = (key: ByteString): Bound => bounds[bounds.push({ key, rank: 0 }) - 1] as Bound;
  const writes = new Map<TransactionOp, Written>();
  for (const op of allOps(transaction)) {
    const isPut = (op.kind === "put" && !op.sequential) || op.kind === "increment";
    if (isPut || op.kind === "delete") writes.set(op, { isPut, from: boundOf(op.key), to: undefined });
    else if (op.kind === "deleteRange")
      writes.set(op, { isPut, from: boundOf(op.range.from), to: boundOf(op.range.to || afterAllKeys) });
  }
  if (bounds.length < 2) return false;
  bounds.sort((a, b) => (a.key < b.key ? -1 : 1));
  for (const [at, bound] of bounds.entries()) {
    const previous = bounds[at - 1];
    bound.rank = previous?.key === bound.key ? previous.rank : at;
  }
  let hasConflict = false;
  const writesOf = (ops: readonly TransactionOp[]): Written[] => {
    const earlier: Written[] = [];
    for (const op of ops) {
      const own =
        op.kind === "transaction" ? [op.onSuccess, op.onFailure].flatMap(writesOf) : [writes.get(op)];
      const defined = own.filter((write) => write !== undefined);
      hasConflict ||= defined.some((a) => earlier.some((b) => putsInto(a, b) || putsInto(b, a)));
      earlier.push(...defined);
    }
    return earlier;
  };
  writesOf([transaction]);
  return hasConflict;
}

function putsInto({ isPut, from: { rank } }: Written, { from, to }: Written): boolean {
  return isPut && (to === undefined ? rank === from.rank : rank >= from.rank && rank < to.rank);
}

/** Each item in these lists is stored as its index, so add new items only at the end. */
const compareKinds = [
  "version",
  "createRevision",
  "modRevision",
  "session",
  "value",
  "holds",
  "alias",
] as const;
const operators: readonly CompareOperator[] = ["=", "!=", "<", ">"];
const opKinds = [
  "put",
  "delete",
  "deleteRange",
  "get",
  "list",
  "extendedPut",
  "increment",
  "transaction",
  "deleteWithPrevious",
  "deleteRangeWithPrevious",
] as const;

/** The flags of a `list` operation, starting at the lowest bit. */
const listFlags = ["reverse", "keysOnly", "count", "exact"] as const;
/** Set in the flags of a `list` operation if the revision and the selection are encoded too. */
const selectionBit = 1 << listFlags.length;
/** The flags of a `put` operation, starting at the lowest bit. */
const putFlags = ["attached", "sequential", "previous", "keepValue", "keepSession"] as const;
/** Set in the flags of a `put` operation if the operation has an alias. */
const aliasBit = 1 << putFlags.length;
/** Set in the operator byte of a compare if the compare covers a key range. */
const rangeBit = 0x80;
/** Set in the operator byte of a compare if the compare's `number` is negative. */
const negativeBit = 0x40;

function bitsOf<Name extends string>(
  names: readonly Name[],
  op: Partial<Record<NoInfer<Name>, boolean>>,
): number {
  return names.reduce((bits, name, at) => (op[name] ? bits | (1 << at) : bits), 0);
}

function flagsOf<Name extends string>(names: readonly Name[], bits: number): Partial<Record<Name, true>> {
  const flags: Partial<Record<Name, true>> = {};
  for (const [at, name] of names.entries()) if ((bits & (1 << at)) !== 0) flags[name] = true;
  return flags;
}

function writeTransaction(sink: ByteSink, { compares, onSuccess, onFailure }: Transaction): void {
  sink.varint(compares.length);
  for (const compare of compares) writeCompare(sink, compare);
  for (const ops of [onSuccess, onFailure]) {
    sink.varint(ops.length);
    for (const op of ops) writeOp(sink, op);
  }
}

/** Checks the size while reading, so that a hostile command cannot exhaust the stack or waste CPU time. */
function readTransaction(reader: ByteReader, depth = 1, total = { parts: 0 }): Transaction {
  if (depth > maxTransactionDepth) reader.fail(tooDeep);
  if (total.parts > maxTransactionParts) reader.fail(tooManyParts);
  const readNested = (): Transaction => readTransaction(reader, depth + 1, total);
  const readOne = (): TransactionOp => readOp(reader, readNested);
  const compares = readList(reader, "compares", maxTransactionOps, readCompare);
  const onSuccess = readList(reader, "operations", maxTransactionOps, readOne);
  const onFailure = readList(reader, "operations", maxTransactionOps, readOne);
  total.parts += compares.length + onSuccess.length + onFailure.length;
  return { kind: "transaction", compares, onSuccess, onFailure };
}

function writeCompare(sink: ByteSink, compare: Compare): void {
  sink.byte(compareKinds.indexOf(compare.kind));
  if (compare.kind === "holds") {
    leaseRef.write(sink, compare.lease);
    return;
  }
  const sign = "number" in compare && compare.number < 0 ? negativeBit : 0;
  sink.byte(operators.indexOf(compare.operator) | sign | (compare.to === undefined ? 0 : rangeBit));
  sink.byteString(compare.key);
  if (compare.to !== undefined) sink.byteString(compare.to);
  if (compare.kind === "value") sink.run(compare.value);
  else if (compare.kind === "alias") int64.write(sink, compare.alias);
  else sink.varint(Math.abs(compare.number));
}

function readCompare(reader: ByteReader): Compare {
  const kind = compareKinds[reader.byte("compare")];
  if (kind === undefined) reader.fail("its compare is unknown");
  if (kind === "holds") return { kind, lease: leaseRef.read(reader, "lease") };
  const bits = reader.byte("operator");
  const operator =
    operators[bits & ~(kind === "value" || kind === "alias" ? rangeBit : rangeBit | negativeBit)];
  if (operator === undefined) reader.fail("its operator is unknown");
  const known = {
    key: reader.byteString("key", maxRangeBoundBytes),
    operator: operator ?? "=",
    ...((bits & rangeBit) !== 0 && { to: reader.byteString("range", maxRangeBoundBytes) }),
  } as const;
  if (kind === "value") return { kind, ...known, value: reader.run("value", maxValueBytes) };
  if (kind === "alias") return { kind, ...known, alias: int64.read(reader, "alias") };
  const number = reader.varint("number") * ((bits & negativeBit) === 0 ? 1 : -1);
  if (Object.is(number, -0)) reader.fail("its number is not minimally encoded");
  return { kind: kind ?? "version", ...known, number };
}

function encodedKind(op: TransactionOp): (typeof opKinds)[number] {
  if (op.kind === "put" && (bitsOf(putFlags, op) !== 0 || (op.expiry ?? op.alias) !== undefined))
    return "extendedPut";
  return (op.kind === "delete" || op.kind === "deleteRange") && op.previous
    ? `${op.kind}WithPrevious`
    : op.kind;
}

function writeOp(sink: ByteSink, op: TransactionOp): void {
  const kind = encodedKind(op);
  sink.byte(opKinds.indexOf(kind));
  switch (op.kind) {
    case "put":
      valueFormat.write(sink, op.format);
      sink.byteString(op.key);
      sink.run(op.value);
      if (kind === "put") return;
      sink.byte(bitsOf(putFlags, op) | (op.alias === undefined ? 0 : aliasBit));
      expiryField.write(sink, op.expiry);
      if (op.alias !== undefined) aliasField.write(sink, op.alias);
      return;
    case "increment":
      sink.byteString(op.key);
      amountField.write(sink, op.by);
      sink.varint(op.ttlMs ?? 0);
      return;
    case "delete":
    case "get":
      sink.byteString(op.key);
      return;
    case "deleteRange":
      writeRange(sink, op.range);
      return;
    case "list":
      writeListOp(sink, op);
      return;
    case "transaction":
      writeTransaction(sink, op);
      return;
    default:
      unreachable(op);
  }
}

function readOp(reader: ByteReader, readNested: () => Transaction): TransactionOp {
  const kind = opKinds[reader.byte("operation")];
  switch (kind) {
    case undefined:
      reader.fail("its operation is unknown");
      return { kind: "get", key: "" };
    case "put":
    case "extendedPut": {
      const format = valueFormat.read(reader, "format");
      const key = reader.byteString("key", maxKeyBytes);
      const value = reader.view("value", maxValueBytes);
      return { kind: "put", format, key, value, ...(kind === "put" ? {} : readPutExtension(reader)) };
    }
    case "increment": {
      const op = { kind, key: reader.byteString("key", maxKeyBytes), by: amountField.read(reader, "amount") };
      const ttlMs = reader.varint("ttlMs");
      return ttlMs === 0 ? op : { ...op, ttlMs };
    }
    case "delete":
    case "get":
      return { kind, key: reader.byteString("key", maxKeyBytes) };
    case "deleteRange":
      return { kind, range: readRange(reader) };
    case "deleteWithPrevious":
      return { kind: "delete", key: reader.byteString("key", maxKeyBytes), previous: true };
    case "deleteRangeWithPrevious":
      return { kind: "deleteRange", range: readRange(reader), previous: true };
    case "list":
      return readListOp(reader);
    case "transaction":
      return readNested();
    default:
      return unreachable(kind);
  }
}

function writeListOp(sink: ByteSink, op: OpOf<"list">): void {
  const isExtended = op.revision !== undefined || hasSelection(op);
  sink.byte(bitsOf(listFlags, op) | (isExtended ? selectionBit : 0));
  writeRange(sink, op.range);
  sink.varint(op.limit);
  if (isExtended) for (const number of [op.revision ?? 0, ...selectionToNumbers(op)]) sink.varint(number);
}

function readListOp(reader: ByteReader): OpOf<"list"> {
  const bits = reader.byte("flags");
  if (bits >= 2 * selectionBit) reader.fail("its flags are unknown");
  const flags = { reverse: false, keysOnly: false, ...flagsOf(listFlags, bits) };
  const op = { kind: "list", range: readRange(reader), limit: reader.varint("limit"), ...flags } as const;
  if (bits < selectionBit) return op;
  const revision = reader.varint("revision");
  const selection = selectionFromNumbers(
    Array.from({ length: selectionLength }, () => reader.varint("selection")),
  );
  if (selection === undefined || (revision === 0 && !hasSelection(selection)))
    reader.fail("its selection is unknown");
  return { ...op, ...selection, ...(revision > 0 && { revision }) };
}

function readPutExtension(reader: ByteReader): Partial<OpOf<"put">> {
  const flags = reader.byte("flags");
  const expiry = expiryField.read(reader, "expiry");
  if (flags >= 2 * aliasBit || (flags === 0 && expiry === undefined)) reader.fail("its flags are unknown");
  return {
    ...flagsOf(putFlags, flags),
    ...(flags >= aliasBit && { alias: aliasField.read(reader, "alias") }),
    ...(expiry === undefined ? {} : { expiry }),
  };
}

function writeRange(sink: ByteSink, { from, to }: KeyRange): void {
  sink.byteString(from);
  sink.byteString(to);
}

function readRange(reader: ByteReader): KeyRange {
  const from = reader.byteString("range", maxRangeBoundBytes);
  return { from, to: reader.byteString("range", maxRangeBoundBytes) };
}

/** Returns the requirements of both branches, so that the access check does not depend on the stored data. */
function transactionRequirements({ compares, onSuccess, onFailure }: Transaction): readonly Requirement[] {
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
      return [op.key, op.expiry?.moveTo ?? []]
        .flat()
        .map((key) => mayWrite(op.sequential ? prefixRange(key) : key))
        .concat(op.alias === undefined ? [] : { kind: "own", alias: op.alias });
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
  /** Encoded as three lists. Each list is a count followed by its items. */
  transaction: command({
    opcode: 18,
    since: 1,
    access: transactionRequirements,
    codec: {
      write: writeTransaction,
      read: (reader: ByteReader) => readTransaction(reader),
      validate: transactionProblem,
    },
  }),
};
