/** The current record of each key, in a sorted array of copy-on-write pages. No result depends on their bounds. */

import { type ByteString, type KeyRange, maxPageBytes, type StoredKeyValue } from "@quorate/protocol";
import { lowerBound } from "../orderedMap.ts";
import {
  copyPage,
  deleteAt,
  isWasteful,
  type KeyPage,
  keyAt,
  PageBuilder,
  rankIn,
  rebuild,
  recordAt,
  setIn,
  slotIn,
  storedAt,
} from "./keyPage.ts";
import { type PairRecord, pairOf } from "./pairRecord.ts";
import { defaultThresholds } from "./thresholds.ts";

const allKeys: KeyRange = { from: "", to: "" };
/**
 * How many records may be copied to make room in buffers: a burst, and then some for each write. Without this limit,
 * one entry would pack a page for each of its writes when the store becomes large.
 */
const packingLimit = { burst: 2_048, perWrite: 16 };

export class Keyspace {
  size = 0;
  #owner: object = {};
  #pages: KeyPage[] = [copyPage(this.#owner)];
  /** The highest key that belongs in each page, except for the last page. */
  #bounds: ByteString[] = [];
  /** The number of keys in each page. A count adds these up, and visits only the two pages at its ends. */
  #lengths: number[] = [0];
  #packingCredit = packingLimit.burst;
  readonly #maxUnpacked: number;
  readonly #maxPageKeys: number;

  /** See `StoreThresholds`. */
  constructor(
    maxUnpacked: number = defaultThresholds.maxUnpackedKeys,
    maxPageKeys: number = defaultThresholds.maxPageKeys,
  ) {
    this.#maxUnpacked = maxUnpacked;
    this.#maxPageKeys = maxPageKeys;
  }

  get isLarge(): boolean {
    return this.size > this.#maxUnpacked;
  }

  /** Returns an independent, writable copy. It shares the pages, so no record is visited. */
  clone(): Keyspace {
    const copy = new Keyspace(this.#maxUnpacked, this.#maxPageKeys);
    copy.size = this.size;
    copy.#pages = this.#pages.slice();
    copy.#bounds = this.#bounds.slice();
    copy.#lengths = this.#lengths.slice();
    this.#owner = {};
    return copy;
  }

  has(key: ByteString): boolean {
    return slotIn(this.#page(lowerBound(this.#bounds, key)), key) >= 0;
  }

  record(key: ByteString): PairRecord | undefined {
    const page = this.#page(lowerBound(this.#bounds, key));
    const at = slotIn(page, key);
    return at < 0 ? undefined : recordAt(page, at);
  }

  /** Unlike `record`, copies a small value. */
  get(key: ByteString): StoredKeyValue | undefined {
    const record = this.record(key);
    return record && pairOf(record);
  }

  set(record: PairRecord): void {
    const number = lowerBound(this.#bounds, record.key);
    const page = this.#writablePage(number);
    const hasRoom = setIn(page, record, this.isLarge);
    const length = this.#recount(number);
    this.#packingCredit = Math.min(packingLimit.burst, this.#packingCredit + packingLimit.perWrite);
    if (length > this.#maxPageKeys) {
      const half = length >> 1;
      this.#bounds.splice(number, 0, keyAt(page, half - 1));
      this.#replace(number, 1, this.#rebuilt([page], 0, half), this.#rebuilt([page], half));
    } else if ((!hasRoom && this.#packingCredit > 0) || isWasteful(page)) {
      this.#pages[number] = this.#rebuilt([page]);
      if (!hasRoom) this.#packingCredit = Math.max(this.#packingCredit - length, -this.#maxPageKeys);
    }
  }

  /**
   * Fills an empty keyspace from records in ascending key order, without searching or splitting a page. The records may
   * be borrowed. Use the keyspace only after `end`.
   */
  load(): { add(record: PairRecord): void; end(): void } {
    const builder = new PageBuilder();
    const endPage = (): void => this.#replace(this.#bounds.length, 1, builder.take(this.#owner));
    let lastKey = "";
    return {
      add: (record) => {
        // A page is left half full, as after a split.
        if (2 * builder.length >= this.#maxPageKeys) {
          endPage();
          this.#bounds.push(lastKey);
        }
        this.size += 1;
        builder.add(record, this.isLarge);
        lastKey = record.key;
      },
      end: endPage,
    };
  }

  delete(key: ByteString): void {
    const number = lowerBound(this.#bounds, key);
    const at = slotIn(this.#page(number), key);
    if (at < 0) return;
    const page = this.#writablePage(number);
    deleteAt(page, at);
    this.#recount(number);
    const first = this.#mergesWithNext(number - 1) ? number - 1 : number;
    if (this.#mergesWithNext(first)) {
      this.#bounds.splice(first, 1);
      this.#replace(first, 2, this.#rebuilt(this.#pages.slice(first, first + 2)));
    } else if (isWasteful(page)) this.#pages[number] = this.#rebuilt([page]);
  }

  /** Yields the records of a range in key order. The keyspace must not change during iteration. */
  *records(range: KeyRange = allKeys, reverse = false): Generator<PairRecord, void> {
    const { first, from, last, to } = this.#locate(range);
    for (let step = first; step <= last; step += 1) {
      const number = reverse ? first + last - step : step;
      const page = this.#page(number);
      const low = number === first ? from : 0;
      const high = number === last ? to : page.items.length;
      for (let at = low; at < high; at += 1) yield recordAt(page, reverse ? low + high - 1 - at : at);
    }
  }

  /** Like `records()`, but yields a packed record as the bytes that a snapshot has for it. */
  *stored(): Generator<PairRecord | Uint8Array, void> {
    for (const page of this.#pages) {
      for (let at = 0; at < page.items.length; at += 1) yield storedAt(page, at);
    }
  }

  count(range: KeyRange): number {
    const { first, from, last, to } = this.#locate(range);
    let count = to - from;
    for (let number = first; number < last; number += 1) count += this.#lengths[number] as number;
    return last < first ? 0 : Math.max(0, count);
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

  /** The range starts at slot `from` of page `first`, and ends before slot `to` of page `last`. */
  #locate(range: KeyRange): { first: number; from: number; last: number; to: number } {
    const first = lowerBound(this.#bounds, range.from);
    const last = range.to === "" ? this.#bounds.length : lowerBound(this.#bounds, range.to);
    const to = range.to === "" ? this.#page(last).items.length : rankIn(this.#page(last), range.to);
    return { first, from: rankIn(this.#page(first), range.from), last, to };
  }

  #page(number: number): KeyPage {
    return this.#pages[number] as KeyPage;
  }

  #writablePage(number: number): KeyPage {
    if (this.#page(number).owner !== this.#owner) {
      this.#pages[number] = copyPage(this.#owner, this.#page(number));
    }
    return this.#page(number);
  }

  /** Updates the counts after a page has changed, and returns the page's length. */
  #recount(number: number): number {
    const { length } = this.#page(number).items;
    this.size += length - (this.#lengths[number] as number);
    this.#lengths[number] = length;
    return length;
  }

  #mergesWithNext(number: number): boolean {
    if (number < 0 || number >= this.#bounds.length) return false;
    return (this.#lengths[number] as number) + (this.#lengths[number + 1] as number) <= this.#maxPageKeys / 2;
  }

  #rebuilt(pages: readonly KeyPage[], from?: number, to?: number): KeyPage {
    return rebuild(this.#owner, this.isLarge, pages, from, to);
  }

  #replace(number: number, count: number, ...pages: KeyPage[]): void {
    this.#pages.splice(number, count, ...pages);
    this.#lengths.splice(number, count, ...pages.map(({ items }) => items.length));
  }
}
