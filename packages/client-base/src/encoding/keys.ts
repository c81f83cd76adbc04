/** Validates keys and key sets, and converts them to bytes. */
import { types } from "node:util";
import { invalidArgument, propertiesOf, rejectUnknownOptions, showValue } from "@quorate/base";
import { integer, parseValue, type Schema } from "@quorate/base/options";
import {
  type ByteString,
  byteStringOf,
  type KeyRange,
  maxKeyBytes,
  maxKeyTtlMs,
  prefixRange,
  singleKeyRange,
  textOfByteString,
  utf8ByteString,
} from "@quorate/protocol";
import type { Key, KeySet } from "../api/types.ts";
import { tooLarge } from "../errors.ts";

/** Encodes a key. `label` names the argument in errors. Set `minBytes` to 0 for a range bound, which may be empty. */
export function keyBytes(
  key: Key,
  label: string,
  minBytes: 0 | 1 = 1,
  maxBytes: number = maxKeyBytes,
): ByteString {
  if ((typeof key === "string" || types.isUint8Array(key)) && key.length > maxBytes) {
    throw tooLarge(label, maxBytes);
  }
  const bytes = typeof key === "string" ? utf8ByteString(key) : bytesOfKey(key, label);
  if (bytes === undefined) {
    throw invalidArgument(
      `The ${label} ${JSON.stringify(key)} has a lone surrogate and cannot be encoded as UTF-8. Pass a Uint8Array instead.`,
    );
  }
  if (bytes.length < minBytes) {
    throw invalidArgument(`The ${label} is empty; it must have 1 to ${maxBytes} bytes.`);
  }
  if (bytes.length > maxBytes) throw tooLarge(label, maxBytes, bytes.length);
  return bytes;
}

/** Copies a key, so that the caller can modify its buffer while the client still uses the key. */
export function copyKey(key: Key): Key {
  return types.isUint8Array(key) ? new Uint8Array(key) : key;
}

export const keyTtlMs: Schema<number> = integer(1, maxKeyTtlMs);

/** Returns `{ ttlMs }`, or `{}` if there is no TTL. Throws if it is invalid. */
export function keyTtl(ttlMs: number | undefined): { readonly ttlMs?: number } {
  return ttlMs === undefined ? {} : { ttlMs: parseValue(keyTtlMs, ttlMs, "ttlMs") };
}

/** Quotes and truncates a key for use in messages. */
export function formatKey(key: ByteString): string {
  const text = textOfByteString(key);
  return JSON.stringify(text.length > 100 ? `${text.slice(0, 100)}…` : text);
}

function bytesOfKey(key: unknown, label: string): ByteString {
  if (types.isUint8Array(key)) return byteStringOf(key);
  throw invalidArgument(`The ${label} is of type ${typeof key}; pass a string or a Uint8Array.`);
}

const keySetNames = { key: true, prefix: true, from: true, to: true };
const hintFor = (name: string): string | undefined =>
  name === "limit" ? "pass it in the second argument" : undefined;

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
  rejectUnknownOptions(keys, { call: "a key set", names: keySetNames, hintFor });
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

/** Refuses a prefix that would reach from `tenant1` to `tenant10`. */
export function requireSeparator(of: "namespace" | "role", prefix: string): void {
  if (!/[\p{L}\p{M}\p{N}]$/u.test(prefix)) return;
  throw invalidArgument(
    `The ${of} prefix ${JSON.stringify(prefix)} must end with a separator, as in ${JSON.stringify(`${prefix}/`)}. ` +
      `Otherwise it would contain the keys of ${JSON.stringify(`${prefix}0`)}.`,
  );
}

/** A bound that is present but undefined is refused, because a delete would reach further than it was meant to. */
function between(bounds: { readonly from?: Key; readonly to?: Key }): KeyRange {
  const from = "from" in bounds ? keyBytes(bounds.from, "`from` key", 0) : "";
  const to = "to" in bounds ? keyBytes(bounds.to, "`to` key") : "";
  if (to === "" || from <= to) return { from, to };
  throw invalidArgument("Invalid range: `from` sorts after `to`.");
}
