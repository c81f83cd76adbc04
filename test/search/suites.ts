import { join } from "node:path";
import { filesBelow, root } from "../tidy/repoFiles.ts";

export interface RandomSuite {
  /** Relative to the repository root. */
  readonly file: string;
  /** True if the file has fast-check properties. They have no tag, so the whole file runs. */
  readonly hasProperties: boolean;
}

/** Finds the test files that import fast-check or define a test with seeds. */
export function randomSuites(): RandomSuite[] {
  return filesBelow(join(root, "test")).flatMap(({ path, text }) => {
    // This file only passes arbitraries as arguments.
    if (path === "test/arguments/functions.full.test.ts") return [];
    const hasProperties = /^(import (?!type ).*|\}) from "fast-check";$/m.test(text);
    const isRandom = hasProperties || /\b(itWithSeeds|itUnderFaults)\(/.test(text);
    return path.endsWith(".test.ts") && isRandom ? [{ file: path, hasProperties }] : [];
  });
}
