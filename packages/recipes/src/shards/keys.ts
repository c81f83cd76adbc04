/** The changes of a shard set's keys. Each is applied again to the stored set if another change came first. */
import { invalidArgument, QuorateError } from "@quorate/base";
import type { Assignment } from "@quorate/protocol";
import { requireRecipeName } from "../recipe.ts";

/** With these limits, the assignment stays within the store's size limit for one value. */
const maxShards = 10_000;
const maxKeysBytes = 524_288;

export type KeySet = Omit<Assignment, "owners" | "substitutes">;
/** Returns undefined if nothing changes. `before` is undefined if the set does not exist. */
export type KeyChange = (before: KeySet | undefined) => KeySet | undefined;

/** The change that a worker makes with its option `keys`. */
export function creating(name: string, given: readonly string[]): KeyChange {
  const keys = sortedKeys(given);
  return (before) => {
    if (before === undefined) return { keys, isInitial: true };
    if (before.lacksInitialKeys) {
      return { ...before, keys: union(before.keys, keys), lacksInitialKeys: false };
    }
    if (!before.isInitial || areEqual(before.keys, keys)) return undefined;
    throw invalidArgument(
      `The shard set ${JSON.stringify(name)} exists with different keys. Call addKeys() or removeKeys() to change them.`,
    );
  };
}

export function replacing(name: string, given: readonly string[]): KeyChange {
  const keys = sortedKeys(given);
  return (before) => {
    // The caller cannot know what others have added, for example while its process was restarting.
    const [dropped] = before?.hasAddedKeys ? without(before.keys, keys) : [];
    if (dropped === undefined) return { ...before, keys, isInitial: false, lacksInitialKeys: false };
    throw new QuorateError(
      "INVALID_STATE",
      `setKeys() would delete the shard ${JSON.stringify(dropped)} of ${JSON.stringify(name)} and its checkpoint, ` +
        "but this set grows through addKeys(). Call addKeys() or removeKeys() instead.",
    );
  };
}

export function adding(given: readonly string[]): KeyChange {
  const added = checkedKeys(given);
  return (before = { keys: [], isInitial: false, lacksInitialKeys: true }) => {
    const keys = union(before.keys, added);
    return keys.length === before.keys.length
      ? undefined
      : { ...before, keys, isInitial: false, hasAddedKeys: true };
  };
}

export function removing(given: readonly string[]): KeyChange {
  const removed = checkedKeys(given);
  return (before) => {
    if (before === undefined) return undefined;
    const keys = without(before.keys, removed);
    return keys.length === before.keys.length ? undefined : { ...before, keys, isInitial: false };
  };
}

export function areEqual<Item>(a: readonly Item[], b: readonly Item[]): boolean {
  return a.length === b.length && a.every((item, at) => item === b[at]);
}

function union(keys: readonly string[], added: readonly string[]): readonly string[] {
  return requireRoom([...new Set([...keys, ...added])]).toSorted();
}

export function without(keys: readonly string[], removed: readonly string[]): readonly string[] {
  const set = new Set(removed);
  return keys.filter((key) => !set.has(key));
}

/** Returns a copy, because the caller may change its array. */
function checkedKeys(keys: readonly string[]): readonly string[] {
  if (!Array.isArray(keys)) throw invalidArgument("The shard keys must be an array of strings.");
  for (const key of keys) requireRecipeName("shard key", key);
  return [...keys];
}

function requireRoom(keys: readonly string[]): readonly string[] {
  if (keys.length <= maxShards && Buffer.byteLength(JSON.stringify(keys)) <= maxKeysBytes) {
    return keys;
  }
  throw new QuorateError(
    "TOO_LARGE",
    `A shard set can have at most ${maxShards} keys, with a total size of at most ${maxKeysBytes} bytes.`,
  );
}

function sortedKeys(keys: readonly string[]): readonly string[] {
  const sorted = requireRoom(checkedKeys(keys)).toSorted();
  const repeated = sorted.find((key, at) => key === sorted[at + 1]);
  if (repeated === undefined) return sorted;
  throw invalidArgument(`The shard key ${JSON.stringify(repeated)} appears twice.`);
}
