/**
 * The current key-value pairs: a copy-on-write index from key to address, and the slabs that store the pairs.
 * A clone costs one reference per slab.
 *
 * Each write also moves a few live pairs out of a sparsely used slab. This incremental compaction keeps
 * garbage at about a quarter of the live data, without pauses.
 */
import { type ByteString, type KeyRange, maxPageBytes, type StoredPair } from "@quorate/client/protocol";
import { KeyIndex } from "./keyIndex.ts";
import { compareKeyAt } from "./packedKey.ts";
import {
  contentBytesAt,
  keyBytesAt,
  modRevisionAt,
  packedBytesAt,
  packedKeyAt,
  unpackPair,
} from "./packedPair.ts";
import { PairSlabs } from "./pairSlabs.ts";

/** Compaction starts when garbage exceeds a quarter of the live data by this amount. */
const allowedBytes = 16_384;
/** The bytes that compaction scans per byte written, and the limit per write. */
const scannedPerByte = 4;
const maxScanned = 32_768;

export class PairMap {
  private readonly slabs: PairSlabs;
  private readonly index: KeyIndex;
  /** The next address to scan in the slab that is being compacted. */
  private emptying: number | undefined;

  /** Caches the last lookup, because a write looks up its key several times. */
  private lastKey: ByteString | undefined;
  private lastPlace: number | undefined;

  constructor(slabs: PairSlabs = new PairSlabs(), index: KeyIndex = new KeyIndex(slabs)) {
    this.slabs = slabs;
    this.index = index;
  }

  get size(): number {
    return this.index.size;
  }

  /** Returns an independent, writable copy. */
  clone(): PairMap {
    const slabs = this.slabs.clone();
    return new PairMap(slabs, this.index.clone(slabs));
  }

  has(key: ByteString): boolean {
    return this.find(key) !== undefined;
  }

  get(key: ByteString): StoredPair | undefined {
    const place = this.find(key);
    return place === undefined
      ? undefined
      : unpackPair(this.slabs.slabAt(place), this.slabs.byteAt(place), key);
  }

  /** Returns 0 if the key does not exist. */
  modRevisionOf(key: ByteString): number {
    const place = this.find(key);
    return place === undefined ? 0 : modRevisionAt(this.slabs.slabAt(place), this.slabs.byteAt(place));
  }

  /** Copies the pair. */
  set(key: ByteString, pair: StoredPair): void {
    const before = this.find(key);
    const place = this.slabs.add(pair);
    this.index.put(key, place);
    this.lastPlace = place;
    if (before !== undefined) this.release(before);
    this.tidy(packedBytesAt(this.slabs.slabAt(place), this.slabs.byteAt(place)));
  }

  delete(key: ByteString): boolean {
    const before = this.find(key);
    if (before === undefined) return false;
    this.index.delete(key);
    this.lastPlace = undefined;
    this.tidy(this.release(before));
    return true;
  }

  /** Copies `pairs` into the keyspace. Their keys must be sorted and greater than all existing keys. */
  append(pairs: readonly StoredPair[]): void {
    this.lastKey = undefined;
    this.index.append(pairs.map((pair) => this.slabs.add(pair)));
  }

  /** Yields pairs in ascending order from `first`. The keyspace must not change during iteration. */
  *pairs(first?: ByteString): Generator<StoredPair, void> {
    const cursor = this.index.from(first);
    for (let place = cursor.next(); place !== undefined; place = cursor.next()) yield this.pairAt(place);
  }

  /**
   * Yields all pairs and frees their slabs along the way. This destroys the keyspace, so call it only on a
   * clone.
   */
  *drain(): Generator<StoredPair, void> {
    const cursor = this.index.from();
    for (let place = cursor.next(); place !== undefined; place = cursor.next()) {
      yield this.pairAt(place);
      this.slabs.release(place);
    }
  }

  /** Yields the pairs before `end` in descending order. The keyspace must not change during iteration. */
  *pairsBackwards(end?: ByteString): Generator<StoredPair, void> {
    const cursor = this.index.before(end);
    for (let place = cursor.next(); place !== undefined; place = cursor.next()) yield this.pairAt(place);
  }

  /**
   * Counts up to `limit` keys in [from, to) without allocating strings. If there are more, also returns the
   * next key.
   */
  count(from: ByteString, to: ByteString | undefined, most: number): { count: number; next?: ByteString } {
    const cursor = this.index.from(from);
    let count = 0;
    for (let place = cursor.next(); place !== undefined; place = cursor.next()) {
      const isOver =
        to !== undefined && compareKeyAt(this.slabs.slabAt(place), this.slabs.byteAt(place), to) >= 0;
      if (isOver) break;
      if (count >= most) return { count, next: this.keyAt(place) };
      count += 1;
    }
    return { count };
  }

  /** Returns the size of the first `limit` pairs of a range (the last if `reverse`). Stops after a page of keys. */
  measure(
    { from, to }: KeyRange,
    most: number,
    reverse: boolean,
  ): { count: number; keyBytes: number; valueBytes: number } {
    const cursor = reverse ? this.index.before(to === "" ? undefined : to) : this.index.from(from);
    const size = { count: 0, keyBytes: 0, valueBytes: 0 };
    for (
      let place = cursor.next();
      place !== undefined && size.count < most && size.keyBytes < maxPageBytes;
      place = cursor.next()
    ) {
      const slab = this.slabs.slabAt(place);
      const at = this.slabs.byteAt(place);
      if (reverse ? compareKeyAt(slab, at, from) < 0 : to !== "" && compareKeyAt(slab, at, to) >= 0) break;
      size.count += 1;
      size.keyBytes += keyBytesAt(slab, at);
      size.valueBytes += contentBytesAt(slab, at) - keyBytesAt(slab, at);
    }
    return size;
  }

  /** Slab bytes used by live pairs, and slab bytes including garbage. */
  get memory(): { readonly live: number; readonly held: number } {
    return { live: this.slabs.live, held: this.slabs.end };
  }

  /** Throws if the keyspace is inconsistent. For tests only, because it visits every key. */
  checkValid(): void {
    this.index.checkValid();
    let live = 0;
    const cursor = this.index.from();
    for (let place = cursor.next(); place !== undefined; place = cursor.next()) {
      live += packedBytesAt(this.slabs.slabAt(place), this.slabs.byteAt(place));
    }
    if (live !== this.slabs.live)
      throw new Error(`Live pairs use ${live} bytes, but the slabs count ${this.slabs.live}.`);
  }

  private find(key: ByteString): number | undefined {
    if (key !== this.lastKey) {
      this.lastKey = key;
      this.lastPlace = this.index.find(key);
    }
    return this.lastPlace;
  }

  private keyAt(place: number): ByteString {
    return packedKeyAt(this.slabs.slabAt(place), this.slabs.byteAt(place));
  }

  private pairAt(place: number): StoredPair {
    return unpackPair(this.slabs.slabAt(place), this.slabs.byteAt(place), this.keyAt(place));
  }

  private release(place: number): number {
    const { emptying, slabs } = this;
    const isOfEmptied = emptying !== undefined && slabs.slabAt(place) === slabs.slabAt(emptying);
    const bytes = slabs.release(place);
    if (isOfEmptied && slabs.isGone(place)) this.emptying = undefined;
    return bytes;
  }

  /** Does compaction work in proportion to the `bytes` that were just written or freed. */
  private tidy(bytes: number): void {
    const { slabs } = this;
    if (this.emptying === undefined && slabs.end - slabs.live > slabs.live / 4 + allowedBytes) {
      this.emptying = slabs.emptiest();
    }
    let left = Math.min(maxScanned, scannedPerByte * bytes);
    while (this.emptying !== undefined && left > 0) left -= this.emptyNext(this.emptying);
  }

  /** Moves the pair at `address` if it is live. Returns the number of bytes scanned. */
  private emptyNext(place: number): number {
    const { slabs, index } = this;
    const slab = slabs.slabAt(place);
    const at = slabs.byteAt(place);
    const key = packedKeyAt(slab, at);
    this.emptying = slabs.after(place);
    if (index.find(key) === place) {
      const copy = slabs.copy(place);
      index.put(key, copy);
      if (this.lastPlace === place) this.lastPlace = copy;
      this.release(place);
    }
    return packedBytesAt(slab, at);
  }
}
