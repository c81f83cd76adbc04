/**
 * Runs many simulator seeds on all cores, for each layer and profile:
 *
 *   node test/search/seeds.js --seeds A..B [--out FOLDER]
 *
 * After a violation, the minimized schedule is saved in FOLDER and the run continues with the next seed.
 */
import { spawn } from "node:child_process";
import { mkdirSync, mkdtempSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";

const root = join(import.meta.dirname, "..", "..");
const command = join(root, "packages", "cli", "bin", "quorate.js");

/** The `quorate sim` options of each run, and the fraction of the seed range that it covers. */
const plans = [
  { options: ["--layer", "store", "--nodes", "5"], share: 1 },
  { options: ["--layer", "raft", "--nodes", "5"], share: 1 },
  { options: ["--layer", "store", "--nodes", "3"], share: 0.5 },
  { options: ["--layer", "raft", "--nodes", "7"], share: 0.5 },
  { options: ["--layer", "store", "--nodes", "5", "--profile", "churn"], share: 1 },
  ...["network", "partitions", "disks", "crashes", "pauses", "leases"].map((profile) => ({
    options: ["--layer", "store", "--nodes", "5", "--profile", profile],
    share: 0.2,
  })),
];

function rangeOf(given) {
  const [, from, to] = /^(\d+)\.\.(\d+)$/.exec(given) ?? [];
  if (from === undefined || Number(from) > Number(to)) {
    process.stderr.write(`--seeds must be A..B with A at most B. Received "${given}".\n`);
    process.exit(2);
  }
  return { from: Number(from), to: Number(to) };
}

/** Runs until the first violation. Returns that violation, if any, and the summary. */
async function runOnce(options, from, to, folder) {
  const args = [command, "sim", ...options, "--seeds", `${from}..${to}`, "--minimize", "--json"];
  const child = spawn(process.execPath, args, { cwd: folder, stdio: ["ignore", "pipe", "inherit"] });
  let violated;
  let summary;
  for await (const line of createInterface({ input: child.stdout })) {
    const result = JSON.parse(line);
    if (result.violation != null) violated = result;
    if (result.eventsPerS !== undefined) summary = result;
  }
  if (summary === undefined)
    throw new Error(`quorate sim ${args.slice(2).join(" ")} ended without its summary`);
  return { violated, summary };
}

const { values } = parseArgs({ options: { seeds: { type: "string" }, out: { type: "string" } } });
const { from, to } = rangeOf(values.seeds);
const folder = resolve(values.out ?? mkdtempSync(join(tmpdir(), "quorate-nightly-")));
mkdirSync(folder, { recursive: true });
let violations = 0;
for (const { options, share } of plans) {
  const last = from + Math.max(1, Math.round((to - from + 1) * share)) - 1;
  for (let next = from; next <= last; ) {
    const { violated, summary } = await runOnce(options, next, last, folder);
    process.stdout.write(
      `${options.join(" ")} --seeds ${next}..${violated?.seed ?? last}: ${summary.events} events, ` +
        `${Math.round(summary.eventsPerS)} events/s\n`,
    );
    if (violated === undefined) break;
    violations += 1;
    process.stdout.write(
      `  seed ${violated.seed}: ${violated.violation.invariant}: ${violated.violation.message}\n`,
    );
    next = violated.seed + 1;
  }
}
process.stdout.write(`${violations} violations${violations === 0 ? "" : `, their schedules in ${folder}`}\n`);
process.exitCode = violations === 0 ? 0 : 1;
