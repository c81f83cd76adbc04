/**
 * The current record of each key. An ordered copy-on-write index maps each key to a slot, which holds the record until
 * the key is deleted. Replacing a record therefore leaves the index unchanged.
 *
 * A search of the index misses the processor's cache about a dozen times, so a hash table remembers the likely slot of
 * each key. Its entries are only hints that are checked against the slot, so copies can share the table.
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
import { copyPage, overwrite, pack, pageLength, recordAt, type SlotPage } from "./slotPage.ts";

const allKeys: KeyRange = { from: "", to: "" };
const remove = { delete: true } as const;
/** Deleting a key by itself costs about as much as passing this many keys in a scan. */
const scannedPerDelete = 16;

const noSlot = -1;
/**
 * A page is packed after this many writes. A shared page waits longer, because packing it during a snapshot would keep
 * two copies of all its records in memory.
 */
const writesPerPack = { own: 32, shared: 96 };

export class Keyspace {
  private index: OrderedMap<ByteString, number> = createKeyMap();
  private pages: SlotPage[] = [];
  /** The numbers of the pages that no copy shares. */
  private readonly ownPages: Set<number> = new Set();
  private firstFree = noSlot;
  /** The length is a power of two. */
  private hints = new Int32Array(8);
  private readonly maxUnpacked: number;

  /** Pages are packed only while there are more than `maxUnpacked` keys, because objects are faster to use. */
  constructor(maxUnpacked: number = 131_072) {
    this.maxUnpacked = maxUnpacked;
  }

  get size(): number {
    return this.index.size;
  }

  get isLarge(): boolean {
    return this.size > this.maxUnpacked;
  }

  /** Returns an independent, writable copy. It shares the nodes and pages, so no record is visited. */
  clone(): Keyspace {
    const copy = new Keyspace(this.maxUnpacked);
    copy.index = this.index.clone();
    copy.pages = this.pages.slice();
    copy.firstFree = this.firstFree;
    copy.hints = this.hints;
    this.ownPages.clear();
    return copy;
  }

  has(key: ByteString): boolean {
    return this.slotOf(key) !== undefined;
  }

  record(key: ByteString): PairRecord | undefined {
    const slot = this.slotOf(key);
    return slot === undefined ? undefined : this.read(slot);
  }

  /** Unlike `record`, copies a small value. */
  get(key: ByteString): StoredKeyValue | undefined {
    const record = this.record(key);
    return record && pairOf(record);
  }

  set(record: PairRecord): void {
    let slot = this.slotOf(record.key);
    // Keep the string that the index has, instead of a second copy.
    const key = slot === undefined ? record.key : (this.keyAt(slot) as ByteString);
    if (slot === undefined) {
      // If no slot is free, the keys occupy exactly the slots below `size`.
      slot = this.firstFree === noSlot ? this.size : this.firstFree;
      if (slot === this.firstFree) this.firstFree = this.keyAt(slot) as number;
      this.index.set(record.key, slot);
      if (4 * this.size > this.hints.length) this.hints = new Int32Array(2 * this.hints.length);
    }
    this.write(slot, key, record);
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
    this.index.editRange(first, last, true, (key, slot) => {
      if (key !== records[next]?.key) return undefined;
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
      yield this.read(slot);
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
    if (this.keyAt(this.hints[at] as number) === key) return this.hints[at];
    const slot = lookUp(this.index, key);
    if (slot !== undefined) this.hints[at] = slot;
    return slot;
  }

  private keyAt(slot: number): ByteString | number | undefined {
    return this.pages[Math.floor(slot / pageLength)]?.keys[slot % pageLength];
  }

  private read(slot: number): PairRecord {
    return recordAt(this.pages[Math.floor(slot / pageLength)] as SlotPage, slot % pageLength);
  }

  private write(slot: number, key: ByteString | number, record?: PairRecord): void {
    const at = Math.floor(slot / pageLength);
    if (!this.ownPages.has(at)) {
      this.pages[at] = copyPage(this.pages[at]);
      this.ownPages.add(at);
    }
    const page = this.pages[at] as SlotPage;
    page.keys[slot % pageLength] = key;
    const isOverwritten = record !== undefined && overwrite(page, slot % pageLength, record);
    page.records[slot % pageLength] = isOverwritten ? undefined : record;
    if (!isOverwritten) page.writes += 1;
    if (page.writes < (page.isShared ? writesPerPack.shared : writesPerPack.own)) return;
    // A page that was packed before is packed again in a small store too, which frees the bytes of old records.
    if (this.isLarge || page.bytes.length > 0) pack(page);
    else page.writes = 0;
  }

  private free(slot: number): void {
    this.write(slot, this.firstFree);
    this.firstFree = slot;
  }
}
