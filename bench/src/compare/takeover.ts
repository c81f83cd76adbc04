/** Measures how long a waiting process needs to take over from a holder that was killed or frozen. */
import { setTimeout as sleep } from "node:timers/promises";
import { holderTtlMs } from "./clients.ts";
import { Peer } from "./peers.ts";
import { scratch } from "./processes.ts";
import { openTunnels } from "./tunnel.ts";

let serial = 0;

/** `op` finishes when its process holds the work. `takenMs` resolves with the time at which `waiter` has it. */
async function contend(holder: Peer, waiter: Peer, op: string): Promise<{ takenMs: Promise<number> }> {
  // Each run has a new name, so it measures a first crash.
  const job = { op, callers: 1, keys: ++serial };
  await Promise.all([holder.run(job), waiter.run({ ...job, count: 0 })]);
  const takenMs = waiter.run(job).then(() => performance.now());
  // The signal comes at a random time between two renewals.
  if (await Promise.race([takenMs, sleep(200 + (Math.random() * holderTtlMs) / 3)])) {
    throw new Error("Two processes hold the work.");
  }
  return { takenMs };
}

/** Returns Infinity if nothing has moved after three TTLs. */
export async function takeoverMs(
  { spec, servers }: Peer,
  op: string,
  signal: NodeJS.Signals,
): Promise<number> {
  const endpoints = servers.indexes.map((index) => servers.endpoint(index));
  const tunnels = spec.isRemote ? openTunnels("outside", scratch, endpoints) : [];
  const holder = new Peer(spec, servers);
  const waiter = new Peer(spec, servers);
  try {
    const { takenMs } = await contend(holder, waiter, op);
    const startMs = performance.now();
    holder.generator.process.kill(signal);
    return (await Promise.race([takenMs, sleep(3 * holderTtlMs, Infinity, { ref: false })])) - startMs;
  } finally {
    await Promise.all([holder.stop(), waiter.stop()]);
    for (const tunnel of tunnels) tunnel.close();
  }
}

export type Victim = "follower" | "leader" | "restarted";

/** Kills an embedded replica. If it is "restarted" at once, the time counts from the end of its `join()`. */
export async function replicaTakeoverMs(
  { spec, servers }: Peer,
  op: string,
  victim: Victim,
): Promise<number> {
  await servers.findLeader();
  const index = servers.afterLeader(victim === "leader" ? 0 : 1);
  const holder = new Peer(spec, servers, index);
  const waiter = new Peer(spec, servers, servers.afterLeader(2));
  const { takenMs } = await contend(holder, waiter, op);
  holder.generator.process.kill("SIGKILL");
  if (victim === "restarted") await servers.embed(index);
  const startMs = performance.now();
  // The work may have moved before `join()` resolved.
  const tookMs = Math.max(0, (await takenMs) - startMs);
  await waiter.disconnect();
  if (victim !== "restarted") await servers.embed(index);
  return tookMs;
}
