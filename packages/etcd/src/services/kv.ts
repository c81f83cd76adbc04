/** The KV service. Every write becomes one Quorate transaction. */
import type { Steps } from "@quorate/base";
import {
  aliasOf,
  allCompares,
  allOps,
  type CommandResult,
  type Compare,
  commandSpecs,
  type KeyRange,
  keptFormat,
  maxListLimit,
  maxRangeBoundBytes,
  maxTransactionOps,
  maxTransactionParts,
  maxValueBytes,
  mayRead,
  type OpOf,
  type RangeQuery,
  type Requirement,
  type StoredKeyValue,
  singleKeyRange,
  type Transaction,
  type TransactionOp,
  type TransactionOpResult,
  transactionProblem,
  writesKeyTwice,
} from "@quorate/protocol";
import type { Backend, RangeResult } from "../backend.ts";
import { codes, EtcdError, etcdError, expectResult } from "../errors.ts";
import type { Decoded, Message, RequestOf, ResponseOf } from "../wire/schema.ts";
import type { Context } from "./context.ts";

const sortTargets = {
  VERSION: "version",
  CREATE: "createRevision",
  MOD: "modRevision",
  VALUE: "value",
} as const;
const operators = { EQUAL: "=", NOT_EQUAL: "!=", LESS: "<", GREATER: ">" } as const;
const pairsPerStep = 1_024;
const noLimit = Number.MAX_SAFE_INTEGER;

/** Converts an etcd key range. Bounds longer than any valid key are truncated, which does not change the result. */
export function rangeOf({ key, range_end }: { readonly key: string; readonly range_end: string }): KeyRange {
  if (key === "") throw etcdError("emptyKey");
  const { from, to } =
    range_end === "" ? singleKeyRange(key) : { from: key, to: range_end === "\0" ? "" : range_end };
  return { from: truncated(from), to: truncated(to) };
}

/** Copies a long bound, because a slice would keep the whole string in memory. */
function truncated(bound: string): string {
  if (bound.length <= maxRangeBoundBytes) return bound;
  return Buffer.from(bound, "latin1").toString("latin1", 0, maxRangeBoundBytes);
}

export function keyValueOf(pair: StoredKeyValue): Message<"KeyValue"> {
  const { key, value, version, createRevision, modRevision } = pair;
  return {
    key,
    value,
    version,
    create_revision: createRevision,
    mod_revision: modRevision,
    lease: aliasOf(pair),
  };
}

export async function range(context: Context, request: RequestOf<"Range">): Promise<ResponseOf<"Range">> {
  const query = queryOf(request);
  await context.authorize("list", [mayRead(query.range)]);
  if (!request.serializable) await context.backend.catchUp();
  const { largeReads } = context.shared;
  const response = await largeReads.read(context, (maxBytes) => readRange(context, query, maxBytes));
  if (response !== undefined) return response;
  throw new EtcdError(
    codes.resourceExhausted,
    `The range has more than ${largeReads.maxBytes} bytes. Set a limit, and read it in pages.`,
  );
}

function* readRange(
  context: Context,
  query: RangeQuery,
  maxBytes: number,
): Steps<ResponseOf<"Range"> | undefined> {
  const { backend } = context;
  const header = context.header();
  const status = backend.revisionStatus(query.revision ?? backend.store.revision);
  if (status !== "readable") throw etcdError(status === "future" ? "futureRevision" : "compacted");
  const result = yield* backend.readRange({ maxBytes, ...query });
  // etcd never shortens a page, so a client might not check `more`. Shorten a page only if the read would otherwise
  // fail, and never if the client set no limit.
  const mayBeShort = query.limit !== noLimit && maxBytes >= context.shared.largeReads.maxBytes;
  if (result.more && result.pairs.length < query.limit && !mayBeShort) return undefined;
  return { header, ...(yield* rangeResponse(result)) };
}

function* rangeResponse({ pairs, more, count }: RangeResult): Steps<ResponseOf<"Range">> {
  const kvs: Message<"KeyValue">[] = [];
  for (const pair of pairs) if (kvs.push(keyValueOf(pair)) % pairsPerStep === 0) yield;
  return { kvs, more: more && kvs.length > 0, count };
}

function queryOf(request: RequestOf<"Range">): RangeQuery {
  const { sort_order, sort_target, limit, revision } = request;
  const { min_mod_revision, max_mod_revision, min_create_revision, max_create_revision } = request;
  const keys = rangeOf(request);
  if (sort_order === "UNKNOWN" || sort_target === "UNKNOWN") throw etcdError("invalidSort");
  const returnsNothing = request.count_only || max_mod_revision < 0 || max_create_revision < 0;
  return {
    range: keys,
    limit: returnsNothing ? 0 : limit > 0 ? limit : noLimit,
    reverse: sort_order === "DESCEND",
    keysOnly: request.keys_only,
    count: true,
    ...(sort_target !== "KEY" && { sortBy: sortTargets[sort_target] }),
    ...(revision > 0 && { revision }),
    ...(min_mod_revision > 0 && { minModRevision: min_mod_revision }),
    ...(max_mod_revision > 0 && { maxModRevision: max_mod_revision }),
    ...(min_create_revision > 0 && { minCreateRevision: min_create_revision }),
    ...(max_create_revision > 0 && { maxCreateRevision: max_create_revision }),
  };
}

export async function put(context: Context, request: RequestOf<"Put">): Promise<ResponseOf<"Put">> {
  const op = putOf(context, request);
  // Outside a transaction, etcd reports a missing lease before a missing key.
  if (request.ignore_value && request.lease !== 0n) {
    await context.backend.catchUp();
    if (context.backend.lease(request.lease) === undefined) throw etcdError("leaseNotFound");
  }
  const { header, responses } = await transact(context, unconditional(op), false);
  return { header, prev_kv: responses?.[0]?.response_put?.prev_kv };
}

export async function deleteRange(
  context: Context,
  request: RequestOf<"DeleteRange">,
): Promise<ResponseOf<"DeleteRange">> {
  const { header, responses } = await transact(context, unconditional(deleteOf(request)), false);
  return { ...responses?.[0]?.response_delete_range, header };
}

export function txn(context: Context, request: RequestOf<"Txn">): Promise<ResponseOf<"Txn">> {
  const ops = [...request.success, ...request.failure];
  const isSerializable = ops.length > 0 && ops.every((op) => op.request_range?.serializable);
  return transact(context, transactionOf(context, request, maxTransactionOps), isSerializable);
}

export async function compact(
  context: Context,
  { revision }: RequestOf<"Compact">,
): Promise<ResponseOf<"Compact">> {
  await context.authorize("compact", "admin");
  if (revision > 0) expectResult("done", await context.execute({ kind: "compact", revision }));
  else if (revision < 0 || context.backend.revisionStatus(1) === "compacted") throw etcdError("compacted");
  return { header: context.header() };
}

function unconditional(op: TransactionOp): Transaction {
  return { kind: "transaction", compares: [], onSuccess: [op], onFailure: [] };
}

/**
 * Converts a Txn request. As in etcd, a nested transaction may use only the part of `maxOps` that its parent
 * transaction leaves unused.
 */
function transactionOf(
  context: Context,
  { compare, success, failure }: RequestOf<"Txn">,
  maxOps: number,
): Transaction {
  const unused = maxOps - Math.max(compare.length, success.length, failure.length);
  if (unused < 0) throw etcdError("tooManyOps");
  const opOf = (op: Decoded<"RequestOp">): TransactionOp => {
    if (op.request_range) return { kind: "list", exact: true, ...queryOf(op.request_range) };
    if (op.request_put) return putOf(context, op.request_put);
    if (op.request_delete_range) return deleteOf(op.request_delete_range);
    if (op.request_txn) return transactionOf(context, op.request_txn, unused);
    throw etcdError("keyNotFound");
  };
  return {
    kind: "transaction",
    compares: compare.map(compareOf),
    onSuccess: success.map(opOf),
    onFailure: failure.map(opOf),
  };
}

function putOf({ backend }: Context, request: RequestOf<"Put">): TransactionOp {
  const { key, value, lease, prev_kv, ignore_value, ignore_lease } = request;
  if (key === "") throw etcdError("emptyKey");
  if (ignore_value && value.length > 0) throw etcdError("valueProvided");
  if (ignore_lease && lease !== 0n) throw etcdError("leaseProvided");
  return {
    kind: "put",
    key,
    value,
    ...formatOf(backend, key, value),
    ...(lease !== 0n && { alias: lease }),
    ...(prev_kv && { previous: true }),
    ...(ignore_value && { keepValue: true }),
    ...(ignore_lease && { keepSession: true }),
  };
}

/** Keeps the key's format if the value fits. Below cluster version 2, this node's copy of the key has to decide. */
function formatOf(
  { store }: Backend,
  key: string,
  value: Uint8Array,
): Pick<OpOf<"put">, "format" | "keepFormat"> {
  if (store.version >= 2) return { format: "bytes", keepFormat: true };
  return { format: keptFormat(store.pairs.record(key)?.format, value) };
}

function deleteOf(request: RequestOf<"DeleteRange">): TransactionOp {
  const keys = rangeOf(request);
  const options = request.prev_kv ? ({ previous: true } as const) : {};
  return request.range_end === ""
    ? { kind: "delete", key: request.key, ...options }
    : { kind: "deleteRange", range: keys, ...options };
}

function compareOf(compare: Decoded<"Compare">): Compare {
  const { result, target } = compare;
  const { from, to } = rangeOf(compare);
  if (result === "UNKNOWN" || target === "UNKNOWN") {
    throw new EtcdError(codes.invalidArgument, "A compare has an unknown target or result.");
  }
  const subject = { key: from, operator: operators[result], ...(compare.range_end !== "" && { to }) };
  if (target === "VALUE") return { kind: "value", ...subject, value: compare.value };
  if (target === "LEASE") return { kind: "alias", ...subject, alias: compare.lease };
  const numbers = { VERSION: compare.version, CREATE: compare.create_revision, MOD: compare.mod_revision };
  return { kind: sortTargets[target], ...subject, number: numbers[target] };
}

async function transact(
  context: Context,
  transaction: Transaction,
  isSerializable: boolean,
): Promise<ResponseOf<"Txn">> {
  const isReadOnly = await context.step(() => validate(transaction));
  const result = await (isReadOnly
    ? context.measured(() => readLocally(context, transaction, isSerializable))
    : context.execute(transaction));
  const { revision, succeeded, results } = expectResult("transacted", result);
  const progress = { revision, seen: results.some(changesKeys) ? revision - 1 : revision };
  return {
    header: context.header(revision),
    succeeded,
    responses: await context.run(responsesOf(results, progress)),
  };
}

/** Throws if the transaction is invalid. Returns true if it is read-only. */
function validate(transaction: Transaction): boolean {
  const ops = allOps(transaction);
  const problem = transactionProblem(transaction);
  const parts = [...ops, ...allCompares(transaction)];
  if (parts.length > maxTransactionParts) throw etcdError("tooManyOps");
  if (problem !== undefined && writesKeyTwice(transaction)) throw etcdError("duplicateKey");
  let bytes = 0;
  for (const part of parts) {
    if ("key" in part) bytes += part.key.length;
    if ("value" in part) bytes += part.value.length;
  }
  if (bytes > maxValueBytes) throw etcdError("tooLarge");
  if (problem !== undefined) {
    throw new EtcdError(codes.invalidArgument, `The request is invalid: ${problem}.`);
  }
  return ops.every(({ kind }) => kind === "list" || kind === "transaction");
}

async function readLocally(
  context: Context,
  transaction: Transaction,
  isSerializable: boolean,
): Promise<CommandResult> {
  const rule = commandSpecs.transaction.access as (command: Transaction) => readonly Requirement[];
  await context.authorize("transaction", rule(transaction));
  if (!isSerializable) await context.backend.catchUp();
  return context.step(() =>
    expectResult("transacted", context.backend.readOnlyTransaction(paged(transaction))),
  );
}

/**
 * Lets each range with a limit return a short page. A transaction that writes must not use this, because it could
 * delete or overwrite the keys that the page leaves out.
 */
function paged(transaction: Transaction): Transaction {
  const opOf = (op: TransactionOp): TransactionOp => {
    if (op.kind === "transaction") return paged(op);
    if (op.kind !== "list" || op.limit === noLimit) return op;
    const { exact: _, ...page } = op;
    return { ...page, limit: Math.min(op.limit, maxListLimit) };
  };
  const { onSuccess, onFailure } = transaction;
  return { ...transaction, onSuccess: onSuccess.map(opOf), onFailure: onFailure.map(opOf) };
}

function changesKeys(result: TransactionOpResult): boolean {
  if (result.kind === "nested") return result.results.some(changesKeys);
  return result.kind === "put" || (result.kind === "deleted" && result.count > 0);
}

/** A response has the old revision if it precedes the transaction's first change, and the new revision otherwise. */
function* responsesOf(
  results: readonly TransactionOpResult[],
  progress: { readonly revision: number; seen: number },
): Steps<Message<"ResponseOp">[]> {
  const responses: Message<"ResponseOp">[] = [];
  for (const result of results) {
    if (result.kind !== "nested" && changesKeys(result)) progress.seen = progress.revision;
    const header = { revision: progress.seen };
    if (result.kind === "listed") {
      responses.push({ response_range: { header, ...(yield* rangeResponse(result)) } });
    }
    if (result.kind === "put") {
      responses.push({ response_put: { header, prev_kv: result.previous && keyValueOf(result.previous) } });
    }
    if (result.kind === "deleted") {
      responses.push({
        response_delete_range: {
          header,
          deleted: result.count,
          prev_kvs: result.previous?.map(keyValueOf) ?? [],
        },
      });
    }
    if (result.kind === "nested") {
      responses.push({
        response_txn: {
          header: {},
          succeeded: result.succeeded,
          responses: yield* responsesOf(result.results, progress),
        },
      });
    }
  }
  return responses;
}
