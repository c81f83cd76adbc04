/** The current record of each key, in an ordered copy-on-write index. */
import {
  type ByteString,
  type KeyRange,
  keyAfter,
  maxPageBytes,
  type StoredKeyValue,
} from "@quorate/protocol";
import { createKeyMap, lookUp, type OrderedMap, rankOf } from "../orderedMap.ts";
import { type PairRecord, pairOf } from "./pairRecord.ts";

const allKeys: KeyRange = { from: "", to: "" };
const remove = { delete: true } as const;
/** Deleting a key by itself costs about as much as passing this many keys in a scan. */
const scannedPerDelete = 16;

export class Keyspace {
  private readonly index: OrderedMap<ByteString, PairRecord>;

  constructor(index: OrderedMap<ByteString, PairRecord> = createKeyMap()) {
    this.index = index;
  }

  get size(): number {
    return this.index.size;
  }

  /** Returns an independent, writable copy, in constant time. */
  clone(): Keyspace {
    return new Keyspace(this.index.clone());
  }

  has(key: ByteString): boolean {
    return this.record(key) !== undefined;
  }

  record(key: ByteString): PairRecord | undefined {
    return lookUp(this.index, key);
  }

  /** Unlike `record`, copies a small value. */
  get(key: ByteString): StoredKeyValue | undefined {
    const record = this.record(key);
    return record && pairOf(record);
  }

  set(record: PairRecord): void {
    this.index.set(record.key, record);
  }

  delete(key: ByteString): void {
    this.index.delete(key);
  }

  /** Deletes current records, which must be sorted by key. */
  deleteAll(records: readonly PairRecord[]): void {
    const [first, last] = [records[0]?.key, records.at(-1)?.key];
    if (first === undefined || last === undefined) return;
    if (this.count({ from: first, to: keyAfter(last) }) > scannedPerDelete * records.length) {
      for (const { key } of records) this.delete(key);
      return;
    }
    let next = 0;
    this.index.editRange(first, last, true, (_, record) => {
      if (record !== records[next]) return undefined;
      next += 1;
      return remove;
    });
  }

  /** Yields the records of a range in key order. The keyspace must not change during iteration. */
  *records({ from, to }: KeyRange = allKeys, reverse = false): Generator<PairRecord, void> {
    const reused: (ByteString | PairRecord)[] = [];
    const entries = reverse
      ? this.index.entriesReversed(to === "" ? undefined : to, reused, true)
      : this.index.entries(from, reused);
    for (const { 1: record } of entries) {
      if (reverse ? record.key < from : to !== "" && record.key >= to) return;
      yield record;
    }
  }

  /** Returns the number of keys in a range, in logarithmic time. */
  count({ from, to }: KeyRange): number {
    return Math.max(0, (to === "" ? this.size : rankOf(this.index, to)) - rankOf(this.index, from));
  }

  /**
   * Returns the size of the first `limit` pairs of a range (or the last `limit` pairs if `reverse` is true). Stops
   * early when the total size of the keys reaches `maxPageBytes`.
   */
  measure(
    range: KeyRange,
    limit: number,
    reverse: boolean,
  ): { count: number; keyBytes: number; valueBytes: number } {
    const size = { count: 0, keyBytes: 0, valueBytes: 0 };
    for (const { key, value } of this.records(range, reverse)) {
      if (size.count >= limit || size.keyBytes >= maxPageBytes) break;
      size.count += 1;
      size.keyBytes += key.length;
      size.valueBytes += value.length;
    }
    return size;
  }
}
