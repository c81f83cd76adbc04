/** The list of all frozen files, in the format of `sha256sum`. Lines are only ever added to it. */
import { createHash } from "node:crypto";
import { appendFileSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { filesBelow, root } from "../tidy/repoFiles.ts";

export const frozenFolder: string = join(root, "test/golden/frozen");
const listPath = join(root, "test/golden/frozen.sha256");

export const listedChecksums = (): string[] => readFileSync(listPath, "utf8").trim().split("\n");

export function checksumsIn(folder: string): string[] {
  return filesBelow(folder).map(({ path }) => {
    const hash = createHash("sha256").update(readFileSync(join(root, path)));
    return `${hash.digest("hex")}  ${path}`;
  });
}

/** Lets `record` fill a new folder, and lists its files. Refuses a folder that is listed, even if it was deleted. */
export async function addFixtures(name: string, record: (folder: string) => Promise<void>): Promise<void> {
  if (listedChecksums().some((line) => line.includes(`/frozen/${name}/`))) {
    throw new Error(`test/golden/frozen/${name} is frozen, and must not be recorded again.`);
  }
  const folder = join(frozenFolder, name);
  // An interrupted recording may have left files.
  rmSync(folder, { recursive: true, force: true });
  mkdirSync(folder, { recursive: true });
  await record(folder);
  appendFileSync(listPath, `${checksumsIn(folder).join("\n")}\n`);
}
