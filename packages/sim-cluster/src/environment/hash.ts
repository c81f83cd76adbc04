/**
 * Fast, portable, non-cryptographic 32-bit rolling hashes. Each function mixes one value into a hash. Results are
 * signed integers, because V8 would have to allocate unsigned values above 2^31 on the heap.
 */
import { isBytes } from "@quorate/base";

/** FNV-1a over UTF-16 code units. */
export function hashText(hash: number, text: string): number {
  let mixed = hash;
  for (let at = 0; at < text.length; at += 1) mixed = Math.imul(mixed ^ text.charCodeAt(at), 0x01000193);
  return mixed | 0;
}

export function hashNumber(hash: number, value: number): number {
  const whole = value | 0;
  const low = Math.imul(hash ^ whole, 0x85ebca6b);
  const above = value === whole ? 0 : (value / 0x1_0000_0000) | 0;
  const high = Math.imul(low ^ (low >>> 13) ^ above, 0xc2b2ae35);
  return high ^ (high >>> 16);
}

export function hashBytes(hash: number, bytes: Uint8Array): number {
  let mixed = hash ^ bytes.length;
  for (let at = 0; at < bytes.length; at += 1) mixed = Math.imul(mixed ^ (bytes[at] as number), 0x01000193);
  return mixed | 0;
}

const remembered = new Map<string, number>();
const maxRemembered = 4_096;

/** Hashes a string that occurs often, and caches the string's hash. */
export function hashName(hash: number, name: string): number {
  let own = remembered.get(name);
  if (own === undefined) {
    own = hashText(0x811c9dc5, name);
    if (remembered.size < maxRemembered && name.length <= 64) remembered.set(name, own);
  }
  return hashNumber(hash, own);
}

/**
 * Hashes plain data recursively. The order of fields does not matter, because an object that was decoded from a
 * snapshot may list them in another order.
 */
export function hashValue(hash: number, value: unknown): number {
  switch (typeof value) {
    case "string":
      return hashName(hashNumber(hash, 1), value);
    case "number":
      return hashNumber(hashNumber(hash, 2), value * 8);
    case "boolean":
      return hashNumber(hash, value ? 3 : 4);
    case "object":
      break;
    default:
      return hashNumber(hash, 5);
  }
  if (value === null) return hashNumber(hash, 6);
  if (isBytes(value)) return hashBytes(hashNumber(hash, 7), value);
  let mixed = hashNumber(hash, 8);
  if (Array.isArray(value)) {
    for (const item of value) mixed = hashValue(mixed, item);
    return mixed;
  }
  const fields = value as Readonly<Record<string, unknown>>;
  let sum = 0;
  for (const key in fields) sum = (sum + hashValue(hashName(0, key), fields[key])) | 0;
  return hashNumber(mixed, sum);
}
