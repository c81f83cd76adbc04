/**
 * Measures how `checkService`, with default options, finds the bug of each service in test/sim/service/entries.
 *
 *   pnpm bench service [seeds] [app]...
 *
 * The default is 10 search seeds. A service is named by the start of its file name. Each search runs in its own
 * process, as a single test would, and its CPU time includes loading, shrinking and writing the timeline. A service
 * that needs a server runs only if POSTGRES_URL is set, or if Redis is installed. The server's time is not counted.
 */
import { execFileSync, spawnSync } from "node:child_process";
import { readdirSync, readFileSync } from "node:fs";
import { median } from "./compare/results.ts";

const entries = new URL("../../test/sim/service/entries/", import.meta.url);
const targetCpuS = 10;

interface Search {
  readonly cpuS: number;
  /** `runs` is 0 if the bug occurs before the first run with faults. */
  readonly bug: { readonly faults: number; readonly runs: number } | undefined;
}

function search(file: string, seed: number): Search {
  const given = ["search.js", file, "buggy", String(seed)];
  const output = execFileSync(process.execPath, given, { cwd: entries, encoding: "utf8" });
  const [, faults = 0, runs] = /" fails with(?: (\d+))?.*, run (\d+)\)/.exec(output) ?? [];
  return {
    cpuS: Number(/^CPU: (\S+)/m.exec(output)?.[1]),
    bug: runs === undefined ? undefined : { faults: Number(faults), runs: Number(runs) },
  };
}

function summary(searches: readonly Search[]): string {
  const bugs = searches.flatMap(({ bug }) => bug ?? []);
  const runs = bugs.map((bug) => bug.runs);
  const cpuS = searches.map((each) => each.cpuS);
  return JSON.stringify({
    found: `${bugs.length}/${searches.length}`,
    maxFaults: Math.max(...bugs.map(({ faults }) => faults)),
    medianRuns: median(runs),
    maxRuns: Math.max(...runs),
    medianCpuS: Number(median(cpuS).toFixed(1)),
    maxCpuS: Number(Math.max(...cpuS).toFixed(1)),
  });
}

const [seeds = "10", ...names] = process.argv.slice(2);
const known = readdirSync(new URL("checks", entries));
const files = known.filter((file) => names.length === 0 || names.some((name) => file.startsWith(name)));
if (!/^[1-9]\d*$/.test(seeds) || files.length === 0) {
  throw new Error(`Expected a number of seeds, followed by any of ${known.join(", ")}.`);
}
execFileSync("npm", ["install", "--no-package-lock", "--ignore-scripts", "--no-audit"], { cwd: entries });
const requirements = [
  ["POSTGRES_URL", Boolean(process.env.POSTGRES_URL)],
  ["redis()", ["redis-server", "valkey-server"].some((name) => spawnSync(name, ["--version"]).status === 0)],
] as const;
const all: Search[] = [];
for (const file of files) {
  const check = readFileSync(new URL(`checks/${file}`, entries));
  const [missing] = requirements.find(([need, isMet]) => !isMet && check.includes(need)) ?? [];
  if (missing !== undefined) {
    console.log(`${file}: skipped, because it needs a server for ${missing}`);
    continue;
  }
  const searches = Array.from({ length: Number(seeds) }, (_, at) => search(file, at + 1));
  console.log(`${file}: ${summary(searches)}`);
  all.push(...searches);
}
console.log(`all: ${summary(all)} (target: a median of at most ${targetCpuS} CPU seconds)`);
