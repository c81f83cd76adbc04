/** Type guards and decoders for the untrusted fields of a frame. */

import { isByteString, isKey, maxRangeBoundBytes, maxValueBytes } from "../limits.ts";
import { type ByteString, formats, type StoredKeyValue } from "../types.ts";

/** An array of exactly `length` fields. */
export function isTuple(value: unknown, length: number): value is readonly unknown[] {
  return Array.isArray(value) && value.length === length;
}

/** An integer from `min` to `max`. */
export function isInteger(
  value: unknown,
  min: number,
  max: number = Number.MAX_SAFE_INTEGER,
): value is number {
  return typeof value === "number" && Number.isSafeInteger(value) && value >= min && value <= max;
}

export function isText(value: unknown, maxChars: number): value is string {
  return typeof value === "string" && value.length <= maxChars;
}

export function isBoolean(value: unknown): value is boolean {
  return value === true || value === false;
}

export function isBytes(value: unknown, maxBytes: number): value is Uint8Array {
  return value instanceof Uint8Array && value.length <= maxBytes;
}

export function isWireKey(value: unknown): value is ByteString {
  return typeof value === "string" && isKey(value);
}

export function isByteText(value: unknown, maxBytes: number): value is ByteString {
  return isText(value, maxBytes) && isByteString(value);
}

/** An empty string means unbounded. */
export function isRangeBound(value: unknown): value is ByteString {
  return isText(value, maxRangeBoundBytes) && isByteString(value);
}

/** Returns `value` if it is an array of at most `maxLength` integers, each at least `min`. */
export function integersFrom(value: unknown, min: number, maxLength: number): readonly number[] | undefined {
  if (!Array.isArray(value) || value.length > maxLength) return undefined;
  for (const each of value as readonly unknown[]) if (!isInteger(each, min)) return undefined;
  return value as readonly number[];
}

/** Returns the member at index `value`, or undefined if there is none. */
export function enumAt<Member extends string>(
  members: readonly Member[],
  value: unknown,
): Member | undefined {
  return typeof value === "number" ? members[value] : undefined;
}

/** Decodes an array of at most `maxLength` items. Returns undefined if the array or any item is invalid. */
export function decodeArray<Item>(
  value: unknown,
  maxLength: number,
  decode: (item: unknown) => Item | undefined,
): Item[] | undefined {
  if (!Array.isArray(value) || value.length > maxLength) return undefined;
  const items: Item[] = [];
  for (const each of value as readonly unknown[]) {
    const item = decode(each);
    if (item === undefined) return undefined;
    items.push(item);
  }
  return items;
}

/** Copies bytes out of a frame, because a view would keep the whole frame alive. */
export function copyOf(bytes: Uint8Array): Uint8Array {
  const copy = new Uint8Array(bytes.length);
  copy.set(bytes);
  return copy;
}

export function pairToWire(pair: StoredKeyValue): unknown[] {
  const { key, value, createRevision, modRevision, version } = pair;
  const fields = [key, value, formats.indexOf(pair.format), createRevision, modRevision, version];
  if (pair.session !== undefined) fields.push(pair.session);
  if (pair.alias !== undefined) fields.push(String(pair.alias));
  return fields;
}

export function pairFromWire(value: unknown): StoredKeyValue | undefined {
  if (!isTuple(value, 6) && !isTuple(value, 7) && !isTuple(value, 8)) return undefined;
  const [key, bytes, , createRevision, modRevision, version, session, alias] = value;
  const format = enumAt(formats, value[2]);
  if (!isWireKey(key) || !isBytes(bytes, maxValueBytes) || format === undefined) return undefined;
  if (!isInteger(createRevision, 1) || !isInteger(modRevision, 1) || !isInteger(version, 1)) return undefined;
  const pair = { key, value: copyOf(bytes), format, createRevision, modRevision, version };
  if (value.length === 6) return pair;
  if (!isInteger(session, 1)) return undefined;
  if (value.length === 7) return { ...pair, session };
  return isText(alias, 20) && /^-?[1-9]\d*$/.test(alias)
    ? { ...pair, session, alias: BigInt(alias) }
    : undefined;
}

export function optionalPairToWire(pair: StoredKeyValue | undefined): unknown {
  return pair === undefined ? null : pairToWire(pair);
}

export function optionalPairFromWire(value: unknown): StoredKeyValue | undefined | "wrong" {
  return value === null || value === undefined ? undefined : (pairFromWire(value) ?? "wrong");
}
