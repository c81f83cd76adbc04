/** `pnpm jepsen`. Exits with 0 if the history is valid, 1 if it is not, 2 on a usage error and 130 if interrupted. */
import { randomInt } from "node:crypto";
import { mkdirSync, statSync } from "node:fs";
import { dirname, join, resolve } from "node:path";
import { Command, InvalidArgumentError, Option } from "commander";
import { analyze, formatVerdict, readHistory } from "./analysis.ts";
import type { Database } from "./database.ts";
import { databases } from "./databases/index.ts";
import type { History } from "./history.ts";
import { nemeses } from "./nemeses/index.ts";
import { mutants } from "./runner/mutants.ts";
import type { RunOptions } from "./runner/options.ts";
import { messageOf } from "./runner/recorder.ts";
import { run } from "./runner/run.ts";
import { isInstalled } from "./runner/sandbox.ts";
import { workloads } from "./workloads/index.ts";

type Flags = Partial<RunOptions> & {
  readonly profile: string;
  readonly check?: string;
  readonly json?: boolean;
};

/** These nemeses need only signals and TCP proxies. */
const defaultNemeses = [
  "kill-leader",
  "kill-all",
  "pause-leader",
  "pause-holder",
  "partition-leader",
  "partition-bridge",
  "partition-one-way",
  "reset-clients",
  "member-replace",
  "transfer",
  "malformed",
];

const profiles: Readonly<Record<string, Partial<RunOptions>>> = {
  default: {},
  embedded: { embedded: "all" },
  mixed: { nemesis: ["all"], overlap: true, embedded: "some", time: 600 },
};

const list = (text: string, previous: string[] = []): string[] => [...previous, ...text.split(",")];

function integer(min: number, max: number): (text: string) => number {
  return (text) => {
    if (/^\d+$/.test(text) && Number(text) >= min && Number(text) <= max) return Number(text);
    throw new InvalidArgumentError(`Expected an integer from ${min} to ${max}.`);
  };
}

function choice(flags: string, description: string, choices: readonly string[]): Option {
  return new Option(flags, description).choices(choices);
}

const program: Command = new Command("pnpm jepsen")
  .description("Runs workloads against a real cluster while injecting faults, then checks the history.")
  .option("--workload <names>", `comma-separated (default: all): ${Object.keys(workloads).join(", ")}`, list)
  .option(
    "--nemesis <names>",
    `comma-separated: all, none, a prefix such as partition, or ${Object.keys(nemeses).join(", ")}`,
    list,
  )
  .option(
    "--time <seconds>",
    "minimum duration; every nemesis runs at least once (default: 50)",
    integer(1, 3_600),
  )
  .option("--seed <number>", "seed for faults and operations (default: random)", integer(0, 2 ** 31 - 1))
  .addOption(choice("--nodes <count>", "cluster size, 3 by default", ["3", "5"]))
  .addOption(
    choice(
      "--profile <name>",
      "preset; mixed overlaps all nemeses for 10 minutes",
      Object.keys(profiles),
    ).default("default"),
  )
  .option("--overlap", "let two faults be active at the same time")
  .addOption(
    choice("--embedded <nodes>", "nodes that run in an application with join()", ["none", "some", "all"]),
  )
  .option("--rate <number>", "maximum operations per second (default: 250)", integer(10, 10_000))
  .option("--election-timeout <ms>", "longest election timeout (default: 300)", integer(200, 1_000))
  .option("--recovery-bound <seconds>", "time allowed to recover from a fault (default: 30)", integer(1, 600))
  .addOption(choice("--database <name>", "system under test, quorate by default", Object.keys(databases)))
  .addOption(
    choice("--mutant <name>", "test a deliberately broken build, which must fail", Object.keys(mutants)),
  )
  .option("--out <directory>", "where to write the history, report and logs (default: in jepsen-results)")
  .option("--check <path>", "check a saved history.ndjson, or its directory, instead of running a test")
  .option("--json", "print the verdict as JSON")
  .exitOverride(({ exitCode }) => process.exit(exitCode === 0 ? 0 : 2));

/** Expands `all` and prefixes. Exits if a name matches nothing. */
function expand(what: string, patterns: readonly string[], names: readonly string[]): string[] {
  const matches = patterns.flatMap((pattern) => {
    if (names.includes(pattern)) return pattern;
    const found = names.filter((name) => pattern === "all" || name.startsWith(`${pattern}-`));
    if (found.length === 0) program.error(`Unknown ${what} "${pattern}". Choose from: ${names.join(", ")}.`);
    return found;
  });
  return [...new Set(matches)];
}

function resolveOptions(flags: Flags): RunOptions {
  const isMachine = (name: string): boolean => name.startsWith("machine");
  const named = [...(flags.workload ?? []), ...(flags.nemesis ?? [])];
  const given = {
    database: "quorate",
    ...profiles[flags.profile],
    ...(named.some(isMachine) ? { embedded: "all" as const } : {}),
    ...mutants[flags.mutant ?? ""]?.options,
    ...flags,
  };
  const database = databases[given.database] as Database;
  // Only an application can run a machine, and `quorate node` cannot.
  const canRun = (name: string): boolean =>
    !isMachine(name) || (given.embedded === "all" && "machine" in database.workloads);
  const workload = expand(
    "workload",
    given.workload ?? ["all"],
    Object.keys(database.workloads).filter(canRun),
  );
  const supported = Object.keys(nemeses).filter(
    (name) => canRun(name) && (database.supports?.(name) ?? nemeses[name]?.portable),
  );
  const missingFor = (name: string): string | undefined => nemeses[name]?.missing?.(workload);
  const patterns =
    given.nemesis ?? defaultNemeses.filter((name) => supported.includes(name) && !missingFor(name));
  const nemesis = expand(
    "nemesis",
    patterns.filter((name) => name !== "none"),
    supported,
  );
  const missing = [
    ...nemesis.filter(missingFor).map((name) => `Nemesis ${name} requires ${missingFor(name)}.`),
    ...Object.entries(database.requires ?? {})
      .filter(([name]) => !isInstalled(name))
      .map(
        ([name, debian]) => `Database ${given.database} requires the program ${name} (Debian: ${debian}).`,
      ),
  ];
  if (missing.length > 0) program.error(missing.join("\n"));
  return {
    time: 50,
    seed: randomInt(1_000_000),
    rate: 250,
    embedded: "none",
    overlap: false,
    electionTimeout: 300,
    recoveryBound: 30,
    out: join("jepsen-results", new Date().toISOString().replace(/[:.]/g, "-")),
    ...given,
    nodes: Number(given.nodes ?? 3),
    workload,
    nemesis,
  };
}

/** Checks the history, prints the verdict, and returns the exit code. */
async function report(history: History, directory: string, flags: Flags): Promise<number> {
  mkdirSync(directory, { recursive: true });
  const verdict = await analyze(history, directory);
  const path = resolve(directory, "report.html");
  const text = flags.json
    ? JSON.stringify({ ...verdict, report: path })
    : `\n${formatVerdict(verdict)}\nReport: ${path}`;
  await new Promise((written) => process.stdout.write(`${text}\n`, written));
  return verdict.valid ? 0 : 1;
}

async function main(flags: Flags): Promise<number> {
  if (flags.check !== undefined) {
    const isDirectory = statSync(flags.check, { throwIfNoEntry: false })?.isDirectory();
    const file = isDirectory ? resolve(flags.check, "history.ndjson") : flags.check;
    const history = await readHistory(file).catch((error) => program.error(messageOf(error)));
    return report(history, flags.out ?? dirname(file), flags);
  }
  const options = resolveOptions(flags);
  const seed = flags.seed === undefined ? ["--seed", options.seed] : [];
  const interruption = new AbortController();
  const signals = ["SIGINT", "SIGTERM"];
  for (const signal of signals) process.on(signal, () => interruption.abort(`Interrupted by ${signal}.`));
  const history = await run(
    options,
    [program.name(), ...process.argv.slice(2), ...seed].join(" "),
    interruption.signal,
  );
  for (const signal of signals) process.removeAllListeners(signal);
  const exitCode = await report(history, options.out, flags);
  return interruption.signal.aborted ? 130 : exitCode;
}

// The exit is explicit because a run that ended early can leave a nemesis waiting on a timer.
process.exit(await main(program.parse().opts<Flags>()).catch((error) => program.error(messageOf(error))));
