import { join } from "node:path";
import { filesBelow, root } from "../tidy/repoFiles.ts";

export interface RandomSuite {
  /** Relative to the repository root. */
  readonly file: string;
  /** True if the file has fast-check properties. They have no tag, so the whole file runs. */
  readonly hasProperties: boolean;
}

/** Finds the test files that define a property or a test with seeds. */
export function randomSuites(): RandomSuite[] {
  return filesBelow(join(root, "test"))
    .filter(
      ({ path, text }) =>
        path.endsWith(".test.ts") && /\b(fc\.assert|itWithSeeds|itUnderFaults)\(/.test(text),
    )
    .map(({ path, text }) => ({ file: path, hasProperties: text.includes("fc.assert(") }));
}
