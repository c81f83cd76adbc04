/** Implements the reads of `cluster.kv`. */
import { type Clock, errorCode, invalidArgument, yieldTurn } from "@quorate/base";
import type {
  Key,
  KeyValue,
  ListOptions,
  Page,
  PagesOptions,
  ReadOptions,
  RequestOptions,
} from "@quorate/client-base";
import {
  cursorAfter,
  type Items,
  keyBytes,
  keyValueOf,
  ListSize,
  noValue,
  pacedRequests,
  rangeAfter,
  rangeFrom,
  refusingConversion,
  refusingPairs,
  selectionOf,
} from "@quorate/client-base/internal";
import {
  byteStringOf,
  type Consistency,
  defaultListLimit,
  type KeyRange,
  maxListLimit,
  type RangeQuery,
  type RequestOf,
  type StoredKeyValue,
} from "@quorate/protocol";
import { checkOptions } from "../options.ts";
import { type CallPolicy, type RequestPorts, query as send } from "../rpc/retry.ts";

type ReadPorts = RequestPorts & { readonly clock: Clock };
type Query = Omit<RangeQuery, "limit">;

/** Other clients' writes can push the revision of a long list out of the history. The list then starts again. */
const maxListAttempts = 3;
const listRemedy = "Read it with kv.pages(), or pass a smaller limit.";

export async function get<T>(
  ports: ReadPorts,
  key: Key,
  given?: ReadOptions,
): Promise<KeyValue<T> | undefined> {
  const options = checkOptions("kv.get", given) ?? {};
  const body: RequestOf<"get"> = {
    kind: "get",
    key: keyBytes(key, "key"),
    consistency: options.consistency ?? "linearizable",
    ...revisionOption(options),
  };
  const { body: response } = await send(ports, body, options, policyOf(ports, body));
  return response.pair === undefined
    ? undefined
    : refusingConversion(keyValueOf(response.pair, false) as KeyValue<T>);
}

export async function remainingMs(
  ports: ReadPorts,
  key: Key,
  options: RequestOptions,
): Promise<number | undefined> {
  const { body } = await send(ports, { kind: "keyTime", key: keyBytes(key, "key") }, options);
  if (body.remainingMs < 0) return undefined;
  return body.remainingMs === Number.MAX_SAFE_INTEGER ? Infinity : body.remainingMs;
}

export async function count(ports: ReadPorts, options: ReadOptions, range: KeyRange): Promise<number> {
  const page = { range, limit: 0, reverse: false, keysOnly: true, count: true };
  const body = {
    kind: "list",
    ...page,
    consistency: options.consistency ?? "linearizable",
    ...revisionOption(options),
  } as const;
  const { body: response } = await send(ports, body, options, policyOf(ports, body));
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
    yield reader.pageOf(entriesOf(page.items, reader.query.keysOnly), page.more);
  }
}

export async function list<T>(ports: ReadPorts, options: ListOptions, range: KeyRange): Promise<Page<T>> {
  const { limit = Infinity } = options;
  const request = pacedRequests(ports.clock, options);
  for (let attempt = 1; ; attempt += 1) {
    const reader = new RangeReader(ports, options, range, request);
    try {
      const { items, more } = await (reader.query.sortBy === undefined ? inKeyOrder : sorted)(reader, limit);
      return reader.pageOf(items, more);
    } catch (error) {
      const mayRepeat = options.revision === undefined && attempt < maxListAttempts;
      if (!mayRepeat || errorCode(error) !== "COMPACTED") throw error;
    }
  }
}

async function inKeyOrder(reader: RangeReader, limit: number): Promise<Items<KeyValue>> {
  const items: KeyValue[] = [];
  const size = new ListSize(listRemedy, sizeOf);
  const more = await reader.readAll(limit, reader.query, (entries) => {
    size.add(entries);
    for (const entry of entries) items.push(entry);
  });
  return { items, more };
}

/**
 * A node sorts only what fits in one response, and sorts values as bytes. The client sorts a longer list, or one with
 * JSON values, which it reads in key order.
 */
async function sorted(reader: RangeReader, limit: number): Promise<Items<KeyValue>> {
  const first = await reader.read(undefined, limit);
  const { sortBy = "value", reverse, keysOnly, ...rest } = reader.query;
  const mayHaveNumbers = sortBy === "value" && first.items.some(({ format }) => format === "json");
  if (!mayHaveNumbers && (!first.more || first.items.length === limit)) {
    return { items: entriesOf(first.items, keysOnly), more: first.more };
  }
  // The sort is stable, so that equal entries stay in key order.
  const order = (a: KeyValue, b: KeyValue): number =>
    (reverse ? -1 : 1) * (sortBy === "value" ? valueOrder(a, b) : a[sortBy] - b[sortBy]);
  let items: KeyValue[] = [];
  let more = false;
  let size = new ListSize(listRemedy, sizeOf);
  await reader.readAll(
    Infinity,
    { ...rest, reverse: false, keysOnly: keysOnly && sortBy !== "value" },
    (entries) => {
      for (const entry of entries) items.push(entry);
      if (items.length <= limit) return size.add(entries);
      items = items.sort(order).slice(0, limit);
      more = true;
      size = new ListSize(listRemedy, sizeOf);
      size.add(items);
    },
  );
  items.sort(order);
  if (!keysOnly) return { items, more };
  return { items: refusingPairs(items.map((entry) => ({ ...entry, ...noValue }))), more };
}

/** Numbers come first, by size. Other values are in byte order. */
function valueOrder(a: KeyValue, b: KeyValue): number {
  const numberIn = ({ value }: KeyValue): number => (typeof value === "number" ? value : Infinity);
  return numberIn(a) - numberIn(b) || Buffer.compare(a.bytes, b.bytes);
}

function sizeOf({ keyBytes, bytes }: KeyValue): number {
  return keyBytes.length + bytes.length;
}

function entriesOf(pairs: readonly StoredKeyValue[], keysOnly: boolean): KeyValue[] {
  return refusingPairs(pairs.map((pair) => keyValueOf(pair, keysOnly)));
}

/** Reads pages of one range, all from the same cluster and at the same revision. */
class RangeReader {
  readonly query: Query;
  readonly #ports: ReadPorts;
  readonly #consistency: Consistency;
  readonly #request: () => RequestOptions;
  #revision: number | undefined;
  #clusterId: string | undefined;

  constructor(ports: ReadPorts, options: ListOptions, whole: KeyRange, request: () => RequestOptions) {
    const { cursor, order = "ascending", keysOnly = false } = options;
    const selection = selectionOf(options);
    if (selection.sortBy !== undefined && cursor !== undefined) {
      throw invalidArgument(
        "A list with sortBy cannot be continued with a cursor. Pass a higher limit, or none.",
      );
    }
    const resumed = cursor === undefined ? undefined : rangeFrom(whole, cursor, order);
    this.query = { range: resumed?.range ?? whole, reverse: order === "descending", keysOnly, ...selection };
    this.#ports = ports;
    this.#consistency = options.consistency ?? "linearizable";
    this.#request = request;
    this.#revision = options.revision;
    this.#clusterId = resumed?.clusterId;
  }

  /** Reads up to `limit` pairs that follow `last`. A node can return fewer. */
  async read(
    last: StoredKeyValue | undefined,
    limit: number,
    query: Query = this.query,
  ): Promise<Items<StoredKeyValue>> {
    const past = this.#revision === undefined ? {} : { revision: this.#revision };
    const body: RequestOf<"list"> = {
      kind: "list",
      ...query,
      range: last === undefined ? query.range : rangeAfter(query.range, last.key, query.reverse),
      limit: Math.min(limit, maxListLimit),
      consistency: this.#consistency,
      ...past,
    };
    const reply = await send(
      this.#ports,
      body,
      this.#request(),
      policyOf(this.#ports, body, this.#clusterId),
    );
    this.#revision = reply.body.revision;
    this.#clusterId = reply.clusterId;
    return { items: reply.body.pairs, more: reply.body.more };
  }

  /** Passes the first `limit` entries to `take`, page by page. Returns whether more follow. */
  async readAll(limit: number, query: Query, take: (entries: KeyValue[]) => void): Promise<boolean> {
    let page = await this.read(undefined, limit, query);
    for (let left = limit - page.items.length; page.more && left > 0; left -= page.items.length) {
      const { items } = page;
      // Decode this page once the next request is sent, while the node reads.
      [page] = await Promise.all([
        this.read(items.at(-1), left, query),
        yieldTurn(this.#ports.clock).then(() => take(entriesOf(items, query.keysOnly))),
      ]);
    }
    take(entriesOf(page.items, query.keysOnly));
    return page.more;
  }

  /** Call `read` first. */
  pageOf<T>(entries: readonly KeyValue[], more: boolean): Page<T> {
    // The cursor of a sorted list is refused. Without one, a loop would take the first page for the last.
    const last = more ? entries.at(-1) : undefined;
    const order = this.query.reverse ? "descending" : "ascending";
    return {
      entries: entries as readonly KeyValue<T>[],
      cursor: last && cursorAfter(byteStringOf(last.keyBytes), order, this.#clusterId as string),
      more,
      revision: this.#revision as number,
    };
  }
}

function revisionOption({ revision }: ReadOptions): { readonly revision?: number } {
  return revision === undefined ? {} : { revision };
}

/** A revision or a cursor is valid only in the cluster that issued it. */
function policyOf(
  ports: ReadPorts,
  { revision }: RequestOf<"get" | "list">,
  cursorCluster?: string,
): CallPolicy | undefined {
  const clusterId = cursorCluster ?? (revision === undefined ? undefined : ports.retrier.clusterId);
  return clusterId === undefined ? undefined : { clusterId };
}
