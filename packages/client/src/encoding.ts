/** Validates keys, key sets, cursors and values, and converts them to and from bytes. */
import { types } from "node:util";
import { invalidArgument, propertiesOf, QuorateError, rejectUnknownOptions, showValue } from "@quorate/base";
import {
  type ByteString,
  byteStringOf,
  bytesOf,
  type Format,
  isKey,
  type KeyRange,
  keyAfter,
  maxKeyBytes,
  maxKeyTtlMs,
  maxValueBytes,
  prefixRange,
  revisionFilters,
  type Selection,
  type StoredKeyValue,
  singleKeyRange,
  sortTargets,
  textOfByteString,
  utf8ByteString,
} from "@quorate/protocol";
import type { ListSelection } from "./api/kv.ts";
import type { Key, KeySet, KeyValue, Value } from "./api/types.ts";
import { losslessJson } from "./json.ts";

/** Values can be large, so they are decoded with the native `TextDecoder`. */
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Encodes a key. `label` names the argument in errors. Set `minBytes` to 0 for a range bound, which may be empty. */
export function keyBytes(key: Key, label: string, minBytes: 0 | 1 = 1): ByteString {
  const bytes = typeof key === "string" ? utf8ByteString(key) : bytesOfKey(key, label);
  if (bytes === undefined) {
    throw invalidArgument(
      `The ${label} ${JSON.stringify(key)} has a lone surrogate and cannot be encoded as UTF-8. Pass a Uint8Array instead.`,
    );
  }
  if (bytes.length < minBytes)
    throw invalidArgument(`The ${label} is empty; it must have 1 to ${maxKeyBytes} bytes.`);
  if (bytes.length > maxKeyBytes) {
    throw new QuorateError(
      "TOO_LARGE",
      `The ${label} has ${bytes.length} bytes; at most ${maxKeyBytes} are allowed.`,
    );
  }
  return bytes;
}

/** Copies a key, so that the caller can modify its buffer while the client still uses the key. */
export function copyKey(key: Key): Key {
  return types.isUint8Array(key) ? new Uint8Array(key) : key;
}

/**
 * Validates the TTL of a key, and returns `{ ttlMs }`, or `{}` if there is no TTL. `name` identifies the option in
 * errors.
 */
export function keyTtl(ttlMs: number | undefined, name = "ttlMs"): { readonly ttlMs?: number } {
  if (ttlMs === undefined) return {};
  if (Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= maxKeyTtlMs) return { ttlMs };
  throw invalidArgument(
    `${name} is ${showValue(ttlMs)}; it must be an integer from 1 to ${maxKeyTtlMs} ms (ten years).`,
  );
}

/** Quotes and truncates a key for use in messages. */
export function formatKey(key: ByteString): string {
  const text = textOfByteString(key);
  return JSON.stringify(text.length > 100 ? `${text.slice(0, 100)}…` : text);
}

export interface EncodedValue {
  readonly bytes: Uint8Array;
  readonly format: Format;
}

/** Returns a copy of the value as bytes. `name` identifies the argument in error messages. */
export function encodeValue(value: Value, name = "value"): EncodedValue {
  const encoded = encode(value, name);
  if (encoded.bytes.length > maxValueBytes) {
    throw new QuorateError(
      "TOO_LARGE",
      `The ${name} has ${encoded.bytes.length} bytes; at most ${maxValueBytes} are allowed. Store a reference instead.`,
    );
  }
  return encoded;
}

/** Returns a copy of the value in the form that `kv.get` would return. Throws the same errors as `encodeValue`. */
export function copyValue(value: Value, name: string): unknown {
  const { bytes, format } = encodeValue(value, name);
  return decodeValue({ value: new Uint8Array(bytes), format });
}

export function keyValueOf(pair: StoredKeyValue, keysOnly: boolean): KeyValue {
  const { createRevision, modRevision, version, format } = pair;
  return {
    key: textOfByteString(pair.key),
    keyBytes: bytesOf(pair.key),
    value: keysOnly ? undefined : decodeValue(pair),
    bytes: pair.value,
    format,
    createRevision,
    modRevision,
    version,
    session: pair.session ?? null,
  };
}

/**
 * Makes an entry throw if it is used as a number or a string. Redis clients return bare values, and in JavaScript
 * `(await kv.get(key)) > limit` would otherwise always be false.
 */
export function refusingConversion<Entry extends KeyValue | undefined>(entry: Entry): Entry {
  return entry && Object.defineProperty(entry, Symbol.toPrimitive, { value: refuseConversion });
}

function refuseConversion(): never {
  throw invalidArgument("This result is an entry, not a number or a string. Read its `value` property.");
}

/** Makes each entry throw if it is used as a pair. Otherwise `Object.fromEntries(page.entries)` loses every key. */
export function refusingPairs<Entry extends KeyValue>(entries: Entry[]): Entry[] {
  for (const entry of entries) Object.defineProperty(entry, 0, { get: refusePair });
  return entries;
}

function refusePair(): never {
  throw invalidArgument(
    "An entry is an object, not a [key, value] pair. Convert it with entries.map(({ key, value }) => [key, value]).",
  );
}

/**
 * Returns a function that makes an object throw if one of the `habits` is read. These are names that other libraries
 * use, and that would otherwise be undefined without an error. Each maps to the name that `subject` has instead.
 */
export function refusingNames(
  subject: string,
  habits: Readonly<Record<string, string>>,
): <T extends object>(target: T) => T {
  const descriptors = Object.entries(habits).map(([habit, name]) => {
    const get = (): never => {
      throw invalidArgument(`${subject} has no \`${habit}\`. Read \`${name}\` instead.`);
    };
    return { habit, descriptor: { get } };
  });
  return (target) => {
    for (const { habit, descriptor } of descriptors) Object.defineProperty(target, habit, descriptor);
    return target;
  };
}

export const refusingEventNames: <T extends object>(event: T) => T = refusingNames("A watch event", {
  type: "kind",
  value: "entry.value",
});

function bytesOfKey(key: unknown, label: string): ByteString {
  if (types.isUint8Array(key)) return byteStringOf(key);
  throw invalidArgument(`The ${label} is of type ${typeof key}; pass a string or a Uint8Array.`);
}

function encode(value: Value, name: string): EncodedValue {
  // Avoid `instanceof`, which misses arrays from another realm. `Buffer.from` copies into a pool, which is much faster
  // than allocating an array.
  if (types.isUint8Array(value)) return { bytes: Buffer.from(value), format: "bytes" };
  if (typeof value !== "string") return { bytes: Buffer.from(losslessJson(value, name)), format: "json" };
  if (/\p{Surrogate}/u.test(value)) {
    throw invalidArgument(
      `The ${name} has a lone surrogate and cannot be encoded as UTF-8. Pass a Uint8Array instead.`,
    );
  }
  return { bytes: Buffer.from(value), format: "text" };
}

/** Decodes a stored value. If another client stored invalid JSON, returns it as text. */
export function decodeValue({ value, format }: Pick<StoredKeyValue, "value" | "format">): unknown {
  if (format === "bytes") return value;
  const text = decoder.decode(value);
  if (format === "text") return text;
  try {
    return JSON.parse(text) as unknown;
  } catch {
    return text;
  }
}

export type Order = "ascending" | "descending";

const ascendingMark = "\x01a";
const descendingMark = "\x01d";

const keySetNames = { key: true, prefix: true, from: true, to: true };

export function requireKeySet(keys: KeySet): void {
  const fields = Object.keys(keySetNames).filter((name) => name in propertiesOf(keys));
  if (["prefix,from", "prefix,to", "prefix,from,to"].includes(fields.join())) {
    throw invalidArgument(
      "A prefix cannot be combined with from or to. To stay within a prefix, select { from } or { to } in " +
        "cluster.namespace(prefix), or pass both bounds.",
    );
  }
  if (!["key", "prefix", "from", "to", "from,to"].includes(fields.join())) {
    throw invalidArgument(
      "Select keys with { prefix }, with { key } for a single key, or with { from, to }, of which one may be omitted." +
        (typeof keys === "string"
          ? " A string is not accepted, because it could mean a prefix or a key."
          : ""),
    );
  }
  rejectUnknownOptions(keys, { call: "a key set", names: keySetNames });
}

export function rangeOf(keys: KeySet): KeyRange {
  requireKeySet(keys);
  if ("key" in keys) return singleKeyRange(keyBytes(keys.key, "key"));
  return "prefix" in keys ? prefixRange(prefixBytes(keys.prefix)) : between(keys);
}

export function prefixBytes(prefix: Key): ByteString {
  refusePattern(prefix);
  return keyBytes(prefix, "prefix", 0);
}

/** Users of Redis expect `jobs/*` to match the keys that start with `jobs/`. Bytes can end in an asterisk. */
export function refusePattern(prefix: Key): void {
  if (typeof prefix !== "string" || !prefix.endsWith("*")) return;
  throw invalidArgument(
    `The prefix ${showValue(prefix)} ends in "*", which is not a wildcard here. Remove it: a prefix already matches everything that starts with it.`,
  );
}

/** Validates list options, so that a typo does not silently select the opposite behaviour. */
export function requireListOptions(order: unknown, keysOnly: unknown): void {
  if (order !== "ascending" && order !== "descending")
    throw invalidArgument(`order must be "ascending" or "descending", not ${showValue(order)}.`);
  if (typeof keysOnly === "boolean") return;
  throw invalidArgument(`keysOnly must be true or false, not ${showValue(keysOnly)}.`);
}

export function requireRevision(name: string, revision: number): number {
  if (Number.isSafeInteger(revision) && revision >= 1) return revision;
  throw invalidArgument(`${name} is ${showValue(revision)}; it must be a positive integer.`);
}

/** Validates the sort target and the filters of a list. */
export function selectionOf(options: ListSelection): Selection {
  const { sortBy = "key" } = options;
  if (sortBy !== "key" && !sortTargets.includes(sortBy))
    throw invalidArgument(`sortBy must be one of key, ${sortTargets.join(", ")}, not ${showValue(sortBy)}.`);
  const filters = revisionFilters.flatMap((name) =>
    options[name] === undefined ? [] : [[name, requireRevision(name, options[name])]],
  );
  return { ...(sortBy !== "key" && { sortBy }), ...Object.fromEntries(filters) };
}

/** Encodes the cluster id, order and last key in base64url. Any node of that cluster can serve the next page. */
export function cursorAfter(lastKey: ByteString, order: Order, clusterId: string): string {
  const mark = order === "ascending" ? ascendingMark : descendingMark;
  return Buffer.from(bytesOf(clusterId + mark + lastKey)).toString("base64url");
}

/** Returns the part of `range` that follows `cursor`, and the cluster that issued the cursor. */
export function rangeFrom(
  range: KeyRange,
  cursor: string,
  order: Order,
): { readonly range: KeyRange; readonly clusterId: string } {
  const mark = order === "ascending" ? ascendingMark : descendingMark;
  const bytes = /^[A-Za-z0-9_-]+$/.test(cursor) ? byteStringOf(Buffer.from(cursor, "base64url")) : "";
  const clusterId = /^[0-9a-f]*/.exec(bytes)?.[0] ?? "";
  const lastKey = bytes.slice(clusterId.length + mark.length);
  const isInRange = lastKey >= range.from && (range.to === "" || lastKey < range.to);
  if (!bytes.startsWith(clusterId + mark) || !isKey(lastKey) || !isInRange)
    throw invalidArgument("Invalid cursor. Use a cursor from a list call with the same keys and order.");
  const rest =
    order === "ascending" ? { from: keyAfter(lastKey), to: range.to } : { from: range.from, to: lastKey };
  return { range: rest, clusterId };
}

/** A bound that is present but undefined is refused, because a delete would reach further than it was meant to. */
function between(bounds: { readonly from?: Key; readonly to?: Key }): KeyRange {
  const from = "from" in bounds ? keyBytes(bounds.from, "`from` key", 0) : "";
  const to = "to" in bounds ? keyBytes(bounds.to, "`to` key") : "";
  if (to === "" || from <= to) return { from, to };
  throw invalidArgument("Invalid range: `from` sorts after `to`.");
}
