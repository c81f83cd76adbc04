import { QuorateError, rejectUnknownOptions } from "@quorate/raft";
import type { Key, KeySet } from "./cluster.ts";
import {
  type ByteString,
  byteStringOf,
  bytesOf,
  isKey,
  type KeyRange,
  keyAfter,
  prefixRange,
  singleKeyRange,
} from "./protocol/index.ts";
import { keyBytes } from "./values.ts";

export type Order = "ascending" | "descending";

const ascendingMark = "\x01a";
const descendingMark = "\x01d";

const keySetNames = { prefix: true, from: true, to: true };

export function rangeOf(keys: KeySet): KeyRange {
  if (typeof keys === "string") return singleKeyRange(keyBytes(keys, "key"));
  if (typeof keys !== "object" || keys === null) throw noSet();
  const isWhole = "prefix" in keys ? !("from" in keys || "to" in keys) : "from" in keys && "to" in keys;
  if (!isWhole) throw noSet();
  rejectUnknownOptions(keys, { call: "a key set", names: keySetNames });
  return "prefix" in keys ? prefixRange(keyBytes(keys.prefix, "prefix", 0)) : between(keys.from, keys.to);
}

/** Validates list options, so that a typo does not silently select the opposite behaviour. */
export function requireListOptions(order: unknown, keysOnly: unknown): void {
  if (order !== "ascending" && order !== "descending") {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `order must be "ascending" or "descending", not ${JSON.stringify(order)}.`,
    );
  }
  if (typeof keysOnly === "boolean") return;
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `keysOnly must be true or false, not ${JSON.stringify(keysOnly)}.`,
  );
}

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
  if (!bytes.startsWith(clusterId + mark) || !isKey(lastKey) || !isInRange) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      "Invalid cursor. Use a cursor from a list call with the same keys and order.",
    );
  }
  const rest =
    order === "ascending" ? { from: keyAfter(lastKey), to: range.to } : { from: range.from, to: lastKey };
  return { range: rest, clusterId };
}

function between(from: Key, to: Key): KeyRange {
  const range = { from: keyBytes(from, "from", 0), to: keyBytes(to, "to") };
  if (range.from <= range.to) return range;
  throw new QuorateError("INVALID_ARGUMENT", "Invalid range: `from` sorts after `to`.");
}

function noSet(): QuorateError {
  return new QuorateError("INVALID_ARGUMENT", "A key set must be a key, { prefix } or { from, to }.");
}
