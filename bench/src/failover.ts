/**
 * Measures how long writes stall when the leader is killed, paused or stopped, and checks that a full load causes no
 * election. Exits with code 1 if a bound is exceeded, so run it on an idle machine.
 *
 *   pnpm bench failover [rounds]
 *
 * A gap is the time between two acknowledged writes at the client, so it includes leader discovery and the write
 * interval. The bounds allow for slow disks and processors.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "@quorate/client";
import { startNodes } from "./localNodes.ts";

const rounds = Number(process.argv[2] ?? 10);
const writeIntervalMs = 4;
const cases = [
  { signal: "SIGKILL", size: 3, medianMs: 80, maxMs: 300 },
  { signal: "SIGKILL", size: 5, medianMs: 200, maxMs: 600 },
  { signal: "SIGSTOP", size: 3, medianMs: 350, maxMs: 1_000 },
  { signal: "SIGTERM", size: 3, medianMs: 60, maxMs: 200 },
] as const;

/** Starts a cluster, signals its leader and returns the longest gap among the next 100 writes. */
async function measureGap(signal: NodeJS.Signals, size: number): Promise<number> {
  const cluster = await startNodes(size);
  try {
    await using client = connect({ endpoints: cluster.endpoints, requestTimeoutMs: 60_000 });
    const write = async (): Promise<void> => {
      await sleep(writeIntervalMs);
      await client.kv.put("key", "value");
    };
    // Write for long enough that the client also connects to the other members.
    for (let count = 0; count < 300; count += 1) await write();
    const status = await client.status();
    const pid = status.nodes.find(({ id }) => id === status.leader)?.pid;
    const leader = cluster.nodes.find((node) => node.pid === pid);
    if (leader === undefined) throw new Error("The cluster has no leader.");
    leader.kill(signal);
    let longestMs = 0;
    for (let count = 0; count < 100; count += 1) {
      const startMs = performance.now();
      await write();
      longestMs = Math.max(longestMs, performance.now() - startMs);
    }
    return Math.round(longestMs);
  } finally {
    for (const node of cluster.nodes) node.kill("SIGCONT");
    await cluster.stop();
  }
}

/** Returns true if the term stays the same while 256 writes are kept in flight for 15 seconds. */
async function keepsLeaderUnderLoad(): Promise<boolean> {
  const cluster = await startNodes();
  try {
    await using client = connect({ endpoints: cluster.endpoints, requestTimeoutMs: 60_000 });
    await client.kv.put("key", "value");
    const { raftTerm: term } = await client.status();
    const endMs = performance.now() + 15_000;
    let serial = 0;
    const writers = Array.from({ length: 256 }, async () => {
      while (performance.now() < endMs) await client.kv.put(`key/${serial++}`, "value");
    });
    await Promise.all(writers);
    return (await client.status()).raftTerm === term;
  } finally {
    await cluster.stop();
  }
}

function report(isOk: boolean, text: string): void {
  process.stdout.write(`${isOk ? "ok  " : "FAIL"} ${text}\n`);
  if (!isOk) process.exitCode = 1;
}

for (const { signal, size, medianMs, maxMs } of cases) {
  const gaps: number[] = [];
  for (let round = 0; round < rounds; round += 1) gaps.push(await measureGap(signal, size));
  const median = gaps.toSorted((a, b) => a - b)[Math.floor(gaps.length / 2)] ?? Number.NaN;
  const max = Math.max(...gaps);
  report(
    median <= medianMs && max <= maxMs,
    `${signal}, ${size} nodes: median gap ${median} ms (bound ${medianMs}), maximum ${max} ms (bound ${maxMs})`,
  );
}
report(await keepsLeaderUnderLoad(), "a full load causes no election");
