/** Checks that what a release has promised is not changed in silence. */
import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, it } from "vitest";
import { checksumsIn, frozenFolder, listedChecksums } from "../golden/checksums.ts";
import { linesOf } from "../golden/frozen.ts";
import { lastRelease } from "../harness/real/pastBuilds.ts";
import { root } from "../tidy/repoFiles.ts";
import { upgradingListAfter } from "./changelog.ts";

it("has changed no frozen file", () => {
  const advice =
    "Users have this data. Undo the change, and make the code read it. To add fixtures, run pnpm freeze.";
  expect(checksumsIn(frozenFolder).sort(), advice).toEqual(listedChecksums().sort());
});

/** Counts equal lines, because many types have a member such as `readonly term: number`. */
function linesThatLeft(before: readonly string[], after: readonly string[]): string[] {
  const unmatched = [...after];
  return before.filter((line) => {
    const at = unmatched.indexOf(line);
    if (at >= 0) unmatched.splice(at, 1);
    return at < 0;
  });
}

it(`has an "Upgrading" list if a line has left the API reports since ${lastRelease}`, () => {
  const released = join(frozenFolder, "builds", lastRelease, "api");
  const left = readdirSync(released).flatMap((name) => {
    const current = join(root, "test/api/testdata", name);
    return linesThatLeft(linesOf(released, name), existsSync(current) ? linesOf(current) : []);
  });
  const advice = 'Say in an "Upgrading" list of CHANGELOG.md what to search for, and what to write instead.';
  expect(upgradingListAfter(lastRelease) === "" ? left : [], advice).toEqual([]);
});

it("takes the list only from the successor of a release", () => {
  const list = (row: string): string =>
    `### Upgrading\n\n| Search for | Write instead |\n|---|---|\n${row}\n`;
  const changelog = (second: string): string =>
    `# Changelog\n## 3\n${list("| c |")}## 2, unreleased\n${second}## 1\n${list("| a |")}`;
  expect(upgradingListAfter("1", changelog(list("| b |")))).toBe("| b |");
  expect(upgradingListAfter("1", changelog(list("")))).toBe("");
  expect(upgradingListAfter("1", changelog("### Added\n| b |\n"))).toBe("");
  expect(upgradingListAfter("3", changelog(""))).toBe("");
});
