import { readFileSync } from "node:fs";
import { join } from "node:path";
import { root } from "../tidy/repoFiles.ts";

/** Returns the rows of the "Upgrading" list in the section of the release that follows `release`, or "". */
export function upgradingListAfter(
  release: string,
  changelog: string = readFileSync(join(root, "CHANGELOG.md"), "utf8"),
): string {
  const sections = changelog.split(/^## /m).slice(1);
  const at = sections.findIndex((section) => section.split(/[,\n]/)[0] === release);
  if (at < 0) throw new Error(`CHANGELOG.md has no section for ${release}.`);
  const list = sections[at - 1]?.split(/^### /m).find((part) => part.startsWith("Upgrading\n")) ?? "";
  return list.match(/^\|(?!---| Search for ).*/gm)?.join("\n") ?? "";
}
