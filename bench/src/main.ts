/** The command `pnpm bench`. See docs/internals/benchmarks.md. */
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { availableParallelism, cpus } from "node:os";
import { resolve } from "node:path";
import { Command, InvalidArgumentError } from "commander";
import { peerSpecs } from "./compare/peers.ts";
import { Child, root, script } from "./compare/processes.ts";
import { cell, writeOverview, writeReport, writeTables } from "./compare/report.ts";
import { emptyResult, type Result, type Results } from "./compare/results.ts";
import { Runner } from "./compare/runner.ts";
import { type Sizes, scenarios } from "./compare/scenarios.ts";
import { wideScenarios } from "./wide/scenarios.ts";

interface Options extends Sizes {
  readonly runs: number;
  readonly seconds: number;
  readonly warmUp: number;
  readonly out: string;
  readonly peers?: string;
  readonly baseline?: string;
  readonly merge?: string[];
  readonly readme?: boolean;
}

/** Programs that print their own results. */
const standalone = [
  "failover",
  "fence",
  "footprint",
  "import",
  "isolation",
  "leases",
  "limits",
  "machines",
  "restart",
  "schedules",
  "service",
  "sim",
  "snapshots",
  "start",
  "ttl",
];

const positive =
  (step?: number) =>
  (text: string): number => {
    const value = Number(text);
    if (value > 0 && Number.isFinite(value) && (step === undefined || value % step === 0)) return value;
    throw new InvalidArgumentError(`Expected a positive ${step ? `multiple of ${step}` : "number"}.`);
  };

const command: Command = new Command("pnpm bench")
  .argument(
    "[names...]",
    'groups or scenarios, "all", or "report" to measure nothing (default: takeover table)',
  )
  .option("--runs <count>", "interleaved runs per scenario", positive(1), 20)
  .option("--seconds <seconds>", "the duration of one run", positive(), 0.25)
  .option("--warm-up <factor>", "multiply the limit of each warm-up", positive(), 1)
  .option("--keys <count>", "preloaded keys", positive(1_000), 100_000)
  .option("--max-keys <count>", 'the largest store of the group "keys"', positive(1_000), 1_000_000)
  .option("--soak-seconds <seconds>", 'the duration of "soak" per peer', positive(), 600)
  .option("--peers <names>", "run only these peers, separated by commas, and start them in this order")
  .option("--baseline <directory>", "add another built checkout of Quorate as a peer")
  .option("--out <directory>", "where results are added to those of earlier invocations", "bench-results")
  .option("--merge <files...>", "also add the results of these JSON files")
  .option("--readme", "update the README's plot and the tables in docs/performance.md")
  .addHelpText("after", () => `\n${listNames()}`);

const allScenarios = () => [...scenarios(command.opts<Options>()), ...wideScenarios()];

function listNames(): string {
  const groups: Record<string, string> = {};
  for (const { group, id } of allScenarios()) {
    groups[group] = `${groups[group] ?? `  ${group}:`} ${id}`;
  }
  return `Groups and scenarios:\n${Object.values(groups).join("\n")}\nStandalone, followed by its arguments: ${standalone.join(" ")}`;
}

const options = command.parse().opts<Options>();
const mainGroups = ["takeover", "table"];
const [first = "", ...rest] = command.args.length > 0 ? command.args : mainGroups;
const [names, args] = standalone.includes(first) ? [[first], rest] : [[first, ...rest], []];
const isChosen = (...aliases: string[]): boolean => ["all", ...aliases].some((name) => names.includes(name));
const known = allScenarios();
for (const name of names) {
  if (!["all", "report", ...standalone, ...known.flatMap(({ id, group }) => [id, group])].includes(name)) {
    command.error(`Unknown name "${name}". ${listNames()}`);
  }
}
if (options.baseline && !existsSync(`${options.baseline}/packages/cli/dist`)) {
  command.error(`${options.baseline} is not a built checkout of Quorate.`);
}
const specs = peerSpecs(options.baseline && resolve(options.baseline));
const peers = (options.peers?.split(",") ?? Object.keys(specs)).map((name) => [
  name,
  specs[name] ?? command.error(`Unknown peer "${name}". The peers are ${Object.keys(specs).join(", ")}.`),
]);

const file = `${options.out}/results.json`;
const results: Results = {};
for (const path of [...(existsSync(file) ? [file] : []), ...(options.merge ?? [])]) {
  Object.assign(results, JSON.parse(readFileSync(path, "utf8")));
}
const save = (): void => writeFileSync(file, `${JSON.stringify(results, undefined, 2)}\n`);
mkdirSync(options.out, { recursive: true });
save();

const machine = `Servers and load share ${availableParallelism()} cores (${cpus()[0]?.model}), Node.js ${process.version}`;
const method = `By default, ${options.runs} runs of ${options.seconds} s with 3 nodes, ${options.keys.toLocaleString("en-US")} keys and 256-byte values`;
const runner = new Runner(Object.fromEntries(peers), options.runs, options.seconds, options.warmUp);
const chosen = known.filter(({ id, group }) => isChosen(id, group));
for (const [index, scenario] of chosen.entries()) {
  const { id, group, title, unit } = scenario;
  process.stderr.write(
    `[${index + 1}/${chosen.length}, ${Math.round(process.uptime())} s] ${title} (${unit}) `,
  );
  const result = emptyResult({
    group,
    title,
    unit,
    conditions: group === "wide" ? [machine] : [machine, method],
  });
  await runner.run(scenario, result, results);
  results[id] = result;
  save();
  console.error();
  for (const peer of Object.keys({ ...result.samples, ...result.problems })) {
    console.error(`  ${peer.padEnd(16)}${result.problems[peer] ?? cell(result, peer).replaceAll("*", "")}`);
  }
  const warmUps = Object.entries(result.warmUpSeconds).map(([peer, seconds]) => `${peer} ${seconds} s`);
  if (warmUps.length > 0) console.error(`  Warm-up: ${warmUps.join(", ")}`);
}
await runner.stop();

for (const name of standalone.filter((each) => isChosen(each))) {
  console.error(`Running ${name}`);
  const baseline = name === "footprint" && options.baseline ? ["--baseline", resolve(options.baseline)] : [];
  const child = new Child(script(`../${name}`, ...args, ...baseline));
  // These benchmarks need SIGINT, so that they can stop the process groups that they created.
  if (name === "start" || name === "footprint") child.killSignal = "SIGINT";
  let output = "";
  child.process.stderr.pipe(process.stderr);
  child.process.stdout.on("data", (text) => {
    output += text;
    process.stderr.write(text);
  });
  await once(child.process, "exit");
  await child.kill();
  const status = child.process.exitCode ?? child.process.signalCode;
  const problems = status === 0 ? {} : { [name]: `failed: exit status ${status}` };
  if (status !== 0) process.exitCode = 1;
  results[name] = {
    ...emptyResult({ group: name, title: name, unit: "", conditions: [machine] }),
    problems,
    output,
  };
  save();
}

console.log(`\n${writeReport(results, options.out)}\nThe report, JSON and plots are in ${options.out}.`);
if (options.readme) {
  const rowsOf = (name: string): Result[] =>
    known
      .filter(({ group }) => group === name)
      .map(({ id }) => results[id] ?? command.error(`The README needs a result for ${id}.`));
  // These groups have their own sections, so they can be updated alone.
  const separate = ["embedded", "hosts", "jobs", "wide"];
  for (const name of separate.filter((each) => Object.values(results).some(({ group }) => group === each))) {
    const rows = rowsOf(name);
    // The calls of embedded replicas have other columns than their takeovers.
    const calls = rows.filter((row) => "etcd3" in { ...row.samples, ...row.problems });
    const tables = [rows.filter((row) => !calls.includes(row)), calls].filter(({ length }) => length > 0);
    writeTables(name, tables, root);
  }
  const groupOf = (name: string): string => known.find(({ id }) => id === name)?.group ?? name;
  const hasMain = Object.values(results).some(({ group }) => mainGroups.includes(group));
  if (hasMain && !names.every((name) => separate.includes(groupOf(name)))) {
    writeTables("bench", mainGroups.map(rowsOf), root);
    writeOverview(results, root);
  }
}
