/**
 * The load generator process: `node load.js CLIENT CHECKOUT [TUNNELS]`. It reads one `Job` per line and prints one
 * `Timings` per line. Later jobs reuse the same connections and operation until a "close" job arrives. Any failed
 * operation ends the process. After a "join" line, the process is an embedded replica, and its jobs use that node.
 */

import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import type { join } from "quorate";
import { type Client, type ClientName, clients, embedded, type JobQueue, leaderOf } from "./clients.ts";
import type { Job, Operation } from "./job.ts";
import { openTunnels } from "./tunnel.ts";

export interface Timings {
  readonly seconds: number;
  /** The latency of every operation. */
  readonly micros: readonly number[];
}

async function run(job: Job, operations: readonly Operation[]): Promise<Timings> {
  const micros: number[] = [];
  const startMs = performance.now();
  let next = 0;
  const call = async (caller: number, fromMs: number): Promise<void> => {
    await (operations[caller % operations.length] as Operation)(caller, next++);
    micros.push(Math.round((performance.now() - fromMs) * 1_000));
  };
  const loop = async (caller: number): Promise<void> => {
    const endMs = startMs + job.seconds * 1_000;
    while (next < job.count || performance.now() < endMs) await call(caller, performance.now());
  };
  const pending = job.rate > 0 ? [] : Array.from({ length: job.callers }, (_, caller) => loop(caller));
  while (next < job.rate * job.seconds) {
    // Measure latency from the scheduled start, so that it includes any delay in sending the request.
    const dueMs = startMs + (next / job.rate) * 1_000;
    if (performance.now() < dueMs) await sleep(1);
    else pending.push(call(next, dueMs));
  }
  await Promise.all(pending);
  return { seconds: (performance.now() - startMs) / 1_000, micros };
}

/** The number of messages that one round of `drain` processes. */
const roundMessages = 5_000;

/**
 * Processes a backlog with one worker per connection. Between rounds, the workers stop and the queue is refilled, which
 * is not measured. `micros` holds the gaps between messages.
 */
async function drain(job: Job, queues: readonly JobQueue[]): Promise<Timings> {
  const queue = queues[0] as JobQueue;
  const micros: number[] = [];
  let elapsedMs = 0;
  do {
    // The spare messages keep every slot busy until the round ends.
    const size = job.keys + roundMessages + job.callers;
    for (let missing = size - (await queue.size()); missing > 0; missing -= 1_000) {
      await queue.add(Math.min(missing, 1_000));
    }
    let workers: ReturnType<JobQueue["work"]>[] = [];
    await new Promise<void>((resolve) => {
      let seen = 0;
      let lastMs = 0;
      const handler = (): unknown => {
        const nowMs = performance.now();
        // Start once as many messages as there are slots have arrived, so that connecting is not measured.
        const measured = ++seen - job.callers;
        const isOver = measured > roundMessages || elapsedMs >= job.seconds * 1_000;
        if (measured > 0 && !isOver) {
          micros.push(Math.round((nowMs - lastMs) * 1_000));
          elapsedMs += nowMs - lastMs;
        }
        lastMs = nowMs;
        if (isOver || measured === roundMessages) resolve();
        return job.handlerMs ? sleep(job.handlerMs) : undefined;
      };
      workers = queues.map((each) => each.work(job.callers / queues.length, handler));
    });
    await Promise.all(workers.map((worker) => worker.close()));
  } while (elapsedMs < job.seconds * 1_000);
  return { seconds: elapsedMs / 1_000, micros };
}

/** Long enough for a worker to finish its message and wait for the next. */
const idleMs = 10;

/** Sends one message at a time to an idle worker on another connection. `micros` holds the times until the handler. */
async function dispatch(job: Job, queues: readonly JobQueue[]): Promise<Timings> {
  const [sender, receiver] = queues as [JobQueue, JobQueue];
  let started = (_atMs: number): void => {};
  const worker = receiver.work(1, () => started(performance.now()));
  const deliver = async (): Promise<number> => {
    const sentMs = performance.now();
    const [startedMs] = await Promise.all([
      new Promise<number>((resolve) => (started = resolve)),
      sender.add(1),
    ]);
    await sleep(idleMs);
    return Math.round((startedMs - sentMs) * 1_000);
  };
  // The first message also waits for the worker to connect.
  await deliver();
  const micros: number[] = [];
  const startMs = performance.now();
  while (performance.now() < startMs + job.seconds * 1_000) micros.push(await deliver());
  const seconds = (performance.now() - startMs) / 1_000;
  await worker.close();
  return { seconds, micros };
}

const queueLoads: Record<string, typeof drain> = { process: drain, dispatch };

process.on("uncaughtException", (error) => {
  console.error(String(error));
  process.exit(1);
});
const [name, checkout, tunnels] = process.argv.slice(2) as [ClientName, string, string?];
const open: Client[] = [];
const operations: Operation[] = [];
let replica: Awaited<ReturnType<typeof join>> | undefined;
for await (const line of createInterface({ input: process.stdin })) {
  const job: Job = JSON.parse(line);
  if (job.op === "join" || job.op === "role") {
    replica ??= await (await import("quorate")).join(JSON.parse(line).options);
    // The read waits until the node has caught up.
    if (job.op === "role") await replica.kv.get("probe", { timeoutMs: 60_000 });
    console.log(JSON.stringify(replica.node.status().role ?? null));
    continue;
  }
  if (job.op === "leader") {
    console.log(JSON.stringify(await leaderOf(checkout, job.endpoints, JSON.parse(line).limits)));
    continue;
  }
  if (job.op === "close") {
    if (open.length > operations.length) await open[0]?.queue?.clear();
    await Promise.all(open.splice(0).map((client) => client.close()));
    operations.length = 0;
    console.log(JSON.stringify({ seconds: 0, micros: [] }));
    continue;
  }
  if (tunnels !== undefined && open.length === 0) openTunnels("inside", tunnels, job.endpoints);
  while (open.length < job.connections) {
    const client = replica ? embedded(job, replica) : await clients[name](job, checkout);
    open.push(client);
    if (job.op in queueLoads && client.queue !== undefined) continue;
    const prepare = client.operations[job.op];
    if (prepare === undefined) throw new Error(`The ${name} client has no operation "${job.op}".`);
    operations.push(await prepare());
  }
  const queues = open.flatMap(({ queue }) => queue ?? []);
  console.log(JSON.stringify(await (queueLoads[job.op]?.(job, queues) ?? run(job, operations))));
}
process.exit(0);
