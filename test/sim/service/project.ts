/** Services in temporary files, for the tests of entry files. */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { temporaryDirectory } from "../../harness/temporaryDirectory.ts";

export type Files = Readonly<Record<string, string>>;

/** Writes the files, and returns the path of the first. */
export function project(files: Files): string {
  const folder = temporaryDirectory();
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(`${folder}/${name}`), { recursive: true });
    writeFileSync(`${folder}/${name}`, text);
  }
  return `${folder}/${Object.keys(files)[0]}`;
}

/** The options of a search that makes only the runs that it must. */
export const brief = {
  runs: 1,
  maxFaults: 0,
  durationMs: 2_000,
  timeline: false,
  sometimes: { runs: () => true },
} as const;
