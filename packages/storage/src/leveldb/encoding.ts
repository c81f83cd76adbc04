/** The integers, strings and checksums in LevelDB's files (util/coding.h and util/crc32c.h in its source). */
import crc32c from "crc-32/crc32c.js";

/** One version of a key. Of all versions, the one with the highest sequence number counts. */
export interface KeyVersion {
  readonly key: Buffer;
  readonly sequence: number;
  /** A view of the bytes that were decoded. Undefined if this version deletes the key. */
  readonly value: Buffer | undefined;
}

/** Returns true for the type of a version with a value, and false for that of a deletion. Throws for any other. */
export function hasValue(type: number): boolean {
  if (type > 1) throw new Error(`an operation has the unknown type ${type}`);
  return type === 1;
}

/** Returns the CRC-32C of `bytes`. If `sum` is that of the bytes before them, returns the checksum of both. */
export function checksumOf(bytes: Uint8Array, sum: number = 0): number {
  return crc32c.buf(bytes, sum);
}

/** Returns a checksum in the form in which LevelDB stores it. */
export function masked(sum: number): number {
  return (((sum >>> 15) | (sum << 17)) + 0xa282ead8) >>> 0;
}

export function hasChecksum(bytes: Uint8Array, stored: number): boolean {
  return masked(checksumOf(bytes)) === stored;
}

/** Reads consecutive fields. It never throws: a field beyond the end reads as zero or as too short. */
export class Cursor {
  offset: number;
  readonly #bytes: Buffer;

  constructor(bytes: Buffer, offset: number = 0) {
    this.#bytes = bytes;
    this.offset = offset;
  }

  get hasMore(): boolean {
    return this.offset < this.#bytes.length;
  }

  varint(): number {
    let value = 0;
    for (let weight = 1; ; weight *= 128) {
      const byte = this.#bytes[this.offset++] ?? 0;
      value += (byte & 127) * weight;
      if (byte < 128 || weight > Number.MAX_SAFE_INTEGER) return value;
    }
  }

  bytes(length: number): Buffer {
    const start = this.offset;
    this.offset += length;
    return this.#bytes.subarray(start, this.offset);
  }

  /** Reads a length and that many bytes. */
  string(): Buffer {
    return this.bytes(this.varint());
  }
}
