/** Measures how long a waiting process needs to take over from a holder that was killed or frozen. */
import { setTimeout as sleep } from "node:timers/promises";
import { holderTtlMs } from "./clients.ts";
import { Peer } from "./peers.ts";
import { scratch } from "./processes.ts";
import { openTunnels } from "./tunnel.ts";

let serial = 0;

/** `op` finishes when its process holds the work. Returns Infinity if nothing has moved after three TTLs. */
export async function takeoverMs(
  { spec, servers }: Peer,
  op: string,
  signal: NodeJS.Signals,
): Promise<number> {
  const endpoints = servers.indexes.map((index) => servers.endpoint(index));
  const tunnels = spec.isRemote ? openTunnels("outside", scratch, endpoints) : [];
  const [holder, waiter] = [new Peer(spec, servers), new Peer(spec, servers)];
  // Each run has a new name, so it measures a first crash.
  const job = { op, callers: 1, keys: ++serial };
  try {
    await Promise.all([holder.run(job), waiter.run({ ...job, count: 0 })]);
    const takenMs = waiter.run(job).then(() => performance.now());
    // The signal comes at a random time between two renewals.
    if (await Promise.race([takenMs, sleep(200 + (Math.random() * holderTtlMs) / 3)]))
      throw new Error("Two processes hold the work.");
    const startMs = performance.now();
    holder.generator.process.kill(signal);
    return (await Promise.race([takenMs, sleep(3 * holderTtlMs, Infinity, { ref: false })])) - startMs;
  } finally {
    await Promise.all([holder.generator.kill(), waiter.generator.kill()]);
    for (const tunnel of tunnels) tunnel.close();
  }
}
