/** Encodes the selection and the cursor of a list. */
import { invalidArgument } from "@quorate/base";
import {
  type ByteString,
  byteStringOf,
  bytesOf,
  isKey,
  type KeyRange,
  keyAfter,
  revisionFilters,
  type Selection,
} from "@quorate/protocol";
import type { ListSelection } from "../api/kv.ts";

export type Order = "ascending" | "descending";

const ascendingMark = "\x01a";
const descendingMark = "\x01d";

/** Returns the sort target and the filters of a list. */
export function selectionOf(options: ListSelection): Selection {
  const { sortBy = "key" } = options;
  const filters = revisionFilters.flatMap((name) =>
    options[name] === undefined ? [] : [[name, options[name]]],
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
  if (!bytes.startsWith(clusterId + mark) || !isKey(lastKey) || !isInRange) {
    throw invalidArgument("Invalid cursor. Use a cursor from a list call with the same keys and order.");
  }
  return { range: rangeAfter(range, lastKey, order === "descending"), clusterId };
}

/** Returns the part of a range that is left after a page. */
export function rangeAfter({ from, to }: KeyRange, lastKey: ByteString, reverse: boolean): KeyRange {
  return reverse ? { from, to: lastKey } : { from: keyAfter(lastKey), to };
}
