/** Indexes the prefixes of a user's roles, so that a check does not take longer for a user with many permissions. */
import { type ByteString, type KeyRange, recipeRoot, type User } from "@quorate/protocol";
import { lowerBound } from "../orderedMap.ts";
import type { AccessState } from "../state/store.ts";

/**
 * Sorted lists in which no prefix starts with another. The prefixes of recipe keys have their own list, because a
 * shorter prefix such as "q" does not cover them.
 */
type PrefixLists = readonly (readonly ByteString[])[];

/** Users and roles are immutable, so an index never goes stale. */
const indexes = new WeakMap<AccessState["roles"], WeakMap<User, Record<"read" | "write", PrefixLists>>>();

export function prefixesOf({ roles }: AccessState, user: User, wanted: "read" | "write"): PrefixLists {
  const known = indexes.get(roles)?.get(user);
  if (known !== undefined) return known[wanted];
  const permissions = user.roles.flatMap((name) => roles.get(name)?.permissions ?? []);
  const index = {
    read: listsOf(permissions.map(({ prefix }) => prefix)),
    write: listsOf(permissions.filter(({ access }) => access === "write").map(({ prefix }) => prefix)),
  };
  indexes.set(roles, (indexes.get(roles) ?? new WeakMap()).set(user, index));
  return index[wanted];
}

/** Returns the only prefix in a list that `key` can start with. */
export function candidateFor(list: readonly ByteString[], key: ByteString): ByteString | undefined {
  const at = lowerBound(list, key);
  return list[at] === key || at === 0 ? list[at] : list[at - 1];
}

/** Returns true if a key of a bounded range starts with a prefix in the list. */
export function overlaps(list: readonly ByteString[], { from, to }: KeyRange): boolean {
  const last = list[lowerBound(list, to) - 1];
  return last !== undefined && (last >= from || from.startsWith(last));
}

function listsOf(prefixes: readonly ByteString[]): PrefixLists {
  const ofRecipes: ByteString[] = [];
  const others: ByteString[] = [];
  for (const prefix of prefixes.toSorted()) {
    const list = prefix.startsWith(recipeRoot) ? ofRecipes : others;
    const previous = list.at(-1);
    if (previous === undefined || !prefix.startsWith(previous)) list.push(prefix);
  }
  return [ofRecipes, others].filter((list) => list.length > 0);
}
