/** Reads users' data for the metrics and the dashboard, so that no user can stall the node or hide another's data. */

import type { Steps } from "@quorate/base";
import type { StoreState } from "@quorate/kv/machine";
import {
  afterAllKeys,
  type ByteString,
  decodeUtf8,
  isUtf8,
  keyAfter,
  prefixRange,
  recipeRoot,
} from "@quorate/protocol";

/**
 * Selects about `limit` names under `roots`, in sorted order. The names are divided at the bounds of each prefix that a
 * role may write, and each part gets an equal share. Names that are not valid UTF-8 are omitted, because two such names
 * can decode to the same label. `firstFrom` returns the first name that is not below its argument.
 */
export function* selectNames(
  { access }: StoreState,
  roots: readonly ByteString[],
  limit: number,
  firstFrom: (from: ByteString) => ByteString | undefined,
): Steps<ByteString[]> {
  const writable = [...access.roles.values()].flatMap((role) =>
    role.permissions.filter((each) => each.access === "write"),
  );
  const bounds = new Set<ByteString>();
  for (const prefix of ["", recipeRoot, ...writable.map((each) => each.prefix)]) {
    for (const root of roots) {
      const { from, to } = prefixRange(prefix.startsWith(root) ? prefix : root + prefix);
      bounds.add(from).add(to || afterAllKeys);
    }
    yield;
  }
  const sorted = [...bounds].sort();
  const parts = sorted.slice(1).map((to, at) => ({ from: sorted[at] as ByteString, to }));
  const names: ByteString[] = [];
  for (let examined = 0; parts.length > 0 && examined < limit; ) {
    for (const { from, to } of parts.splice(0)) {
      yield;
      const name = firstFrom(from);
      if (name === undefined || name >= to) continue;
      examined += 1;
      if (isUtf8(name)) names.push(name);
      parts.push({ from: keyAfter(name), to });
    }
  }
  return names.sort();
}

/** Returns undefined if the JSON is invalid or longer than `maxBytes`. Parsing can take 200 ms per megabyte. */
export function parseJson(bytes: Uint8Array, maxBytes: number): unknown {
  try {
    return bytes.length > maxBytes ? undefined : JSON.parse(decodeUtf8(bytes));
  } catch {
    return undefined;
  }
}

/** Returns the start of a stored string, or "" if the value is not a string. */
export function textOf(value: unknown, maxLength = 200): string {
  return typeof value === "string" ? value.slice(0, maxLength) : "";
}

/** Returns a stored number, or 0 if the value is not a finite number. */
export function countOf(value: unknown): number {
  return Number.isFinite(value) ? (value as number) : 0;
}
