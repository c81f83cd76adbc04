/** The following functions compare packed keys without allocating strings. */
import type { ByteString } from "@quorate/client/protocol";
import { byteStringOf } from "@quorate/client/protocol";
import { keyBytesAt, keyFrom, type Slab } from "./packedPair.ts";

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

/** Returns the shortest prefix of the right key that is greater than the left key. Requires left < right. */
export function separatorAt(left: Slab, leftAt: number, right: Slab, rightAt: number): ByteString {
  const from = keyFrom(right, rightAt);
  return byteStringOf(right.bytes, from, from + sharedOfKeysAt(left, leftAt, right, rightAt) + 1);
}

/**
 * Packs the four key bytes at `from` into an order-preserving integer, padded with zeros. If two keys are
 * equal before `from` and their parts differ, the parts give their order. The result is signed, so that V8
 * stores it without boxing.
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
