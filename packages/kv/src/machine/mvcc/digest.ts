/**
 * An incremental digest of all key-value pairs and messages: the sum of their hashes. An update hashes only the
 * changed item, so the digests of members can be compared at any time.
 *
 * Each pair is hashed to 32 bits with the mixing functions of MurmurHash3. Two values are derived from that hash, and
 * each is added to its own 32-bit sum. The digest detects accidental differences and is not cryptographic.
 */
import type { ByteString, Format, StoredKeyValue } from "@quorate/protocol";

export interface PairsDigest {
  first: number;
  second: number;
}

export function createDigest(): PairsDigest {
  return { first: 0, second: 0 };
}

/** Adds a pair's hash if `sign` is 1, or removes it if `sign` is -1. */
export function addToDigest(digest: PairsDigest, hash: number, sign: 1 | -1): void {
  digest.first = (digest.first + sign * finish(hash)) | 0;
  digest.second = (digest.second + sign * finish(hash ^ 0x5bd1e995)) | 0;
}

/** Mixes integers of up to 53 bits (`numbers`) and up to 32 bits (`words`) into a copy of the digest. */
export function combineDigest(
  digest: PairsDigest,
  numbers: readonly number[],
  words: readonly number[],
): readonly [number, number] {
  let hash = 0;
  for (const number of numbers) hash = mixNumber(hash, number);
  for (const word of words) hash = mix(hash, word);
  return [(digest.first + finish(hash)) >>> 0, (digest.second + finish(hash ^ 0x5bd1e995)) >>> 0];
}

export function hashOf({
  key,
  value,
  format,
  createRevision,
  modRevision,
  version,
  session = 0,
}: StoredKeyValue): number {
  const hash = hashOfValue(key, value, format);
  return mixNumber(mixNumber(mixNumber(mixNumber(hash, createRevision), modRevision), version), session);
}

export function hashOfValue(key: ByteString, value: Uint8Array, format: Format): number {
  let hash = mix(hashOfKey(key), value.length);
  const { length } = value;
  const words = length - (length % 4);
  // Hash four bytes at a time, because hashing the value dominates the cost of a write.
  const view = new DataView(value.buffer, value.byteOffset, length);
  for (let at = 0; at < words; at += 4) hash = mix(hash, view.getInt32(at, true));
  for (let at = words; at < length; at += 1) hash = mix(hash, value[at] as number);
  return mix(hash, format.charCodeAt(0));
}

export function hashOfKey(key: ByteString): number {
  let hash = key.length;
  for (let at = 0; at < key.length; at += 1) hash = mix(hash, key.charCodeAt(at));
  return hash;
}

export function mixNumber(hash: number, number: number): number {
  return mix(mix(hash, number | 0), Math.floor(number / 0x1_0000_0000));
}

function mix(hash: number, unit: number): number {
  let word = Math.imul(unit, 0xcc9e2d51);
  word = Math.imul((word << 15) | (word >>> 17), 0x1b873593);
  const mixed = hash ^ word;
  return (Math.imul((mixed << 13) | (mixed >>> 19), 5) + 0xe6546b64) | 0;
}

function finish(hash: number): number {
  let word = hash ^ (hash >>> 16);
  word = Math.imul(word, 0x85ebca6b);
  word = Math.imul(word ^ (word >>> 13), 0xc2b2ae35);
  return word ^ (word >>> 16);
}
