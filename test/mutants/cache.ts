/**
 * Remembers the test and the seed that last killed each mutant, by id. The file is not tracked, because any change of
 * timing can make a seed stale. A missing or stale entry only costs time.
 */
import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { root } from "./sources.ts";

interface Cache {
  readonly seeds: Record<string, number>;
  readonly titles: Record<string, string>;
}

const file = join(root, "node_modules/.cache/quorate/mutants.json");

export function readCache(): Cache {
  return existsSync(file) ? JSON.parse(readFileSync(file, "utf8")) : { seeds: {}, titles: {} };
}

export function updateCache(change: (cache: Cache) => void): void {
  const cache = readCache();
  change(cache);
  mkdirSync(dirname(file), { recursive: true });
  // Another process may be reading the file.
  writeFileSync(`${file}.${process.pid}`, JSON.stringify(cache));
  renameSync(`${file}.${process.pid}`, file);
}
