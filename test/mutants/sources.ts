import { readFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import type { Plugin, UserConfig } from "vite";

/** A text replacement in one file. */
export interface Patch {
  /** Relative to the repository root. */
  readonly file: string;
  /** Must occur exactly once. */
  readonly find: string;
  readonly replace: string;
  /** A second replacement in the same file, for a rule that the product enforces twice. */
  readonly also?: Pick<Patch, "find" | "replace">;
}

export const root: string = fileURLToPath(new URL("../..", import.meta.url));

/** Resolves packages to their sources instead of their build output. */
export const fromSources: Pick<UserConfig, "resolve" | "ssr"> = {
  resolve: { conditions: ["quorate-source"] },
  ssr: { resolve: { conditions: ["quorate-source", "node", "import", "module", "default"] } },
};

/** Counts the occurrences of `find`. Any count other than 1 means that the patch is stale. */
export function occurrences(mutant: Patch): number {
  return readFileSync(join(root, mutant.file), "utf8").split(mutant.find).length - 1;
}

export function patched(code: string, mutant: Patch): string {
  const edits = mutant.also === undefined ? [mutant] : [mutant, mutant.also];
  return edits.reduce((text, { find, replace }) => text.replace(find, () => replace), code);
}

/** Returns a Vite plugin that applies the patch in memory, and calls `onApplied` when the file is loaded. */
export function mutation(mutant: Patch, onApplied: () => void): Plugin {
  const path = join(root, mutant.file);
  return {
    name: "quorate-mutant",
    enforce: "pre",
    transform(code, id) {
      if (id.split("?")[0] !== path) return undefined;
      onApplied();
      return { code: patched(code, mutant), map: null };
    },
  };
}
