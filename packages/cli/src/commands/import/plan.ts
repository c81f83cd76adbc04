/**
 * Plans an import by comparing the source (etcd) with the store. This module writes nothing. The plan holds every value
 * to be written, so a later compaction of the source cannot interrupt the copy.
 */
import { deserialize, serialize } from "node:v8";
import type { Cluster, KeyValue } from "@quorate/client";
import {
  type ByteString,
  byteStringOf,
  bytesOf,
  maxKeyBytes,
  maxListBytes,
  maxTransactionOps,
  maxValueBytes,
  pairOverheadBytes,
  prefixRange,
} from "@quorate/protocol";
import { quorateError } from "../../errors.ts";
import type { EtcdSource, SourcePage } from "./source.ts";

export interface ImportContext {
  readonly source: Pick<EtcdSource, "count" | "pages">;
  readonly cluster: Pick<Cluster, "kv" | "raiseRevision" | "setLimits">;
  readonly prefix: ByteString;
  readonly signal: AbortSignal;
  readonly progress: (step: string, detail: string) => void;
}

/** `modRevision` is the key's current revision in the store, or 0 if the store does not have the key. */
type Write = readonly [key: ByteString, value: Uint8Array, modRevision: number];

const maxListedKeys = 10_000;
const maxAttempts = 3;

/** Counts keys, and keeps the first `maxListedKeys` of them for the report. */
export class KeyList {
  count = 0;
  readonly keys: ByteString[] = [];

  add(key: ByteString): void {
    this.count += 1;
    if (this.count <= maxListedKeys) this.keys.push(key.slice(0, maxKeyBytes));
  }
}

export class ImportPlan {
  readonly sourceRevision: number;
  readonly quotaBytes: number;
  /** The peak size of the store during the import, or 0 if no write increases the size. */
  neededBytes = 0;
  missing = 0;
  identical = 0;
  readonly conflicts: KeyList = new KeyList();
  readonly leased: KeyList = new KeyList();
  readonly tooLarge: KeyList = new KeyList();
  /** The keys that match the prefix and exist in the store, but not in the source. */
  readonly extra: KeyList = new KeyList();
  /** The batches are stored in serialized form, because millions of small objects would exceed the heap limit. */
  readonly #batches: Buffer[] = [];
  #batch: Write[] = [];
  #batchBytes = 0;
  #storeBytes: number;
  readonly #overwrite: boolean;

  constructor(sourceRevision: number, storeBytes: number, quotaBytes: number, overwrite: boolean) {
    this.#overwrite = overwrite;
    this.sourceRevision = sourceRevision;
    this.#storeBytes = storeBytes;
    this.quotaBytes = quotaBytes;
  }

  add({ key, value, lease }: SourcePage["kvs"][number], existing: KeyValue | undefined): void {
    if (lease !== 0n) this.leased.add(key);
    else if (key.length > maxKeyBytes || value.length > maxValueBytes) this.tooLarge.add(key);
    // A key that is attached to a session never counts as identical, because it is deleted when the session ends.
    else if (existing?.session === null && Buffer.compare(existing.bytes, value) === 0) {
      this.identical += 1;
      // With --overwrite, write even an identical key, to remove any TTL. A read does not show whether a key has a TTL.
      if (this.#overwrite) this.#addWrite([key, value, existing.modRevision], 0);
    } else if (existing === undefined) {
      this.missing += 1;
      this.#addWrite([key, value, 0], pairOverheadBytes + key.length + value.length);
    } else {
      this.conflicts.add(key);
      this.#addWrite([key, value, existing.modRevision], value.length - existing.bytes.length);
    }
  }

  get writes(): number {
    return this.missing + this.conflicts.count + (this.#overwrite ? this.identical : 0);
  }

  /** Each batch fits in one transaction. If the plan exceeds the quota, the batches omit some of the writes. */
  *batches(): Generator<readonly Write[]> {
    for (const batch of this.#batches) yield deserialize(batch);
    if (this.#batch.length > 0) yield this.#batch;
  }

  #addWrite([key, value, modRevision]: Write, growth: number): void {
    this.#storeBytes += growth;
    if (growth > 0) this.neededBytes = Math.max(this.neededBytes, this.#storeBytes);
    if (this.neededBytes > this.quotaBytes) return;
    // The key is sent twice: in the compare and in the put.
    const bytes = 2 * key.length + value.length;
    const { length } = this.#batch;
    if (length === maxTransactionOps || (length > 0 && this.#batchBytes + bytes > maxValueBytes)) {
      this.#batches.push(serialize(this.#batch));
      [this.#batch, this.#batchBytes] = [[], 0];
    }
    // Copy the value. A reference to the original would keep the whole response from etcd in memory.
    this.#batch.push([key, Buffer.from(value), modRevision]);
    this.#batchBytes += bytes;
  }
}

/** Builds the plan. If the source compacts the revision that is being read, starts again at a later revision. */
export async function planImport(context: ImportContext, overwrite: boolean): Promise<ImportPlan> {
  const { source, cluster, prefix, signal, progress } = context;
  const { quotaBytes } = await cluster.setLimits({}, { signal });
  let storeBytes = 0;
  for await (const [key, { bytes }] of storedKeys({ ...context, prefix: "" })) {
    storeBytes += pairOverheadBytes + key.length + bytes.length;
    progress("Measuring the store", `${storeBytes} bytes`);
  }
  for (let attempt = 1; ; attempt += 1) {
    const { revision, count } = await source.count(prefixRange(prefix));
    try {
      return await compare(context, new ImportPlan(revision, storeBytes, quotaBytes, overwrite), count);
    } catch (error) {
      if (quorateError(error)?.code !== "COMPACTED" || attempt === maxAttempts) throw error;
      progress("Starting again", `etcd has compacted revision ${revision}`);
    }
  }
}

/** Compares the source with the store in one pass. Both list their keys in the same order. */
async function compare(context: ImportContext, plan: ImportPlan, total: number): Promise<ImportPlan> {
  const { source, prefix, progress } = context;
  const stored = storedKeys(context);
  let next = await stored.next();
  let read = 0;
  for await (const { kvs } of source.pages(prefixRange(prefix), plan.sourceRevision)) {
    for (const pair of kvs) {
      let existing: KeyValue | undefined;
      for (; !next.done && next.value[0] <= pair.key; next = await stored.next()) {
        if (next.value[0] === pair.key) existing = next.value[1];
        else plan.extra.add(next.value[0]);
      }
      plan.add(pair, existing);
    }
    read += kvs.length;
    progress(`Reading revision ${plan.sourceRevision}`, `${read} of ${total} keys`);
  }
  for (; !next.done; next = await stored.next()) plan.extra.add(next.value[0]);
  return plan;
}

/**
 * Yields the store's keys. The pages may come from different revisions. That is safe, because the import writes a key
 * only if the key has not changed since it was read.
 */
async function* storedKeys({
  cluster,
  prefix,
  signal,
}: ImportContext): AsyncGenerator<[ByteString, KeyValue]> {
  let cursor: string | undefined;
  do {
    const read = (limit: number) => cluster.kv.list({ prefix: bytesOf(prefix) }, { signal, cursor, limit });
    const page = await read(1_000).catch((error: unknown) => {
      if (quorateError(error)?.code !== "TOO_LARGE") throw error;
      return read(Math.floor(maxListBytes / (maxKeyBytes + maxValueBytes)));
    });
    for (const entry of page.entries) yield [byteStringOf(entry.keyBytes), entry];
    cursor = page.cursor;
  } while (cursor !== undefined);
}
