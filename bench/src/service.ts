/**
 * Measures how `checkService`, with default options, finds the bug of each application in test/sim/service/apps.
 *
 *   pnpm bench service [seeds] [app]...
 *
 * The default is 10 search seeds. An application is named by the start of its file name. Each search runs in its own
 * process, as a single test would, and its CPU time includes compilation, shrinking and writing the timeline.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { checkService } from "@quorate/sim/property";
import { median } from "./compare/results.ts";

const apps = new URL("../../test/sim/service/apps/", import.meta.url);
const targetCpuS = 10;

interface Search {
  readonly cpuS: number;
  /** `runs` is 0 if the bug occurs before the first run with faults. */
  readonly bug: { readonly faults: number; readonly runs: number } | undefined;
}

async function search(file: string, seed: number): Promise<Search> {
  const app = await import(new URL(file, apps).href);
  const start = process.cpuUsage();
  const bug = await checkService<{ isOpen: boolean }>({
    seed,
    state: app.createState,
    replica: ({ cluster, state, name }) => app.buggy(cluster, state, name),
    endLoad(state) {
      state.isOpen = false;
    },
    [app.always ? "always" : "eventually"]: { [app.invariant]: app.always ?? app.eventually },
  }).then(
    () => undefined,
    (error) => {
      if (!error.message.startsWith(`"${app.invariant}" fails`)) throw error;
      return {
        faults: error.replay.split("/").length - 2,
        runs: Number(/, run (\d+)\)/.exec(error.message)?.[1]),
      };
    },
  );
  const { user, system } = process.cpuUsage(start);
  return { cpuS: (user + system) / 1e6, bug };
}

async function measure(file: string, seeds: number): Promise<readonly Search[]> {
  const searches: Search[] = [];
  for (let seed = 1; seed <= seeds; seed += 1) {
    const child = fork(import.meta.filename, ["--search", file, String(seed)]);
    child.on("message", (result) => searches.push(result as Search));
    await once(child, "close");
    if (searches.length < seed) throw new Error(`The search of ${file} with seed ${seed} has failed.`);
  }
  return searches;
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

const [first = "10", ...rest] = process.argv.slice(2);
if (first === "--search") {
  const result = await search(String(rest[0]), Number(rest[1]));
  process.send?.(result);
} else {
  const known = readdirSync(apps).filter((file) => /^\d/.test(file));
  const files = known.filter((file) => rest.length === 0 || rest.some((name) => file.startsWith(name)));
  if (!/^[1-9]\d*$/.test(first) || files.length === 0)
    throw new Error(`Expected a number of seeds, followed by any of ${known.join(", ")}.`);
  const all: Search[] = [];
  for (const file of files) {
    const searches = await measure(file, Number(first));
    console.log(`${file}: ${summary(searches)}`);
    all.push(...searches);
  }
  console.log(`all: ${summary(all)} (target: a median of at most ${targetCpuS} CPU seconds)`);
}
