/**
 * Transactions: their types, encoding, and the stateless validation that clients and nodes share.
 *
 * Reads see the store as it was before the transaction's writes. The result and any rejection are therefore
 * known before anything changes, so a transaction is applied completely, in one revision, or not at all.
 */
import { type ByteReader, type ByteSink, prefixRange } from "../bytes.ts";
import {
  isKey,
  maxIncrement,
  maxKeyBytes,
  maxListLimit,
  maxRangeBoundBytes,
  maxTransactionOps,
  maxValueBytes,
} from "../limits.ts";
import { mayRead, mayWrite, type Requirement } from "../requirements.ts";
import {
  type ByteString,
  type Format,
  type KeyRange,
  type LeaseRef,
  type StoredKeyValue,
  unreachable,
} from "../types.ts";
import { command, leaseRef, readList, signedInteger, valueFormat } from "./field.ts";
import { expiryField, type KeyExpiry } from "./kv.ts";

export type CompareOperator = "=" | "!=" | "<" | ">";

/**
 * For a missing key, the numeric properties are 0 and every value compare is false. An unattached key has
 * session 0.
 */
export type Compare =
  | {
      readonly kind: "version" | "createRevision" | "modRevision" | "session";
      readonly key: ByteString;
      readonly operator: CompareOperator;
      readonly number: number;
    }
  /** Values are compared bytewise. */
  | {
      readonly kind: "value";
      readonly key: ByteString;
      readonly operator: CompareOperator;
      readonly value: Uint8Array;
    }
  /** True if the grant is current and has been claimed. */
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
    }
  /** Adds to a decimal integer. A missing key counts as 0, and only then does `ttlMs` apply. */
  | { readonly kind: "increment"; readonly key: ByteString; readonly by: number; readonly ttlMs?: number }
  | { readonly kind: "delete"; readonly key: ByteString }
  | { readonly kind: "deleteRange"; readonly range: KeyRange }
  | { readonly kind: "get"; readonly key: ByteString }
  | {
      readonly kind: "list";
      readonly range: KeyRange;
      readonly limit: number;
      readonly reverse: boolean;
      readonly keysOnly: boolean;
    };

export interface Transaction {
  readonly kind: "transaction";
  readonly compares: readonly Compare[];
  readonly onSuccess: readonly TransactionOp[];
  readonly onFailure: readonly TransactionOp[];
}

/** The result of one operation in the branch that ran. */
export type TransactionOpResult =
  | { readonly kind: "put" }
  /** The result of a sequential put. */
  | { readonly kind: "created"; readonly key: ByteString }
  | { readonly kind: "incremented"; readonly value: number }
  /** `count` is the number of deleted keys. */
  | { readonly kind: "deleted"; readonly count: number }
  | { readonly kind: "got"; readonly pair: StoredKeyValue | undefined }
  | { readonly kind: "listed"; readonly pairs: readonly StoredKeyValue[]; readonly more: boolean };

/**
 * Returns the end of a sequence key: the revision of the transaction and the position of the operation in its
 * branch. Keys therefore sort in creation order and never repeat, and the store needs no counter per prefix.
 */
export function sequenceSuffix(revision: number, position: number): string {
  return `${String(revision).padStart(16, "0")}-${String(position).padStart(3, "0")}`;
}

const maxSequencePrefixBytes = maxKeyBytes - sequenceSuffix(0, 0).length;
const amountField = signedInteger(maxIncrement);

export function isInRange(key: ByteString, { from, to }: KeyRange): boolean {
  return key >= from && (to === "" || key < to);
}

/** Returns the reason if the transaction is invalid regardless of the store's state. */
export function transactionProblem({ compares, onSuccess, onFailure }: Transaction): string | undefined {
  if (compares.length > maxTransactionOps) return `it has more than ${maxTransactionOps} compares`;
  for (const compare of compares) {
    const problem = compareProblem(compare);
    if (problem !== undefined) return problem;
  }
  return branchProblem(onSuccess) ?? branchProblem(onFailure);
}

function compareProblem(compare: Compare): string | undefined {
  if (compare.kind === "holds") return leaseRef.validate(compare.lease, "lease");
  if (!isKey(compare.key)) return `a compare's key is not 1 to ${maxKeyBytes} bytes`;
  if (compare.kind === "value") {
    return compare.value.length > maxValueBytes
      ? `a compare's value is longer than ${maxValueBytes} bytes`
      : undefined;
  }
  return Number.isSafeInteger(compare.number) && compare.number >= 0
    ? undefined
    : `a compare's ${compare.kind} must be a non-negative integer`;
}

function branchProblem(ops: readonly TransactionOp[]): string | undefined {
  if (ops.length > maxTransactionOps) return `it has more than ${maxTransactionOps} operations in a branch`;
  for (const op of ops) {
    const problem = opProblem(op);
    if (problem !== undefined) return problem;
  }
  return isAnyWrittenTwice(ops) ? "it writes a key twice in one branch" : undefined;
}

function opProblem(op: TransactionOp): string | undefined {
  if (op.kind === "deleteRange") return undefined;
  if (op.kind === "list") {
    return Number.isSafeInteger(op.limit) && op.limit >= 1 && op.limit <= maxListLimit
      ? undefined
      : `a list's limit is not from 1 to ${maxListLimit}`;
  }
  if (!isKey(op.key)) return `an operation's key is not 1 to ${maxKeyBytes} bytes`;
  if (op.kind === "increment")
    return (
      amountField.validate(op.by, "the amount of an increment") ??
      expiryField.validate({ ttlMs: op.ttlMs ?? 1 }, "expiry")
    );
  return op.kind === "put" ? putProblem(op) : undefined;
}

function putProblem({
  key,
  value,
  sequential,
  expiry,
}: Extract<TransactionOp, { kind: "put" }>): string | undefined {
  if (value.length > maxValueBytes) return `a value is longer than ${maxValueBytes} bytes`;
  if (expiry?.moveTo === key) return "a key cannot move to itself";
  if (sequential && Math.max(key.length, expiry?.moveTo?.length ?? 0) > maxSequencePrefixBytes)
    return `the prefix of a sequence key is longer than ${maxSequencePrefixBytes} bytes`;
  return expiryField.validate(expiry, "expiry");
}

/** If any two ranges overlap, then two adjacent ranges overlap after sorting. */
function isAnyWrittenTwice(ops: readonly TransactionOp[]): boolean {
  const written: KeyRange[] = [];
  for (const op of ops) {
    if ((op.kind === "put" && !op.sequential) || op.kind === "delete" || op.kind === "increment")
      written.push({ from: op.key, to: `${op.key}\0` });
    else if (op.kind === "deleteRange" && (op.range.to === "" || op.range.from < op.range.to))
      written.push(op.range);
  }
  written.sort((a, b) => (a.from < b.from ? -1 : a.from > b.from ? 1 : 0));
  return written.some(({ from }, at) => {
    const before = written[at - 1];
    return before !== undefined && (before.to === "" || from < before.to);
  });
}

/** Positions in these lists are stored on disk. Append only. */
const compareKinds = ["version", "createRevision", "modRevision", "session", "value", "holds"] as const;
const operators: readonly CompareOperator[] = ["=", "!=", "<", ">"];
const opKinds = ["put", "delete", "deleteRange", "get", "list", "extendedPut", "increment"] as const;

/** Flag bits of a list operation. */
const reverseBit = 1;
const keysOnlyBit = 2;
/** Flag bits of an extended put. */
const attachedBit = 1;
const sequentialBit = 2;

function writeTransaction(sink: ByteSink, { compares, onSuccess, onFailure }: Transaction): void {
  sink.varint(compares.length);
  for (const compare of compares) writeCompare(sink, compare);
  for (const ops of [onSuccess, onFailure]) {
    sink.varint(ops.length);
    for (const op of ops) writeOp(sink, op);
  }
}

function readTransaction(reader: ByteReader): Transaction {
  return {
    kind: "transaction",
    compares: readList(reader, "compares", maxTransactionOps, readCompare),
    onSuccess: readList(reader, "operations", maxTransactionOps, readOp),
    onFailure: readList(reader, "operations", maxTransactionOps, readOp),
  };
}

function writeCompare(sink: ByteSink, compare: Compare): void {
  sink.byte(compareKinds.indexOf(compare.kind));
  if (compare.kind === "holds") {
    leaseRef.write(sink, compare.lease);
    return;
  }
  sink.byte(operators.indexOf(compare.operator));
  sink.byteString(compare.key);
  if (compare.kind === "value") sink.run(compare.value);
  else sink.varint(compare.number);
}

function readCompare(reader: ByteReader): Compare {
  const kind = compareKinds[reader.byte("compare")];
  if (kind === undefined) reader.fail("its compare is unknown");
  if (kind === "holds") return { kind, lease: leaseRef.read(reader, "lease") };
  const operator = operators[reader.byte("operator")];
  if (operator === undefined) reader.fail("its operator is unknown");
  const key = reader.byteString("key", maxKeyBytes);
  const known = { key, operator: operator ?? "=" } as const;
  if (kind === "value") return { kind, ...known, value: reader.run("value", maxValueBytes) };
  return { kind: kind ?? "version", ...known, number: reader.varint("number") };
}

function writeOp(sink: ByteSink, op: TransactionOp): void {
  const isExtended = op.kind === "put" && (op.attached ?? op.sequential ?? op.expiry) !== undefined;
  sink.byte(opKinds.indexOf(isExtended ? "extendedPut" : op.kind));
  switch (op.kind) {
    case "put":
      valueFormat.write(sink, op.format);
      sink.byteString(op.key);
      sink.run(op.value);
      if (!isExtended) return;
      sink.byte((op.attached ? attachedBit : 0) | (op.sequential ? sequentialBit : 0));
      expiryField.write(sink, op.expiry);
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
      sink.byte((op.reverse ? reverseBit : 0) | (op.keysOnly ? keysOnlyBit : 0));
      writeRange(sink, op.range);
      sink.varint(op.limit);
      return;
    default:
      unreachable(op);
  }
}

function readOp(reader: ByteReader): TransactionOp {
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
    case "list": {
      const flags = reader.byte("flags");
      if (flags > (reverseBit | keysOnlyBit)) reader.fail("its flags are unknown");
      const [reverse, keysOnly] = [(flags & reverseBit) !== 0, (flags & keysOnlyBit) !== 0];
      return { kind, range: readRange(reader), limit: reader.varint("limit"), reverse, keysOnly };
    }
    default:
      return unreachable(kind);
  }
}

function readPutExtension(reader: ByteReader): { attached?: true; sequential?: true; expiry?: KeyExpiry } {
  const flags = reader.byte("flags");
  const expiry = expiryField.read(reader, "expiry");
  if (flags > (attachedBit | sequentialBit) || (flags === 0 && expiry === undefined))
    reader.fail("its flags are unknown");
  return {
    ...((flags & attachedBit) === 0 ? {} : { attached: true }),
    ...((flags & sequentialBit) === 0 ? {} : { sequential: true }),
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

/** Covers both branches, so that the decision does not depend on the data. */
function transactionRequirements({ compares, onSuccess, onFailure }: Transaction): readonly Requirement[] {
  return [
    ...compares.map((compare) => mayRead(compare.kind === "holds" ? compare.lease.name : compare.key)),
    ...onSuccess.flatMap(opRequirement),
    ...onFailure.flatMap(opRequirement),
  ];
}

function opRequirement(op: TransactionOp): Requirement | Requirement[] {
  switch (op.kind) {
    case "put":
      return [op.key, op.expiry?.moveTo ?? []]
        .flat()
        .map((key) => mayWrite(op.sequential ? prefixRange(key) : key));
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
    codec: { write: writeTransaction, read: readTransaction, validate: transactionProblem },
  }),
};
