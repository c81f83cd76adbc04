/**
 * The binary layout of a key-value pair in a slab, which is a buffer that holds many pairs. Storing a million pairs as
 * objects instead would more than double the memory use and cause garbage collection pauses of hundreds of
 * milliseconds.
 *
 *   createRevision, modRevision, version   8 bytes each, doubles
 *   value length, format, extra fields     24, 4 and 4 bits
 *   key length                             4 bytes
 *   session                                8 bytes, only if the key is attached to a session
 *   alias                                  8 bytes, only if the session has an alias
 *   key, value                             padded together to a multiple of 8
 */
import { type ByteString, byteStringOf, type Format, type StoredKeyValue } from "@quorate/protocol";

/** Two views of one buffer of packed pairs. */
export interface Slab {
  readonly bytes: Uint8Array;
  readonly view: DataView;
}

/** A packed pair stores its format as an index into this list. */
const formats: readonly Format[] = ["bytes", "text", "json"];

const headerBytes = 32;
const extraBytes = 8;
const formatUnit = 0x100_0000;
const extraUnit = 0x1000_0000;

export function createSlab(length: number): Slab {
  const bytes = new Uint8Array(length);
  return { bytes, view: new DataView(bytes.buffer) };
}

function extrasOf({ session, alias }: StoredKeyValue): number {
  return session === undefined ? 0 : alias === undefined ? 1 : 2;
}

/** Returns the packed size of a pair, which is a multiple of 8. */
export function packedBytes(key: ByteString, pair: StoredKeyValue | undefined): number {
  const length =
    headerBytes + key.length + (pair === undefined ? 0 : extraBytes * extrasOf(pair) + pair.value.length);
  return Math.ceil(length / 8) * 8;
}

/** `at` must be a multiple of 8, and the pair must fit. */
export function packPair({ bytes, view }: Slab, at: number, pair: StoredKeyValue): void {
  const { key, value, format, createRevision, modRevision, version, session } = pair;
  view.setFloat64(at, createRevision);
  view.setFloat64(at + 8, modRevision);
  view.setFloat64(at + 16, version);
  view.setUint32(at + 24, value.length + formats.indexOf(format) * formatUnit + extrasOf(pair) * extraUnit);
  view.setUint32(at + 28, key.length);
  let to = at + headerBytes;
  if (session !== undefined) {
    view.setFloat64(to, session);
    if (pair.alias !== undefined) view.setBigInt64(to + extraBytes, pair.alias);
    to += extraBytes * extrasOf(pair);
  }
  for (let n = 0; n < key.length; n += 1) bytes[to + n] = key.charCodeAt(n);
  bytes.set(value, to + key.length);
}

function valueBytesAt(view: DataView, at: number): number {
  return view.getUint32(at + 24) % formatUnit;
}

function extrasAt(view: DataView, at: number): number {
  return view.getUint32(at + 24) >>> 28;
}

/** Returns the byte offset of the key. */
export function keyFrom({ view }: Slab, at: number): number {
  return at + headerBytes + extraBytes * extrasAt(view, at);
}

export function keyBytesAt({ view }: Slab, at: number): number {
  return view.getUint32(at + 28);
}

export function packedBytesAt(slab: Slab, at: number): number {
  const length = keyFrom(slab, at) - at + keyBytesAt(slab, at) + valueBytesAt(slab.view, at);
  return Math.ceil(length / 8) * 8;
}

export function modRevisionAt({ view }: Slab, at: number): number {
  return view.getFloat64(at + 8);
}

/** Returns the combined length of the key and the value. */
export function contentBytesAt(slab: Slab, at: number): number {
  return keyBytesAt(slab, at) + valueBytesAt(slab.view, at);
}

export function packedKeyAt(slab: Slab, at: number): ByteString {
  const from = keyFrom(slab, at);
  return byteStringOf(slab.bytes, from, from + keyBytesAt(slab, at));
}

export function hasKeyAt(slab: Slab, at: number, key: ByteString): boolean {
  if (keyBytesAt(slab, at) !== key.length) return false;
  const { bytes } = slab;
  const from = keyFrom(slab, at);
  // Compare backwards, because neighbouring keys usually differ at the end.
  for (let n = key.length - 1; n >= 0; n -= 1) if (bytes[from + n] !== key.charCodeAt(n)) return false;
  return true;
}

/** The `value` of the returned pair is a view of the slab. The bytes in that view are never overwritten. */
export function unpackPair(slab: Slab, at: number, key: ByteString): StoredKeyValue {
  const { bytes, view } = slab;
  const valueFrom = keyFrom(slab, at) + key.length;
  const pair = {
    key,
    value: bytes.subarray(valueFrom, valueFrom + valueBytesAt(view, at)),
    format: formats[Math.floor(view.getUint32(at + 24) / formatUnit) % 16] as Format,
    createRevision: view.getFloat64(at),
    modRevision: view.getFloat64(at + 8),
    version: view.getFloat64(at + 16),
  };
  const extras = extrasAt(view, at);
  if (extras === 0) return pair;
  const session = view.getFloat64(at + headerBytes);
  return extras === 1
    ? { ...pair, session }
    : { ...pair, session, alias: view.getBigInt64(at + headerBytes + extraBytes) };
}

// The following functions compare packed keys without allocating strings.

/**
 * Returns a negative number, 0 or a positive number if the packed key is less than, equal to or greater than
 * `key`.
 */
export function compareKeyAt(slab: Slab, at: number, key: ByteString): number {
  const length = keyBytesAt(slab, at);
  const shared = sharedWithKeyAt(slab, at, key);
  if (shared === length || shared === key.length) return length - key.length;
  return (slab.bytes[keyFrom(slab, at) + shared] as number) - key.charCodeAt(shared);
}

/** Returns the length of the common prefix of the packed key and `key`. */
export function sharedWithKeyAt(slab: Slab, at: number, key: ByteString): number {
  const { bytes } = slab;
  const from = keyFrom(slab, at);
  const limit = Math.min(keyBytesAt(slab, at), key.length);
  let shared = 0;
  while (shared < limit && bytes[from + shared] === key.charCodeAt(shared)) shared += 1;
  return shared;
}

/** Returns the length of the common prefix of two packed keys. */
export function sharedOfKeysAt(one: Slab, oneAt: number, other: Slab, otherAt: number): number {
  const oneFrom = keyFrom(one, oneAt);
  const otherFrom = keyFrom(other, otherAt);
  const limit = Math.min(keyBytesAt(one, oneAt), keyBytesAt(other, otherAt));
  let shared = 0;
  while (shared < limit && one.bytes[oneFrom + shared] === other.bytes[otherFrom + shared]) shared += 1;
  return shared;
}

/**
 * Returns the shortest prefix of the key in `right` that sorts after the key in `left`. The key in `left` must be the
 * smaller of the two.
 */
export function separatorAt(left: Slab, leftAt: number, right: Slab, rightAt: number): ByteString {
  const from = keyFrom(right, rightAt);
  return byteStringOf(right.bytes, from, from + sharedOfKeysAt(left, leftAt, right, rightAt) + 1);
}

/**
 * Packs the four key bytes at `from` into an integer, called the key part. Bytes beyond the end of the key count as
 * zeros. If two keys share their first `from` bytes and have different key parts, the keys sort in the same order as
 * their key parts. The result is signed, so that V8 stores it without boxing.
 */
export function keyPart(key: ByteString, from: number): number {
  let part = 0;
  for (let n = from; n < from + 4; n += 1) part = (part << 8) | (n < key.length ? key.charCodeAt(n) : 0);
  return part ^ signBit;
}

/** Like `keyPart`, for a packed key. */
export function keyPartAt(slab: Slab, at: number, from: number): number {
  const length = keyBytesAt(slab, at);
  const start = keyFrom(slab, at);
  let part = 0;
  for (let n = from; n < from + 4; n += 1)
    part = (part << 8) | (n < length ? (slab.bytes[start + n] as number) : 0);
  return part ^ signBit;
}

const signBit = -0x8000_0000;
