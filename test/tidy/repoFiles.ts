/**
 * Reads the repository's files, except dependencies and build output. Does not use git, so the checks also
 * work in an unpacked archive.
 */
import { readdirSync, readFileSync } from "node:fs";
import { join, relative, sep } from "node:path";

export interface RepoFile {
  /** Relative to the repository root, with `/` as the separator. */
  readonly path: string;
  readonly text: string;
}

export const root: string = join(import.meta.dirname, "..", "..");

const ignoredFolders = new Set([
  ".git",
  "node_modules",
  "dist",
  "quorate-data",
  "jepsen-results",
  "search-results",
  "coverage",
]);
const ignoredFiles = new Set(["pnpm-lock.yaml", "LICENSE"]);

/** Every file below `folder`, sorted by path. */
export function filesBelow(folder: string): RepoFile[] {
  const files: RepoFile[] = [];
  for (const entry of readdirSync(folder, { withFileTypes: true })) {
    if (ignoredFolders.has(entry.name)) continue;
    const path = join(folder, entry.name);
    if (entry.isDirectory()) files.push(...filesBelow(path));
    else if (entry.isFile() && !ignoredFiles.has(entry.name)) {
      files.push({ path: relative(root, path).split(sep).join("/"), text: readFileSync(path, "utf8") });
    }
  }
  return files.sort((a, b) => (a.path < b.path ? -1 : 1));
}

export function isCode(file: RepoFile): boolean {
  return file.path.endsWith(".ts");
}
