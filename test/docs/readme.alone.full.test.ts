/** Follows the README from top to bottom, in a new project that installs the tarballs. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { freePortBlock } from "quorate/internal/freePorts";
import { afterAll, beforeAll, expect, it } from "vitest";
import { until } from "../harness/real/waiting.ts";
import { emptyProject, env, run } from "../packaging/project.ts";
import { root } from "../tidy/repoFiles.ts";
import { type CodeBlock, codeBlocksOf } from "./codeBlocks.ts";

const unused = new Set<CodeBlock>(codeBlocksOf("README.md", readFileSync(`${root}/README.md`, "utf8")));
const project = `${emptyProject()}/my-service`;
const started: ChildProcess[] = [];
let basePort: number;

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
  // A prepared release has no such block, and its packages are not in the registry yet.
  const pack =
    take("pnpm@12 tarballs") ||
    "node scripts/tarballs.js ../my-service && cd ../my-service && npm init --yes";
  await shell(pack.replaceAll("../my-service", project), root);
  const tarball = (name: RegExp) => `./${readdirSync(project).find((file) => name.test(file))}`;
  const tarballs = `${tarball(/^quorate-\d/)} ${tarball(/^quorate-sim/)}`;
  await shell(take("npm install").replace("quorate @quorate/sim", tarballs));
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

it("rejects the write of a replaced holder", async () => {
  expect(await node(take("billed by A"))).toBe("STALE_TERM\nbilled by B true\n");
});

it("bills each invoice once in three replicas, through a stop of the leader and a restart of all", async () => {
  writeFileSync(`${project}/replica.mjs`, take("peers"));
  const startAll = () => new Map(["a", "b", "c"].map((id) => [id, start(`node replica.mjs ${id}`, project)]));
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
  expect(output.slice(0, output.indexOf("\n\n") + 1)).toBe(take("TIME"));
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
