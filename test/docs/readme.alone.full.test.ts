/** Follows the README from top to bottom, in a new project that installs the last commit from Git. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { until } from "../harness/real/waiting.ts";
import { emptyProject, env, install, run, tarball } from "../packaging/project.ts";
import { root } from "../tidy/repoFiles.ts";
import { type CodeBlock, codeBlocksOf } from "./codeBlocks.ts";

const unused = new Set<CodeBlock>(codeBlocksOf("README.md", readFileSync(`${root}/README.md`, "utf8")));
const project = emptyProject();
const withTarball = emptyProject();
const started: ChildProcess[] = [];
let basePort: number;
let replica: string;

/** Returns the text of the block that contains `part`, with this test's ports, or "" if there is none. */
function take(part: string): string {
  const block = [...unused].find(({ text }) => text.includes(part));
  if (block === undefined) return "";
  unused.delete(block);
  return block.text.replace(/(?<=127\.0\.0\.1:)710(\d)/g, (_, last) => String(basePort + Number(last) - 1));
}

const shell = (script: string, cwd: string = project) =>
  run("bash", ["--norc", "-euo", "pipefail", "-c", script], cwd);

function node(program: string): Promise<string> {
  writeFileSync(`${project}/example.mjs`, program);
  return shell("node example.mjs");
}

/** Starts a command in its own process group, as a terminal does. */
function start(command: string, cwd: string) {
  const child = spawn("bash", ["-c", `exec ${command} 2>&1`], { cwd, env, detached: true });
  started.push(child);
  const terminal = {
    output: "",
    closed: once(child, "close"),
    signal: (name: string) => process.kill(-child.pid!, name),
  };
  child.stdout.on("data", (text) => (terminal.output += text));
  return terminal;
}

type Terminal = ReturnType<typeof start>;

beforeAll(async () => {
  basePort = await freePortBlock(8);
  // A prepared release installs from the registry, which does not have it yet.
  await shell(take("npm install").replace(/\S*quorate$/m, `git+file://${root}`));
  await shell(`npm install --save-dev ${await tarball("quorate-sim")} fast-check@4 @types/node@20`);
  await install(withTarball, [await tarball("quorate")]);
  replica = take("peers");
}, 600_000);

afterAll(() => {
  for (const child of started) {
    if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid!, "SIGKILL");
  }
});

it("starts a cluster that serves the command line", async () => {
  const [startCommand, testCommand] = take("pnpm@12 start").replace(/ +#.*/g, "").split("\n");
  // The gate runs the second command.
  expect(testCommand).toBe("npx --yes pnpm@12 test");
  const cluster = start(`${startCommand} --ephemeral --base-port ${basePort}`, root);
  await until("the cluster is ready", () => cluster.output.includes("Ready"), { withinMs: 120_000 });
  const output = await shell(`export QUORATE_ENDPOINTS=ws://127.0.0.1:${basePort}\n${take("quorate put")}`);
  expect(output).toMatch(/hello.*leader/s);
  cluster.signal("SIGINT");
  await cluster.closed;
});

it.each(["nodenext", "preserve"])("has the types of each entry point, with the module %s", async (module) => {
  const program = `import { virtualCluster } from "@quorate/sim";
    import { type Cluster, connect } from "quorate";
    import { termHeaders } from "quorate/fencing";
    import { sqlFence } from "quorate/fencing/sql";
    import { startNode } from "quorate/raft";
    export const simulated: Promise<unknown> = virtualCluster({}, async (world) => world.connect("a") satisfies Cluster);
    // @ts-expect-error
    connect(1);
    // @ts-expect-error
    termHeaders();
    // @ts-expect-error
    sqlFence("csv");
    // @ts-expect-error
    startNode(1);`;
  writeFileSync(`${project}/types.mts`, program);
  const tsc = `${root}/node_modules/.bin/tsc --strict --noEmit --target es2022 --module ${module} types.mts`;
  expect(await shell(tsc)).toBe("");
});

it("has every page that the installed README links to", () => {
  const folder = `${project}/node_modules/quorate`;
  const links = readFileSync(`${folder}/README.md`, "utf8").match(/(?<=\]\()(?!\w+:)[^)#]+/g) ?? [];
  expect(links.length).toBeGreaterThan(10);
  expect(links.filter((link) => !existsSync(`${folder}/${link}`))).toEqual([]);
});

it.each([
  ["Git", project],
  ["the tarball", withTarball],
])("bills each invoice once in three replicas from %s, through stops and restarts", async (_, folder) => {
  writeFileSync(`${folder}/replica.mjs`, replica);
  const startAll = () => new Map(["a", "b", "c"].map((id) => [id, start(`node replica.mjs ${id}`, folder)]));
  const replicas = startAll();
  const terminals = [...replicas.values()];
  const bills = () =>
    terminals
      .flatMap(({ output }, terminal) =>
        [...output.matchAll(/^(\w) billed invoice (\d+) in term (\d+)$/gm)].map(([, id, invoice, term]) => ({
          terminal,
          id: id!,
          invoice: Number(invoice),
          term: Number(term),
        })),
      )
      .sort((one, other) => one.invoice - other.invoice);
  await until("three invoices are billed", () => bills().length >= 3);
  const first = bills()[0]!;
  expect(bills()).toEqual(bills().map((_, at) => ({ ...first, invoice: at + 1 })));

  const stop = async (terminal: Terminal, signal: string): Promise<void> => {
    terminal.signal(signal);
    expect(await terminal.closed, terminal.output).toEqual([0, null]);
  };
  await stop(replicas.get(first.id)!, "SIGINT");
  await until("another replica bills twice", () => bills().filter(({ id }) => id !== first.id).length >= 2);
  for (const [id, terminal] of replicas) if (id !== first.id) await stop(terminal, "SIGINT");

  const last = bills().at(-1)!;
  const restarted = [...startAll().values()];
  terminals.push(...restarted);
  await until("billing continues", () => bills().at(-1)!.term > last.term, { withinMs: 60_000 });
  await Promise.all(restarted.map((terminal) => stop(terminal, "SIGTERM")));
  for (const [at, { terminal, invoice, term }] of bills().entries()) {
    const previous = bills()[at - 1] ?? { ...first, invoice: 0 };
    expect(invoice).toBeGreaterThan(previous.invoice);
    if (terminal === previous.terminal) expect(term).toBe(previous.term);
    else expect(term).toBeGreaterThan(previous.term);
  }
});

it("tells the story of a partition", async () => {
  const output = await shell(take("quorate sim"));
  const excerpt = take("TIME");
  expect(excerpt).not.toBe("");
  expect(output).toContain(excerpt);
});

it("passes the property, and fails it without the marked line", async () => {
  const program = take("checkSafety");
  expect(await node(program)).toBe("The account was never overdrawn.\n");
  await expect(node(program.replace(/.*Delete this line.*\n/, ""))).rejects.toSatisfy(
    ({ message }) => message.includes("The smallest case found") && message.split("\n").length < 45,
  );
});

it("has no other code block", () => {
  expect([...unused]).toEqual([]);
});
