/**
 * Measures the cost of each isolation mode with three applications that each embed a node. The application that hosts
 * the leader does the writing. The reported memory is the resident set of that application and any child process.
 * Results are medians of interleaved rounds.
 *
 *   pnpm bench isolation [seconds] [rounds]
 */
import { type ChildProcess, fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { type Cluster, type Isolation, type JoinOptions, join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { memoryOf, processorSeconds } from "./cpuTime.ts";

type Row = Record<string, number>;

async function putsPerSecond(cluster: Cluster, callers: number, seconds: number): Promise<number> {
  const value = "x".repeat(100);
  const startMs = performance.now();
  let puts = 0;
  const call = async (): Promise<void> => {
    while (performance.now() < startMs + seconds * 1_000) {
      await cluster.kv.put(`key/${puts++ % 1_000}`, value);
    }
  };
  await Promise.all(Array.from({ length: callers }, call));
  return (puts * 1_000) / (performance.now() - startMs);
}

function residentMb(pid: number): number {
  return memoryOf(pid).residentBytes / 1e6;
}

async function application(options: JoinOptions, seconds: number): Promise<void> {
  process.on("disconnect", () => process.exit());
  const startMs = performance.now();
  const cluster = await join(options);
  const joinMs = performance.now() - startMs;
  if (options.id !== "a") return;
  do await cluster.kv.put("ready", true);
  while (cluster.node.status().role !== "leader");
  const { nodes } = await cluster.status({ timeoutMs: 20_000 });
  const pids = [...new Set([process.pid, nodes.find(({ id }) => id === "a")?.pid as number])];
  const total = (read: (pid: number) => number): number => pids.reduce((sum, pid) => sum + read(pid), 0);
  const idleMb = total(residentMb);
  await putsPerSecond(cluster, 64, seconds); // Warms up the compiler.
  const cpuBefore = total(processorSeconds);
  const rate = await putsPerSecond(cluster, 64, seconds);
  process.send?.({
    "puts/s, 64 callers": rate,
    "CPU µs/put": ((total(processorSeconds) - cpuBefore) * 1e6) / (rate * seconds),
    "idle MB": idleMb,
    "loaded MB": total(residentMb),
    "puts/s, 1 caller": await putsPerSecond(cluster, 1, 1),
    "join() ms": joinMs,
  });
}

async function measure(isolation: Isolation, seconds: string): Promise<Row> {
  const directory = mkdtempSync(`${tmpdir()}/quorate-bench-`);
  const peers: Record<string, string> = {};
  for (const id of "abc") peers[id] = `ws://127.0.0.1:${await freePortBlock(1)}`;
  const children = Object.keys(peers).map((id) => {
    const options = {
      id,
      peers,
      isolation,
      dataDir: `${directory}/${id}`,
      priority: id === "a" ? 2 : 1,
      requestTimeoutMs: 30_000,
    };
    return fork(fileURLToPath(import.meta.url), [seconds, JSON.stringify(options)]);
  });
  const exits = children.map((child) => once(child, "exit"));
  try {
    const failure = Promise.race(exits).then(() => Promise.reject(new Error("An application exited.")));
    return (await Promise.race([once(children[0] as ChildProcess, "message"), failure]))[0];
  } finally {
    for (const child of children) child.kill();
    await Promise.all(exits);
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

function medians(rows: readonly Row[]): Row {
  const median = (name: string) =>
    rows.map((row) => row[name] ?? 0).sort((a, b) => a - b)[rows.length >> 1] ?? 0;
  return Object.fromEntries(Object.keys(rows[0] ?? {}).map((name) => [name, Math.round(median(name))]));
}

async function main(seconds: string, rounds: number): Promise<void> {
  const rows: Record<Isolation, Row[]> = { inline: [], worker: [], process: [] };
  for (let round = 0; round < rounds; round += 1) {
    for (const [isolation, results] of Object.entries(rows)) {
      results.push(await measure(isolation as Isolation, seconds));
    }
  }
  const inline = medians(rows.inline);
  const worker = medians(rows.worker);
  console.table({ inline, worker, process: medians(rows.process) });
  const ratio = Number(worker["puts/s, 64 callers"]) / Number(inline["puts/s, 64 callers"]);
  const extraMb = Math.max(
    ...["idle MB", "loaded MB"].map((name) => Number(worker[name]) - Number(inline[name])),
  );
  console.log(`worker: ${ratio.toFixed(2)} times the inline put rate (target: at least 0.7)`);
  console.log(`worker: ${extraMb} MB more memory (target: at most 60)`);
}

const [seconds = "4", argument = "3"] = process.argv.slice(2);
if (process.send === undefined) await main(seconds, Number(argument));
else await application(JSON.parse(argument), Number(seconds));
