/**
 * The current key-value pairs: a copy-on-write index from key to address, and the slabs (large buffers) that store the
 * pairs. A clone shares the slabs instead of copying their data.
 *
 * Each write also moves a few live pairs out of a sparsely used slab. This incremental compaction limits garbage to
 * about a quarter of the size of the live data, and causes no pauses.
 */
import { type ByteString, type KeyRange, maxPageBytes, type StoredKeyValue } from "@quorate/protocol";
import { KeyIndex } from "./keyIndex.ts";
import {
  compareKeyAt,
  contentBytesAt,
  keyBytesAt,
  modRevisionAt,
  packedBytesAt,
  packedKeyAt,
  unpackPair,
} from "./packedPair.ts";
import { SlabAllocator } from "./slabs.ts";

/** Compaction starts when the garbage size exceeds `slabs.live / 4 + allowedBytes`. */
const allowedBytes = 16_384;
/** The number of bytes that compaction scans for each byte written. */
const scannedPerByte = 4;
/** The maximum number of bytes that compaction scans in one write. */
const maxScanned = 32_768;

export class Keyspace {
  private readonly slabs: SlabAllocator;
  private readonly index: KeyIndex;
  /** The next address to scan in the slab that is being compacted. */
  private compacting: number | undefined;

  /** Caches the last lookup, because a write looks up its key several times. */
  private lastKey: ByteString | undefined;
  private lastAddress: number | undefined;

  constructor(slabs: SlabAllocator = new SlabAllocator(), index: KeyIndex = new KeyIndex(slabs)) {
    this.slabs = slabs;
    this.index = index;
  }

  get size(): number {
    return this.index.size;
  }

  /** Returns an independent, writable copy. */
  clone(): Keyspace {
    const slabs = this.slabs.clone();
    return new Keyspace(slabs, this.index.clone(slabs));
  }

  has(key: ByteString): boolean {
    return this.find(key) !== undefined;
  }

  get(key: ByteString): StoredKeyValue | undefined {
    const address = this.find(key);
    return address === undefined
      ? undefined
      : unpackPair(this.slabs.slabAt(address), this.slabs.byteAt(address), key);
  }

  /** Returns 0 if the key does not exist. */
  modRevisionOf(key: ByteString): number {
    const address = this.find(key);
    return address === undefined ? 0 : modRevisionAt(this.slabs.slabAt(address), this.slabs.byteAt(address));
  }

  /** Copies the pair. */
  set(key: ByteString, pair: StoredKeyValue): void {
    const before = this.find(key);
    const address = this.slabs.add(pair);
    this.index.put(key, address);
    this.lastAddress = address;
    if (before !== undefined) this.release(before);
    this.compact(packedBytesAt(this.slabs.slabAt(address), this.slabs.byteAt(address)));
  }

  delete(key: ByteString): boolean {
    const before = this.find(key);
    if (before === undefined) return false;
    this.index.delete(key);
    this.lastAddress = undefined;
    this.compact(this.release(before));
    return true;
  }

  /** Copies `pairs` into the keyspace. Their keys must be sorted and greater than all existing keys. */
  append(pairs: readonly StoredKeyValue[]): void {
    this.lastKey = undefined;
    this.index.append(pairs.map((pair) => this.slabs.add(pair)));
  }

  /** Yields pairs in ascending order from `first`. The keyspace must not change during iteration. */
  *pairs(first?: ByteString): Generator<StoredKeyValue, void> {
    const cursor = this.index.from(first);
    for (let address = cursor.next(); address !== undefined; address = cursor.next())
      yield this.pairAt(address);
  }

  /**
   * Yields all pairs, and frees each slab once all of its pairs have been yielded. This destroys the keyspace, so call
   * it only on a clone.
   */
  *drain(): Generator<StoredKeyValue, void> {
    const cursor = this.index.from();
    for (let address = cursor.next(); address !== undefined; address = cursor.next()) {
      yield this.pairAt(address);
      this.slabs.release(address);
    }
  }

  /** Yields the pairs before `end` in descending order. The keyspace must not change during iteration. */
  *pairsBackwards(end?: ByteString): Generator<StoredKeyValue, void> {
    const cursor = this.index.before(end);
    for (let address = cursor.next(); address !== undefined; address = cursor.next())
      yield this.pairAt(address);
  }

  /** Returns the number of keys in a range, in logarithmic time. */
  count({ from, to }: KeyRange): number {
    return Math.max(0, (to === "" ? this.size : this.index.rank(to)) - this.index.rank(from));
  }

  /**
   * Returns the size of the first `limit` pairs of a range (or the last `limit` pairs if `reverse` is true). Stops
   * early when the total size of the keys reaches `maxPageBytes`.
   */
  measure(
    { from, to }: KeyRange,
    limit: number,
    reverse: boolean,
  ): { count: number; keyBytes: number; valueBytes: number } {
    const cursor = reverse ? this.index.before(to === "" ? undefined : to) : this.index.from(from);
    const size = { count: 0, keyBytes: 0, valueBytes: 0 };
    for (
      let address = cursor.next();
      address !== undefined && size.count < limit && size.keyBytes < maxPageBytes;
      address = cursor.next()
    ) {
      const slab = this.slabs.slabAt(address);
      const at = this.slabs.byteAt(address);
      if (reverse ? compareKeyAt(slab, at, from) < 0 : to !== "" && compareKeyAt(slab, at, to) >= 0) break;
      size.count += 1;
      size.keyBytes += keyBytesAt(slab, at);
      size.valueBytes += contentBytesAt(slab, at) - keyBytesAt(slab, at);
    }
    return size;
  }

  /** `live` is the number of slab bytes that live pairs use. `held` also includes garbage. */
  get memory(): { readonly live: number; readonly held: number } {
    return { live: this.slabs.live, held: this.slabs.end };
  }

  private find(key: ByteString): number | undefined {
    if (key !== this.lastKey) {
      this.lastKey = key;
      this.lastAddress = this.index.find(key);
    }
    return this.lastAddress;
  }

  private keyAt(address: number): ByteString {
    return packedKeyAt(this.slabs.slabAt(address), this.slabs.byteAt(address));
  }

  private pairAt(address: number): StoredKeyValue {
    return unpackPair(this.slabs.slabAt(address), this.slabs.byteAt(address), this.keyAt(address));
  }

  private release(address: number): number {
    const { compacting, slabs } = this;
    const isInCompactedSlab = compacting !== undefined && slabs.slabAt(address) === slabs.slabAt(compacting);
    const bytes = slabs.release(address);
    if (isInCompactedSlab && slabs.isGone(address)) this.compacting = undefined;
    return bytes;
  }

  /** Does compaction work in proportion to the `bytes` that were just written or freed. */
  private compact(bytes: number): void {
    const { slabs } = this;
    if (this.compacting === undefined && slabs.end - slabs.live > slabs.live / 4 + allowedBytes) {
      this.compacting = slabs.emptiest();
    }
    let left = Math.min(maxScanned, scannedPerByte * bytes);
    while (this.compacting !== undefined && left > 0) left -= this.compactNext(this.compacting);
  }

  /** Moves the pair at `address` if it is live. Returns the number of bytes scanned. */
  private compactNext(address: number): number {
    const { slabs, index } = this;
    const slab = slabs.slabAt(address);
    const at = slabs.byteAt(address);
    const key = packedKeyAt(slab, at);
    this.compacting = slabs.after(address);
    if (index.find(key) === address) {
      const copy = slabs.copy(address);
      index.put(key, copy);
      if (this.lastAddress === address) this.lastAddress = copy;
      this.release(address);
    }
    return packedBytesAt(slab, at);
  }
}
