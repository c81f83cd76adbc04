/**
 * The current record of each key. An ordered copy-on-write index maps each key to a slot, which holds the record until
 * the key is deleted. Replacing a record therefore leaves the index unchanged.
 *
 * A search of the index misses the processor's cache about a dozen times, so a hash table remembers the likely slot of
 * each key. Its entries are only hints that are checked against the record, so copies can share the table.
 */
import {
  type ByteString,
  type KeyRange,
  keyAfter,
  maxPageBytes,
  type StoredKeyValue,
} from "@quorate/protocol";
import { createKeyMap, lookUp, type OrderedMap, rankOf } from "../orderedMap.ts";
import { hashOfKey } from "./digest.ts";
import { type PairRecord, pairOf } from "./pairRecord.ts";

const allKeys: KeyRange = { from: "", to: "" };
const remove = { delete: true } as const;
/** Deleting a key by itself costs about as much as passing this many keys in a scan. */
const scannedPerDelete = 16;

const pageLength = 256;
const noSlot = -1;

/** A free slot holds the number of the next free slot. */
type Page = (PairRecord | number)[];

export class Keyspace {
  private index: OrderedMap<ByteString, number> = createKeyMap();
  private pages: Page[] = [];
  /** The numbers of the pages that no copy shares. */
  private readonly ownPages: Set<number> = new Set();
  private firstFree = noSlot;
  /** The length is a power of two. */
  private hints = new Int32Array(8);

  get size(): number {
    return this.index.size;
  }

  /** Returns an independent, writable copy. It shares the nodes and pages, so no record is visited. */
  clone(): Keyspace {
    const copy = new Keyspace();
    copy.index = this.index.clone();
    copy.pages = this.pages.slice();
    copy.firstFree = this.firstFree;
    copy.hints = this.hints;
    this.ownPages.clear();
    return copy;
  }

  has(key: ByteString): boolean {
    return this.record(key) !== undefined;
  }

  record(key: ByteString): PairRecord | undefined {
    const slot = this.slotOf(key);
    return slot === undefined ? undefined : (this.read(slot) as PairRecord);
  }

  /** Unlike `record`, copies a small value. */
  get(key: ByteString): StoredKeyValue | undefined {
    const record = this.record(key);
    return record && pairOf(record);
  }

  set(record: PairRecord): void {
    let slot = this.slotOf(record.key);
    if (slot === undefined) {
      // If no slot is free, the keys occupy exactly the slots below `size`.
      slot = this.firstFree === noSlot ? this.size : this.firstFree;
      if (slot === this.firstFree) this.firstFree = this.read(slot) as number;
      this.index.set(record.key, slot);
      if (4 * this.size > this.hints.length) this.hints = new Int32Array(2 * this.hints.length);
    }
    this.write(slot, record);
  }

  delete(key: ByteString): void {
    const slot = this.slotOf(key);
    if (slot === undefined) return;
    this.index.delete(key);
    this.free(slot);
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
    this.index.editRange(first, last, true, (_, slot) => {
      if (this.read(slot) !== records[next]) return undefined;
      this.free(slot);
      next += 1;
      return remove;
    });
  }

  /** Yields the records of a range in key order. The keyspace must not change during iteration. */
  *records({ from, to }: KeyRange = allKeys, reverse = false): Generator<PairRecord, void> {
    const reused: (ByteString | number)[] = [];
    const entries = reverse
      ? this.index.entriesReversed(to === "" ? undefined : to, reused, true)
      : this.index.entries(from, reused);
    for (const { 0: key, 1: slot } of entries) {
      if (reverse ? key < from : to !== "" && key >= to) return;
      yield this.read(slot) as PairRecord;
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

  private slotOf(key: ByteString): number | undefined {
    const at = hashOfKey(key) & (this.hints.length - 1);
    const hinted = this.read(this.hints[at] as number);
    if (typeof hinted === "object" && hinted.key === key) return this.hints[at];
    const slot = lookUp(this.index, key);
    if (slot !== undefined) this.hints[at] = slot;
    return slot;
  }

  private read(slot: number): PairRecord | number | undefined {
    return this.pages[Math.floor(slot / pageLength)]?.[slot % pageLength];
  }

  private write(slot: number, content: PairRecord | number): void {
    const at = Math.floor(slot / pageLength);
    if (!this.ownPages.has(at)) {
      this.pages[at] = this.pages[at]?.slice() ?? new Array(pageLength);
      this.ownPages.add(at);
    }
    (this.pages[at] as Page)[slot % pageLength] = content;
  }

  private free(slot: number): void {
    this.write(slot, this.firstFree);
    this.firstFree = slot;
  }
}
