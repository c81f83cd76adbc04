/**
 * Encodes and decodes a subset of MessagePack: null, booleans, numbers, strings, bytes and arrays. These are called
 * positional values, because fields are identified by their position in an array instead of by name.
 *
 * Regardless of its options, msgpackr also decodes maps, record definitions, references and extension types,
 * which a hostile frame may contain. To reject those types, this module first scans the bytes without building any
 * values. As a result, msgpackr receives only complete positional values that are within the size and depth limits.
 */

import { Packr, Unpackr } from "msgpackr/index-no-eval";
import { frameTargetBytes, maxFrameBytes, maxFrameDepth, maxFrameValues } from "../limits.ts";
import { copyWithHeadroom } from "./checksum.ts";

export type Positional = null | boolean | number | string | Uint8Array | readonly Positional[];

// 64-bit integers from other encoders become numbers. Field validation rejects unsafe integers.
const options = { useRecords: false, mapsAsObjects: true, int64AsType: "number" } as const;
const packr = new Packr(options);
const unpackr = new Unpackr(options);

/**
 * The reusable buffer into which `pack` encodes values. Without this buffer, msgpackr would keep allocating buffers
 * that are four times the size of the largest frame so far.
 */
const scratch = Buffer.allocUnsafeSlow(2 * frameTargetBytes);
/**
 * All msgpackr encoders in a process share one buffer. To keep the application's encoders from writing to `scratch`,
 * `pack` installs this placeholder as the shared buffer before it returns. The placeholder is so small that msgpackr
 * allocates a new buffer before it writes.
 */
const placeholder = Buffer.alloc(1_024);

/**
 * Encodes a positional value. The result is never overwritten, so a socket may keep a reference to it indefinitely.
 * (For a bug caused by buffer reuse, see Apache Ratis issue RATIS-2114.)
 */
export function pack(value: unknown): Uint8Array {
  packr.useBuffer(scratch);
  try {
    return copyWithHeadroom(packr.pack(value));
  } finally {
    packr.useBuffer(placeholder);
  }
}

/**
 * Decodes a value, or returns undefined if it is malformed. Byte strings in the result are views of `bytes`, not
 * copies. Never throws.
 */
export function unpack(bytes: Uint8Array): Positional | undefined {
  if (!isPositional(bytes)) return undefined;
  try {
    return unpackr.unpack(bytes) as Positional;
  } catch {
    // No known input passes the scan and then fails to decode. If such input exists, treat it as a malformed frame.
    return undefined;
  }
}

/** Returns true if the bytes are exactly one positional value within the size and depth limits. */
export function isPositional(bytes: Uint8Array): boolean {
  if (bytes.length === 0 || bytes.length > maxFrameBytes) return false;
  return endOfValue(bytes, 0, maxFrameValues) === bytes.length;
}

/** `unpackBatches` ends a batch when the batch reaches this many bytes. */
const batchBytes = 16_384;

/**
 * Decodes an array a few items at a time. If the bytes are malformed or an item exceeds `maxItem`, the generator yields
 * undefined and ends. Byte strings in the result are views of `bytes`, not copies.
 */
export function* unpackBatches(
  bytes: Uint8Array,
  maxItem: { readonly values: number; readonly bytes: number },
): Generator<readonly Positional[] | undefined, void> {
  const token = bytes[0] ?? 0;
  let left = arrayLength(bytes, token, 1);
  let at = 1 + arrayHeaderBytes(token);
  while (left > 0) {
    const from = at;
    for (; left > 0 && at - from < batchBytes; left -= 1) {
      const end = endOfValue(bytes, at, maxItem.values);
      if (end < 0 || end - at > maxItem.bytes) return yield undefined;
      at = end;
    }
    yield unpackr.unpackMultiple(bytes.subarray(from, at)) as Positional[];
  }
  if (left < 0 || at !== bytes.length) yield undefined;
}

/** Returns where the value at `from` ends, or -1 if it is not a positional value or exceeds a limit. */
function endOfValue(bytes: Uint8Array, from: number, maxValues: number): number {
  const end = bytes.length;
  const pending: number[] = [1]; // The remaining items of each open array.
  let at = from;
  let values = 0;
  while (pending.length > 0) {
    const depth = pending.length - 1;
    const left = pending[depth] as number;
    if (left === 0) {
      pending.pop();
      continue;
    }
    pending[depth] = left - 1;
    values += 1;
    const token = bytes[at];
    if (token === undefined || values > maxValues) return -1;
    at += 1;
    const items = arrayLength(bytes, token, at);
    if (items >= 0) {
      at += arrayHeaderBytes(token);
      // Reject an array whose declared length exceeds the number of remaining bytes. The decoder would allocate the
      // whole array before reading its items.
      if (items > end - at || depth + 1 > maxFrameDepth) return -1;
      pending.push(items);
      continue;
    }
    const next = skipScalar(bytes, token, at);
    if (next < 0 || next > end) return -1;
    at = next;
  }
  return at;
}

/**
 * Returns the item count, or -1 if `token` does not start an array. If the header is truncated, the returned count
 * exceeds the maximum frame size, so callers reject the array.
 */
function arrayLength(bytes: Uint8Array, token: number, at: number): number {
  if (token >= 0x90 && token <= 0x9f) return token & 0x0f;
  if (token === 0xdc) return unsigned(bytes, at, 2);
  if (token === 0xdd) return unsigned(bytes, at, 4);
  return -1;
}

function arrayHeaderBytes(token: number): number {
  if (token === 0xdc) return 2;
  return token === 0xdd ? 4 : 0;
}

/** Returns the end of the scalar that starts with `token`, or -1 if its type is not allowed. */
function skipScalar(bytes: Uint8Array, token: number, at: number): number {
  if (token <= 0x7f || token >= 0xe0) return at; // small integers
  if (token >= 0xa0 && token <= 0xbf) return at + (token & 0x1f); // short strings
  switch (token) {
    case 0xc0: // nil
    case 0xc2: // false
    case 0xc3: // true
      return at;
    case 0xc4: // bytes
    case 0xd9: // string
      return at + 1 + unsigned(bytes, at, 1);
    case 0xc5:
    case 0xda:
      return at + 2 + unsigned(bytes, at, 2);
    case 0xc6:
    case 0xdb:
      return at + 4 + unsigned(bytes, at, 4);
    case 0xcc: // unsigned and signed integers
    case 0xd0:
      return at + 1;
    case 0xcd:
    case 0xd1:
      return at + 2;
    case 0xce:
    case 0xd2:
    case 0xca: // float 32
      return at + 4;
    case 0xcf:
    case 0xd3:
    case 0xcb: // float 64
      return at + 8;
    default:
      return -1; // maps, extensions and the reserved token
  }
}

/** Reads a big-endian unsigned integer. If it is truncated, returns a value above the maximum frame size. */
function unsigned(bytes: Uint8Array, at: number, width: number): number {
  if (at + width > bytes.length) return maxFrameBytes + 1;
  let value = 0;
  for (let i = at; i < at + width; i += 1) value = value * 256 + (bytes[i] as number);
  return value;
}
