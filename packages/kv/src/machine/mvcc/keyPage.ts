/**
 * A page of the keyspace holds the records of adjacent keys, in order. A record is either an object or packed into the
 * page's buffer. A packed record has no object on the heap, not even its key. With millions of objects, a garbage
 * collection would slow the leader down for long enough to cause an election.
 */
import { ByteReader, ByteWriter, partitionPoint } from "@quorate/base/pure";
import type { ByteString } from "@quorate/protocol";
import { hashOfKey } from "./digest.ts";
import { isSmall, ownRecord, type PairRecord, readRecord, writeRecord } from "./pairRecord.ts";

export interface KeyPage {
  /** Only the keyspace with this token may modify the page. */
  readonly owner: object;
  /** Each record, or its offset in `buffer`. */
  readonly items: (PairRecord | number)[];
  /** The hash of each key. Scanning these misses the processor's cache less often than a binary search does. */
  readonly hashes: number[];
  readonly buffer: ByteWriter;
  /** True if a copy of the page may read the buffer. Records are then only appended, and never overwritten. */
  readonly isShared: boolean;
  /** The size of the packed records that `items` refers to. */
  packedBytes: number;
}

/** A packed record starts with its size (2 bytes) and its hash (4 bytes). The rest is the same as in a snapshot. */
const headerBytes = 6;
/** A longer key stays an object, which bounds the size of a buffer. */
const maxPackedKeyBytes = 512;
/** The size of a new buffer, as a multiple of its records. The rest is for later writes. */
const bufferGrowth = 1.25;
const noBuffer = new ByteWriter(0);
const scratch = new ByteWriter(0);

/** Returns a writable copy of the page, or an empty page. */
export function copyPage(owner: object, page?: KeyPage): KeyPage {
  const { items = [], hashes = [], buffer = noBuffer, packedBytes = 0 } = page ?? {};
  return { owner, items: items.slice(), hashes: hashes.slice(), buffer, isShared: true, packedBytes };
}

export function keyAt({ items, buffer }: KeyPage, at: number): ByteString {
  const item = items[at] as PairRecord | number;
  if (typeof item !== "number") return item.key;
  return new ByteReader(buffer.bytes, item + headerBytes).byteString("key", maxPackedKeyBytes);
}

export function recordAt({ items, buffer: { bytes } }: KeyPage, at: number): PairRecord {
  const item = items[at] as PairRecord | number;
  if (typeof item !== "number") return item;
  const source = new ByteReader(bytes, item + headerBytes);
  const hash = uint16At(bytes, item + 2) | (uint16At(bytes, item + 4) << 16);
  return readRecord(source, source.byteString("key", maxPackedKeyBytes), hash);
}

/** Returns a packed record as the bytes that a snapshot has for it, and any other record as an object. */
export function storedAt({ items, buffer: { bytes } }: KeyPage, at: number): PairRecord | Uint8Array {
  const item = items[at] as PairRecord | number;
  return typeof item === "number" ? bytes.subarray(item + headerBytes, item + uint16At(bytes, item)) : item;
}

/** Returns how many keys of the page are below `key`. */
export function rankIn(page: KeyPage, key: ByteString): number {
  return partitionPoint(0, page.items.length, (at) => keyAt(page, at) < key);
}

/** Returns the slot of `key`, or -1. */
export function slotIn(page: KeyPage, key: ByteString): number {
  const likely = page.hashes.indexOf(hashOfKey(key));
  if (likely < 0 || keyAt(page, likely) === key) return likely;
  // A client can choose many keys with the same hash, so do not try each of them.
  const at = rankIn(page, key);
  return at < page.items.length && keyAt(page, at) === key ? at : -1;
}

/** Adds or replaces a record. Returns false if it should be packed, but the buffer is full. */
export function setIn(page: KeyPage, record: PairRecord, packs: boolean): boolean {
  const { items, hashes, buffer } = page;
  let at = slotIn(page, record.key);
  const [old, oldBytes] = at < 0 ? [undefined, 0] : [items[at], packedBytesAt(page, at)];
  if (at < 0) {
    at = rankIn(page, record.key);
    items.splice(at, 0, record);
    hashes.splice(at, 0, hashOfKey(record.key));
  }
  items[at] = record;
  page.packedBytes -= oldBytes;
  if (!packs || !isPackable(record)) return true;
  scratch.length = 0;
  pack(scratch, record);
  // Reuse the old record's place, because V8 starts a full collection after each 64 MiB of new buffers.
  const offset = !page.isShared && scratch.length <= oldBytes ? (old as number) : buffer.length;
  if (offset + scratch.length > buffer.bytes.length) return false;
  buffer.bytes.set(scratch.bytes.subarray(0, scratch.length), offset);
  buffer.length = Math.max(buffer.length, offset + scratch.length);
  items[at] = offset;
  page.packedBytes += scratch.length;
  return true;
}

export function deleteAt(page: KeyPage, at: number): void {
  page.packedBytes -= packedBytesAt(page, at);
  page.items.splice(at, 1);
  page.hashes.splice(at, 1);
}

/** Returns true if the page uses less than half of its buffer. */
export function isWasteful({ packedBytes, buffer }: KeyPage): boolean {
  return 2 * packedBytes < buffer.bytes.length;
}

/** Returns a page with a new buffer and the records of `pages`. `from` and `to` select a part of a single page. */
export function rebuild(
  owner: object,
  packs: boolean,
  pages: readonly KeyPage[],
  from?: number,
  to?: number,
): KeyPage {
  scratch.length = 0;
  const moved = pages.map(({ items, buffer: { bytes } }) =>
    items.slice(from, to).map((item) => {
      const offset = scratch.length;
      if (typeof item === "number") scratch.append(bytes.subarray(item, item + uint16At(bytes, item)));
      else if (packs && isPackable(item)) pack(scratch, item);
      else return item;
      return offset;
    }),
  );
  const hashes = ([] as number[]).concat(...pages.map((page) => page.hashes.slice(from, to)));
  const items = ([] as KeyPage["items"]).concat(...moved);
  return { owner, items, hashes, buffer: bufferOf(scratch), isShared: false, packedBytes: scratch.length };
}

/** Builds pages from records that arrive in key order. */
export class PageBuilder {
  readonly #items: KeyPage["items"] = [];
  readonly #hashes: number[] = [];
  /** Not `scratch`, because other pages may change between two records. */
  readonly #packed = new ByteWriter(0);

  get length(): number {
    return this.#items.length;
  }

  /** The record may be borrowed. */
  add(record: PairRecord, packs: boolean): void {
    this.#items.push(packs && isPackable(record) ? pack(this.#packed, record) : ownRecord(record));
    this.#hashes.push(hashOfKey(record.key));
  }

  /** Returns the page, and starts the next one. */
  take(owner: object): KeyPage {
    const [items, hashes] = [this.#items.splice(0), this.#hashes.splice(0)];
    const buffer = bufferOf(this.#packed);
    this.#packed.length = 0;
    return { owner, items, hashes, buffer, isShared: false, packedBytes: buffer.length };
  }
}

function isPackable(record: PairRecord): boolean {
  return isSmall(record) && record.key.length <= maxPackedKeyBytes;
}

/** Appends the record to `out`, and returns its offset. */
function pack(out: ByteWriter, record: PairRecord): number {
  const offset = out.length;
  // The size is not known yet.
  out.byte(0);
  out.byte(0);
  for (let shift = 0; shift < 32; shift += 8) out.byte(record.hash >> shift);
  out.byteString(record.key);
  writeRecord(out, record);
  const size = out.length - offset;
  out.bytes[offset] = size;
  out.bytes[offset + 1] = size >> 8;
  return offset;
}

/** Returns a copy of `records` with room for later writes. */
function bufferOf({ bytes, length }: ByteWriter): ByteWriter {
  if (length === 0) return noBuffer;
  const buffer = new ByteWriter(Math.floor(bufferGrowth * length));
  buffer.append(bytes.subarray(0, length));
  return buffer;
}

function packedBytesAt({ items, buffer }: KeyPage, at: number): number {
  const item = items[at];
  return typeof item === "number" ? uint16At(buffer.bytes, item) : 0;
}

function uint16At(bytes: Uint8Array, at: number): number {
  return (bytes[at] as number) | ((bytes[at + 1] as number) << 8);
}
