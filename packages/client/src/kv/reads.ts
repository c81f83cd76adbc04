/** Implements the reads of `cluster.kv`. */
import { type Clock, errorCode, invalidArgument, showValue } from "@quorate/base";
import {
  type Consistency,
  defaultListLimit,
  type KeyRange,
  maxListLimit,
  type RangeQuery,
  type RequestBody,
  type StoredKeyValue,
} from "@quorate/protocol";
import type { ListOptions, Page, PagesOptions, ReadOptions } from "../api/kv.ts";
import type { Key, KeyValue, RequestOptions } from "../api/types.ts";
import { refusingConversion, refusingPairs } from "../encoding/habits.ts";
import { keyBytes } from "../encoding/keys.ts";
import {
  cursorAfter,
  rangeAfter,
  rangeFrom,
  requireListOptions,
  requireRevision,
  selectionOf,
} from "../encoding/lists.ts";
import { collect, type Items, ListSize, pacedRequests } from "../encoding/paging.ts";
import { decodeValue, keyValueOf } from "../encoding/values.ts";
import { CompactedError } from "../errors.ts";
import { checkOptions } from "../options.ts";
import { type CallResult, type RequestPorts, reading, runCall, unexpectedResponse } from "../rpc/retry.ts";

type ReadPorts = RequestPorts & { readonly clock: Clock };

/** Other clients' writes can push the revision of a long list out of the history. The list then starts again. */
const maxListAttempts = 3;
/** Longer than any number that JavaScript prints. */
const maxNumberBytes = 32;
const listRemedy = "Read it with kv.pages(), or pass a smaller limit.";

export async function get<T>(
  ports: ReadPorts,
  key: Key,
  given?: ReadOptions,
): Promise<KeyValue<T> | undefined> {
  const options = checkOptions("kv.get", given) ?? {};
  const body: RequestBody = {
    kind: "get",
    key: keyBytes(key, "key"),
    consistency: consistencyOf(options),
    ...revisionOption(options),
  };
  const { body: response } = await read(ports, body, options);
  if (response.kind !== "got") throw unexpectedResponse("a read", response, "none");
  return response.pair === undefined
    ? undefined
    : refusingConversion(keyValueOf(response.pair, false) as KeyValue<T>);
}

export async function remainingMs(
  ports: ReadPorts,
  key: Key,
  options: RequestOptions,
): Promise<number | undefined> {
  const request = { kind: "keyTime", key: keyBytes(key, "key") } as const;
  const { body } = await runCall(ports, options, (context) =>
    ports.retrier.call(request, { ...reading, target: "leader" }, context),
  );
  if (body.kind !== "keyTime") throw unexpectedResponse("a read", body, "none");
  if (body.remainingMs < 0) return undefined;
  return body.remainingMs === Number.MAX_SAFE_INTEGER ? Infinity : body.remainingMs;
}

export async function count(ports: ReadPorts, options: ReadOptions, range: KeyRange): Promise<number> {
  const page = { range, limit: 0, reverse: false, keysOnly: true, count: true };
  const body = {
    kind: "list",
    ...page,
    consistency: consistencyOf(options),
    ...revisionOption(options),
  } as const;
  const { body: response } = await read(ports, body, options);
  if (response.kind !== "listed") throw unexpectedResponse("a read", response, "none");
  return response.count ?? 0;
}

export async function* pages<T>(
  ports: ReadPorts,
  options: PagesOptions,
  range: KeyRange,
): AsyncGenerator<Page<T>> {
  const { signal, timeoutMs, limit = defaultListLimit } = options;
  const reader = new RangeReader(ports, options, range, () => ({ signal, timeoutMs }));
  for (let page: Items<StoredKeyValue> | undefined; page?.more !== false; ) {
    page = await reader.read(page?.items.at(-1), limit);
    yield reader.pageOf(page);
  }
}

export async function list<T>(ports: ReadPorts, options: ListOptions, range: KeyRange): Promise<Page<T>> {
  const { limit = Infinity } = options;
  const request = pacedRequests(ports.clock, options);
  for (let attempt = 1; ; attempt += 1) {
    const reader = new RangeReader(ports, options, range, request);
    try {
      return reader.pageOf(await (reader.query.sortBy === undefined ? inKeyOrder : sorted)(reader, limit));
    } catch (error) {
      const mayRepeat = options.revision === undefined && attempt < maxListAttempts;
      if (!mayRepeat || errorCode(error) !== "COMPACTED") throw error;
    }
  }
}

function inKeyOrder(reader: RangeReader, limit: number): Promise<Items<StoredKeyValue>> {
  const size = new ListSize(listRemedy);
  return collect(limit, async (last, wanted) => {
    const page = await reader.read(last, wanted);
    size.add(page.items);
    return page;
  });
}

/**
 * A node sorts only what fits in one response, and sorts values as bytes. The client sorts a longer list, or one with
 * JSON values, which it reads in key order.
 */
async function sorted(reader: RangeReader, limit: number): Promise<Items<StoredKeyValue>> {
  const first = await reader.read(undefined, limit);
  const { sortBy = "value", reverse, keysOnly } = reader.query;
  const mayHaveNumbers = sortBy === "value" && first.items.some(({ format }) => format === "json");
  if (!mayHaveNumbers && (!first.more || first.items.length === limit)) return first;
  const order = (a: StoredKeyValue, b: StoredKeyValue): number =>
    (reverse ? -1 : 1) * (sortBy === "value" ? valueOrder(a, b) : a[sortBy] - b[sortBy]);
  const byKey = { sortBy: undefined, reverse: false, keysOnly: keysOnly && sortBy !== "value" };
  let items: StoredKeyValue[] = [];
  let more = false;
  let size = new ListSize(listRemedy);
  for (let page: Items<StoredKeyValue> | undefined; page?.more !== false; ) {
    page = await reader.read(page?.items.at(-1), maxListLimit, byKey);
    for (const item of page.items) items.push(item);
    const isOver = items.length > limit;
    if (isOver) {
      // The sort is stable, so that equal entries stay in key order.
      items = items.sort(order).slice(0, limit);
      size = new ListSize(listRemedy);
      more = true;
    }
    size.add(isOver ? items : page.items);
  }
  return { items: items.sort(order), more };
}

/** Numbers come first, by size. Other values are in byte order. */
function valueOrder(a: StoredKeyValue, b: StoredKeyValue): number {
  return numberIn(a) - numberIn(b) || Buffer.compare(a.value, b.value);
}

/** Returns `Infinity` for any other value. */
function numberIn(pair: StoredKeyValue): number {
  const value = pair.format === "json" && pair.value.length <= maxNumberBytes ? decodeValue(pair) : undefined;
  return typeof value === "number" ? value : Infinity;
}

/** Reads pages of one range, all from the same cluster and at the same revision. */
class RangeReader {
  readonly query: Omit<RangeQuery, "limit">;
  readonly #ports: ReadPorts;
  readonly #consistency: Consistency;
  readonly #request: () => RequestOptions;
  #revision: number | undefined;
  #clusterId: string | undefined;

  constructor(ports: ReadPorts, options: ListOptions, whole: KeyRange, request: () => RequestOptions) {
    const { cursor, order = "ascending", keysOnly = false } = options;
    requireListOptions(order, keysOnly);
    const selection = selectionOf(options);
    if (selection.sortBy !== undefined && cursor !== undefined) {
      throw invalidArgument(
        "A list with sortBy cannot be continued with a cursor. Pass a higher limit, or none.",
      );
    }
    const resumed = cursor === undefined ? undefined : rangeFrom(whole, cursor, order);
    this.query = { range: resumed?.range ?? whole, reverse: order === "descending", keysOnly, ...selection };
    this.#ports = ports;
    this.#consistency = consistencyOf(options);
    this.#request = request;
    this.#revision = revisionOption(options).revision;
    this.#clusterId = resumed?.clusterId;
  }

  /** Reads up to `limit` pairs that follow `last`. A node can return fewer. */
  async read(
    last: StoredKeyValue | undefined,
    limit: number,
    changes?: object,
  ): Promise<Items<StoredKeyValue>> {
    const query = { ...this.query, ...changes };
    const past = this.#revision === undefined ? {} : { revision: this.#revision };
    const body: RequestBody = {
      kind: "list",
      ...query,
      range: last === undefined ? query.range : rangeAfter(query.range, last.key, query.reverse),
      limit: Math.min(limit, maxListLimit),
      consistency: this.#consistency,
      ...past,
    };
    const reply = await read(this.#ports, body, { ...this.#request(), ...past }, this.#clusterId);
    if (reply.body.kind !== "listed") throw unexpectedResponse("a read", reply.body, "none");
    this.#revision = reply.body.revision;
    this.#clusterId = reply.clusterId;
    return { items: reply.body.pairs, more: reply.body.more };
  }

  /** Call `read` first. */
  pageOf<T>({ items, more }: Items<StoredKeyValue>): Page<T> {
    const { keysOnly, reverse } = this.query;
    // The cursor of a sorted list is refused. Without one, a loop would take the first page for the last.
    const last = more ? items.at(-1) : undefined;
    return {
      entries: refusingPairs(items.map((pair) => keyValueOf(pair, keysOnly) as KeyValue<T>)),
      cursor: last && cursorAfter(last.key, reverse ? "descending" : "ascending", this.#clusterId as string),
      more,
      revision: this.#revision as number,
    };
  }
}

function revisionOption({ revision }: ReadOptions): { readonly revision?: number } {
  return revision === undefined ? {} : { revision: requireRevision("revision", revision) };
}

function read(
  ports: ReadPorts,
  body: RequestBody,
  options: ReadOptions,
  cursorCluster?: string,
): Promise<CallResult> {
  const { revision } = options;
  const clusterId = cursorCluster ?? (revision === undefined ? undefined : ports.retrier.clusterId);
  const policy = clusterId === undefined ? reading : { ...reading, clusterId };
  const pending = runCall(ports, options, (context) => ports.retrier.call(body, policy, context));
  // The current state is never compacted, so the usual read needs no second promise.
  if (revision === undefined) return pending;
  return pending.then((reply) => {
    if (reply.body.kind !== "compacted") return reply;
    throw new CompactedError(`the read needs revision ${revision}`, reply.body.oldestRevision);
  });
}

function consistencyOf({ consistency = "linearizable" }: ReadOptions): Consistency {
  if (consistency === "linearizable" || consistency === "local") return consistency;
  throw invalidArgument(`consistency must be "linearizable" or "local", not ${showValue(consistency)}.`);
}
