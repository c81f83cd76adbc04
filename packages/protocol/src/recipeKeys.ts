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
