import { prefixRange } from "./bytes.ts";
import type { KeyRange } from "./types.ts";

/**
 * The prefix of the keys and lease names that recipes generate. Each has the form `quorate/KIND/NAME` or
 * `quorate/KIND/NAME#PART`. Access rules and namespaces apply to the text after `quorate/KIND/`.
 */
export const recipeRoot = "quorate/";

export const recipeRange: KeyRange = prefixRange(recipeRoot);

/** Returns true if the range has room for both the records of recipes and other keys. It must then not be deleted. */
export function spansRecipes({ from, to }: KeyRange): boolean {
  const endsAfter = to === "" || to > recipeRange.to;
  if (from < recipeRange.from) return endsAfter || to > recipeRange.from;
  return from < recipeRange.to && endsAfter;
}

/** Separates NAME from PART. If a recipe uses parts, NAME must not contain this character. */
export const recipeSeparator = "#";

/**
 * Returns a key or lease name of a recipe. If `part` is "", the result is the prefix that all parts of the recipe
 * share.
 */
export function recipeKey(kind: string, name: string, part?: string): string {
  return `${recipeRoot}${kind}/${name}${part === undefined ? "" : recipeSeparator + part}`;
}

/** The kinds of recipe whose keys hold the application's own data. */
const dataKinds = ["checkpoint", "once", "queue"];

/** Returns the part of a full store's headroom that a write of `key` may use. Only a recipe's own records have one. */
export function headroomShare(key: string): number {
  if (!key.startsWith(recipeRoot) || dataKinds.some((kind) => key.startsWith(recipeKey(kind, "")))) return 0;
  // The history and the checkpoints of schedules can be large, so they must leave room for the other records.
  return ["run", "control"].some((kind) => key.startsWith(recipeKey(kind, ""))) ? 0.5 : 1;
}

/** The kinds whose keys or leases have the form KIND/NAME#PART, so that NAME cannot contain the separator. */
const kindsWithParts = [
  "barrier",
  "control",
  "double-barrier",
  "group",
  "queue",
  "run",
  "schedule",
  "shards",
];
/** The kinds whose NAME is that of a lease, which may be the lease of another recipe. */
const kindsOfLeases = ["attempts", "checkpoint", "wait"];

/** Returns the prefixes of the lease names of a namespace. The first is that of its own names. */
export function leasePrefixesOf(namespace: string): string[] {
  // With the separator, a prefix would select the parts of a recipe outside of the namespace.
  const kinds = namespace.includes(recipeSeparator) ? ["once"] : ["once", ...kindsWithParts];
  return [namespace, ...kinds.map((kind) => recipeKey(kind, namespace))];
}

/** Returns the prefixes of all keys of a namespace, including the records of its recipes. */
export function keyPrefixesOf(namespace: string): string[] {
  const prefixes = leasePrefixesOf(namespace);
  return [...prefixes, ...kindsOfLeases.flatMap((kind) => prefixes.map((prefix) => recipeKey(kind, prefix)))];
}
