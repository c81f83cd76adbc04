/**
 * The load generator process: `node load.js CLIENT CHECKOUT`. It reads one `Job` per line and prints one `Timings` per
 * line. Later jobs reuse the same connections and operation until a "close" job arrives. Any failed operation ends the
 * process.
 */
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { type Client, type ClientName, clients, type Job, type Operation } from "./clients.ts";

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

process.on("uncaughtException", (error) => {
  console.error(String(error));
  process.exit(1);
});
const [name, checkout] = process.argv.slice(2) as [ClientName, string];
const open: Client[] = [];
const operations: Operation[] = [];
for await (const line of createInterface({ input: process.stdin })) {
  const job: Job = JSON.parse(line);
  if (job.op === "close") {
    await Promise.all(open.splice(0).map((client) => client.close()));
    operations.length = 0;
    console.log(JSON.stringify({ seconds: 0, micros: [] }));
    continue;
  }
  while (open.length < job.connections) {
    const client = await clients[name](job, checkout);
    const prepare = client.operations[job.op];
    if (prepare === undefined) throw new Error(`The ${name} client has no operation "${job.op}".`);
    open.push(client);
    operations.push(await prepare());
  }
  console.log(JSON.stringify(await run(job, operations)));
}
process.exit(0);
