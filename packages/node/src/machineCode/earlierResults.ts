/**
 * Before cluster version 2, `toJSON()` converts the result of a command, so a `Date` gives a string. Nodes of different
 * releases compare their results, and one that refused such a result would seem to have diverged.
 */
import { types } from "node:util";
import { isPlainObject } from "@quorate/base";
import { maxJsonDepth } from "@quorate/protocol";

/** Returns a copy in which each `toJSON()` has been called. Leaves what is invalid for the encoder to refuse. */
export function withToJson(given: unknown, key = "", ancestors: Set<object> = new Set()): unknown {
  const toJson = (given as { readonly toJSON?: unknown } | null | undefined)?.toJSON;
  const isInvalid = ArrayBuffer.isView(given) || (types.isDate(given) && Number.isNaN(given.getTime()));
  const value: unknown = typeof toJson === "function" && !isInvalid ? toJson.call(given, key) : given;
  if (!Array.isArray(value) && !isPlainObject(value)) return value;
  if (ancestors.has(value) || ancestors.size >= maxJsonDepth) return value;
  ancestors.add(value);
  const copy = Object.assign(Array.isArray(value) ? Array(value.length) : Object.create(null), value);
  for (const name of Object.keys(copy)) copy[name] = withToJson(copy[name], name, ancestors);
  ancestors.delete(value);
  return copy;
}
