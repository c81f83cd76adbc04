/** Rules for the source tree as a whole: no import cycles and no oversized folders. */
import { posix } from "node:path";
import { importResolver } from "./layers.ts";
import { isCode, type RepoFile } from "./repoFiles.ts";
import { importsOf, mask } from "./sourceText.ts";

const maxFolderFiles = 22;

/** Returns import cycles as `a → b → a`. Type imports, lazy imports and imports between packages all count. */
export function importCycles(files: readonly RepoFile[]): string[] {
  const resolve = importResolver(files);
  const sources = files.filter(({ path }) => /^(packages|jepsen-lite)\/.*\.[cm]?[jt]sx?$/.test(path));
  const unvisited = new Map(sources.map(({ path, text }) => [path, text]));
  const cycles = new Set<string>();
  const visit = (path: string, importers: readonly string[]): void => {
    const chain = [...importers, path];
    if (importers.includes(path)) cycles.add(chain.slice(importers.indexOf(path)).join(" → "));
    const text = unvisited.get(path);
    if (text === undefined) return;
    unvisited.delete(path);
    for (const { specifier } of importsOf(mask(text))) {
      const target = resolve(path, specifier);
      if (target !== undefined) visit(target, chain);
    }
  };
  for (const { path } of sources) visit(path, []);
  return [...cycles];
}

/** Returns the folders in any `src` tree that directly contain too many source files. */
export function oversizedFolders(files: readonly RepoFile[]): string[] {
  const counts = new Map<string, number>();
  for (const { path } of files.filter(isCode)) {
    const folder = posix.dirname(path);
    if (path.includes("/src/")) counts.set(folder, (counts.get(folder) ?? 0) + 1);
  }
  return [...counts]
    .filter(([, count]) => count > maxFolderFiles)
    .map(
      ([folder, count]) =>
        `${folder}: ${count} files, at most ${maxFolderFiles}: merge files or add subfolders`,
    );
}
