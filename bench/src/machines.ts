/**
 * Measures a machine from `defineMachine` with a large state: the cost of a query, and the pauses and elections of
 * three processes that each embed a node with the default timeouts.
 *
 *   pnpm bench machines [records] [seconds per phase]
 */

import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";
import { raftStatusOf } from "@quorate/node/internal";
import { type Cluster, connect, defineMachine, type JoinOptions, join } from "quorate";
import { freePortBlock } from "quorate/internal/freePorts";
import { LoopPauses, type WorstPauses } from "./loopPauses.ts";

type Items = Map<string, { name: string; stock: number; warehouse: string }>;

function store(items: Items, { from, count }: { from: number; count: number }): void {
  for (let at = from; at < from + count; at += 1) {
    items.set(`sku-${at}`, { name: `Item ${at}`, stock: 100, warehouse: `w${at % 20}` });
  }
}

function total(items: Items, warehouse: string): number {
  let sum = 0;
  for (const item of items.values()) if (item.warehouse === warehouse) sum += item.stock;
  return sum;
}

const inventory = defineMachine({
  name: "inventory",
  initial: (): Items => new Map(),
  apply: store,
  queries: { total },
});

async function fill(cluster: Cluster, records: number): Promise<void> {
  for (let from = 0; from < records; from += 1_000) {
    await cluster.machine(inventory).propose({ from, count: Math.min(1_000, records - from) });
  }
}

async function durationMs(call: () => unknown): Promise<number> {
  const startMs = performance.now();
  await call();
  return performance.now() - startMs;
}

async function medianMs(call: () => unknown): Promise<number> {
  const samples: number[] = [];
  while (samples.length < 201) samples.push(await durationMs(call));
  return samples.sort((a, b) => a - b)[100] as number;
}

async function compareQueries(sizes: readonly number[]): Promise<void> {
  // All plain runs come first, because the read-only view of a query changes how V8 compiles the function.
  const plain = new Map<number, number>();
  for (const count of sizes) {
    const items: Items = new Map();
    store(items, { from: 0, count });
    plain.set(count, await medianMs(() => total(items, "w3")));
  }
  for (const [count, plainMs] of plain) {
    const cluster = await join({ id: "a", machines: [inventory] });
    await fill(cluster, count);
    const machine = cluster.machine(inventory);
    const queryMs = await medianMs(() => machine.query("total", "w3"));
    await cluster.close();
    console.log(
      `${count} records: ${plainMs.toFixed(2)} ms plain, ${queryMs.toFixed(2)} ms as a query, ` +
        `ratio ${(queryMs / plainMs).toFixed(1)} (target: at most 5)`,
    );
  }
}

interface Report extends WorstPauses {
  readonly term: number;
  readonly snapshotIndex: number;
}

async function application(options: JoinOptions): Promise<void> {
  process.on("disconnect", () => process.exit());
  const cluster = await join({ ...options, machines: [inventory] });
  const pauses = new LoopPauses();
  process.on("message", () => {
    const { term, snapshot } = raftStatusOf(cluster.node);
    process.send?.({ term, snapshotIndex: snapshot?.index ?? 0, ...pauses.take() } satisfies Report);
  });
  process.send?.("started");
}

async function startReplica(options: JoinOptions) {
  const child = fork(fileURLToPath(import.meta.url), [JSON.stringify(options)]);
  const exit = once(child, "exit");
  const reply = () =>
    Promise.race([once(child, "message"), exit.then(() => Promise.reject(new Error("A node exited.")))]);
  await reply();
  return {
    async report(): Promise<Report> {
      child.send("report");
      return (await reply())[0];
    },
    async kill(): Promise<void> {
      child.kill("SIGKILL");
      await exit;
    },
  };
}

/** Runs commands, puts and `extra` until `extra` has completed once and the time is over. */
async function underLoad(client: Cluster, records: number, seconds: number, extra: () => Promise<unknown>) {
  const machine = client.machine(inventory);
  const startMs = performance.now();
  let commands = 0;
  let isOver = false;
  const slowest = async (call: () => unknown): Promise<number> => {
    let longestMs = 0;
    while (!isOver) longestMs = Math.max(longestMs, await durationMs(call));
    return Math.round(longestMs);
  };
  const [, putMs, ...commandMs] = await Promise.all([
    slowest(() => extra().then(() => (isOver = performance.now() > startMs + seconds * 1_000))),
    slowest(() => client.kv.put("key", 1)),
    ...Array.from({ length: 16 }, () =>
      slowest(() => machine.propose({ from: commands++ % records, count: 1 })),
    ),
  ]);
  const rate = Math.round((commands * 1_000) / (performance.now() - startMs));
  return { "commands/s": rate, "slowest command ms": Math.max(...commandMs), "slowest put ms": putMs };
}

async function countElections(records: number, seconds: number): Promise<void> {
  const directory = mkdtempSync(`${tmpdir()}/quorate-bench-`);
  const peers: Record<string, string> = {};
  for (const id of "abc") peers[id] = `ws://127.0.0.1:${await freePortBlock(1)}`;
  const start = (id: string) => startReplica({ id, peers, dataDir: `${directory}/${id}` });
  const replicas = await Promise.all(Object.keys(peers).map(start));
  const client = connect({ endpoints: Object.values(peers), requestTimeoutMs: 60_000 });
  const seen: Report[] = [];
  const report = async (): Promise<Report[]> => {
    const reports = await Promise.all(replicas.map((each) => each.report()));
    seen.push(...reports);
    return reports;
  };
  const highest = (field: keyof Report): number => Math.round(Math.max(...seen.map((each) => each[field])));
  const scan = () => client.machine(inventory).query("total", "w3");
  const snapshot = async (): Promise<void> => {
    const before = await report();
    while ((await report()).some(({ snapshotIndex }, at) => snapshotIndex === before[at]?.snapshotIndex)) {
      await client.kv.put("filler", new Uint8Array(100_000));
    }
  };
  const backup = async (): Promise<void> => {
    for await (const _ of (await client.snapshot()).content());
  };
  const restart = async (): Promise<void> => {
    const [at, id] = (await client.status()).leader === "a" ? [1, "b"] : [0, "a"];
    await replicas[at]?.kill();
    replicas[at] = await start(id);
    await underLoad(client, records, seconds, scan);
  };
  const phases: Record<string, () => Promise<unknown>> = {
    fill: () => fill(client, records),
    commands: () => underLoad(client, records, seconds, () => client.kv.get("key")),
    "+ scans": () => underLoad(client, records, seconds, scan),
    "+ snapshots": () => underLoad(client, records, seconds, snapshot),
    "+ backups": () => underLoad(client, records, seconds, backup),
    "follower restart": restart,
  };
  try {
    await client.kv.put("key", 1);
    await report();
    const firstTerm = highest("term");
    const rows = {} as Record<string, object>;
    for (const [name, run] of Object.entries(phases)) {
      const term = highest("term");
      seen.length = 0;
      const load = await run();
      await report();
      const pauses = { "pause ms": highest("pauseMs"), "without CPU wait": highest("ownPauseMs") };
      rows[name] = { elections: highest("term") - term, ...pauses, ...(load ?? {}) };
    }
    console.table(rows);
    console.log(`${records} records: ${highest("term") - firstTerm} elections (target: 0)`);
  } finally {
    await client.close();
    await Promise.all(replicas.map((each) => each.kill()));
    rmSync(directory, { recursive: true, force: true, maxRetries: 5 });
  }
}

const [first = "200000", seconds = "10"] = process.argv.slice(2);
if (process.send === undefined) {
  await compareQueries([50_000, Number(first)]);
  await countElections(Number(first), Number(seconds));
} else await application(JSON.parse(first));
