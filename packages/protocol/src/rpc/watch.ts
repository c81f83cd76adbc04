import {
  decodeArray,
  enumAt,
  isBoolean,
  isInteger,
  isRangeBound,
  isTuple,
  isWireKey,
  optionalPairFromWire,
  optionalPairToWire,
  pairFromWire,
  pairToWire,
} from "./fields.ts";
import {
  maxChangesInResponse,
  type ResponseBody,
  type WatchedChange,
  type WatchFilter,
  type WatchRequest,
} from "./messages.ts";

/** Each item is sent as its index in this list, so add new items only at the end. */
const filters: readonly WatchFilter[] = ["all", "puts", "deletes"];

/** Returns the fields that follow the request's kind. */
export function watchToWire({ range, from, filter, previous }: WatchRequest): unknown[] {
  return [range.from, range.to, from, filters.indexOf(filter), previous];
}

/** `fields` includes the request header. */
export function watchFromWire(fields: readonly unknown[]): WatchRequest | undefined {
  if (!isTuple(fields, 8)) return undefined;
  const [, , , from, to, fromRevision, , previous] = fields;
  const filter = enumAt(filters, fields[6]);
  if (!isRangeBound(from) || !isRangeBound(to) || !isInteger(fromRevision, 0)) return undefined;
  if (filter === undefined || !isBoolean(previous)) return undefined;
  return { kind: "watch", range: { from, to }, from: fromRevision, filter, previous };
}

type WatchResponse = Extract<
  ResponseBody,
  { readonly kind: "compacted" | "overflowed" | "watching" | "changed" | "watchProgress" }
>;

/** Returns the fields that follow the response's kind. */
export function watchResponseFields(body: WatchResponse): unknown[] {
  if (body.kind === "compacted") return [body.oldestRevision];
  return body.kind === "changed"
    ? [body.revision, body.changes.map(changeToWire), body.more]
    : [body.revision];
}

/** `fields` includes the response header. */
export function watchResponseFromWire(
  kind: WatchResponse["kind"],
  fields: readonly unknown[],
): WatchResponse | undefined {
  const [, , first, items, more] = fields;
  if (!isInteger(first, 0)) return undefined;
  if (kind !== "changed") {
    if (!isTuple(fields, 3)) return undefined;
    return kind === "compacted" ? { kind, oldestRevision: first } : { kind, revision: first };
  }
  const changes = isTuple(fields, 5) ? decodeArray(items, maxChangesInResponse, changeFromWire) : undefined;
  return changes === undefined || !isBoolean(more) ? undefined : { kind, revision: first, changes, more };
}

/** A put is encoded as a key-value pair (an array), and a delete as a key (a string). */
function changeToWire({ key, pair, previous }: WatchedChange): unknown[] {
  return [pair === undefined ? key : pairToWire(pair), optionalPairToWire(previous)];
}

function changeFromWire(value: unknown): WatchedChange | undefined {
  if (!isTuple(value, 2)) return undefined;
  const previous = optionalPairFromWire(value[1]);
  if (previous === "wrong") return undefined;
  const [what] = value;
  if (isWireKey(what)) return { key: what, pair: undefined, previous };
  const pair = pairFromWire(what);
  return pair === undefined ? undefined : { key: pair.key, pair, previous };
}
