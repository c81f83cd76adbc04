/** Relates the steps that concern one row or one key. They share a value, such as an id, that few other steps have. */
import { type Facts, valuesOf, withoutDates } from "./step.ts";

/** A read or a write of an SQL table. `text` has the values that identify its rows. */
export interface Access {
  readonly table: string;
  readonly text: string;
}

/** A table with more writes than this needs a value that tells its rows apart. */
const maxWrites = 4;

/** Numbers, ids, and words in quotes. */
const keys = /[\w-]*\d[\w-]*|(?<=['":/])[\w-]+(?=['"])/g;

function keysOf(text: string): readonly string[] {
  return withoutDates(text).match(keys) ?? [];
}

/** Returns the items that share a value with `text`. Of such values, it takes the one that the fewest items have. */
export function sharingKey<T>(text: string, items: readonly T[], textOf: (item: T) => string): readonly T[] {
  const groups = new Map(keysOf(text).map((key) => [key, new Set<T>()]));
  for (const item of items) for (const key of keysOf(textOf(item))) groups.get(key)?.add(item);
  const found = [...groups.values()].filter(({ size }) => size > 0);
  return [...(found.sort((one, other) => one.size - other.size)[0] ?? [])];
}

/** Returns the writes that have probably changed the rows of `access`. `orAll` settles for those of its table. */
export function writesTo(access: Access, all: readonly Facts[], orAll: boolean = false): readonly Facts[] {
  const writes = all.filter(({ table }) => table === access.table);
  const found = sharingKey(access.text, writes, valuesOf);
  const isSmall = keysOf(access.text).length === 0 && writes.length <= maxWrites;
  return found.length === 0 && (orAll || isSmall) ? writes : found;
}
