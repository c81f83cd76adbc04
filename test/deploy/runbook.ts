import { readFileSync } from "node:fs";
import { codeBlocksOf } from "../docs/codeBlocks.ts";
import { root } from "../tidy/repoFiles.ts";

export const runbookPage = "deploy/kubernetes.md";

/** Returns the code blocks of each section of a page, by heading. */
export function blocksByHeading(page: string): Map<string, string[]> {
  const sections = readFileSync(`${root}/${page}`, "utf8").split(/^##+ /m);
  return new Map(
    sections.map((section) => [
      section.slice(0, section.indexOf("\n")),
      // Outside a checkout, npx would look in the registry.
      codeBlocksOf(page, section).map(({ text }) => text.replaceAll("npx quorate", "quorate")),
    ]),
  );
}

export function blockOf(page: string, heading: string, at: number): string {
  const block = blocksByHeading(page).get(heading)?.[at];
  if (block === undefined) throw new Error(`"${heading}" in ${page} has no block ${at}.`);
  return block;
}
