/**
 * Encodes and decodes unsigned integers. They are big-endian, so that keys sort in numeric order.
 *
 * Integers up to 2^53 use eight bytes. These functions run for every log entry, so they avoid `bigint` and
 * `DataView`.
 */

import { crc32 } from "node:zlib";

const twoTo32 = 0x1_0000_0000;

export function putUint32(bytes: Uint8Array, offset: number, value: number): void {
  bytes[offset] = value >>> 24;
  bytes[offset + 1] = value >>> 16;
  bytes[offset + 2] = value >>> 8;
  bytes[offset + 3] = value;
}

/** The caller must check that `bytes` has at least `offset + 4` bytes. */
export function getUint32(bytes: Uint8Array, offset: number): number {
  const high = bytes[offset]! * 0x100_0000;
  return high + ((bytes[offset + 1]! << 16) | (bytes[offset + 2]! << 8) | bytes[offset + 3]!);
}

export function putUint53(bytes: Uint8Array, offset: number, value: number): void {
  putUint32(bytes, offset, Math.floor(value / twoTo32));
  putUint32(bytes, offset + 4, value % twoTo32);
}

/** The caller must verify the checksum first, because corrupt bytes may decode to a value above 2^53. */
export function getUint53(bytes: Uint8Array, offset: number): number {
  return getUint32(bytes, offset) * twoTo32 + getUint32(bytes, offset + 4);
}

export function equalBytes(one: Uint8Array, other: Uint8Array): boolean {
  return one.length === other.length && Buffer.compare(one, other) === 0;
}

/** Encodes a checksum, a length and a body that consists of `parts`. The checksum covers the length and the body. */
export function encodeChecked(parts: readonly Uint8Array[]): Uint8Array {
  const bytes = Buffer.concat([new Uint8Array(8), ...parts]);
  putChecksum(bytes);
  return bytes;
}

/** Like `encodeChecked`, for a body that is already in place after the first eight bytes. */
export function putChecksum(bytes: Uint8Array): void {
  putUint32(bytes, 4, bytes.length - 8);
  putUint32(bytes, 0, crc32(bytes.subarray(4)));
}

/** Returns the body that `encodeChecked` wrote, or undefined if the bytes are corrupt. Ignores trailing bytes. */
export function decodeChecked(bytes: Uint8Array): Uint8Array | undefined {
  if (bytes.length < 8) return undefined;
  const end = 8 + getUint32(bytes, 4);
  if (end > bytes.length || crc32(bytes.subarray(4, end)) !== getUint32(bytes, 0)) return undefined;
  return bytes.subarray(8, end);
}
