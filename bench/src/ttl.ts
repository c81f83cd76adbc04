/**
 * Measures what a short TTL costs, beside the default. Every session renews at its default interval.
 *
 *   pnpm bench ttl [seeds, default 10]
 *
 * The simulator counts the leases that live replicas lose during a fault. The CPU time is measured on real nodes.
 */
import { setTimeout as sleep } from "node:timers/promises";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { type Cluster, connect, type Lease } from "quorate";
import { shareOfOneCore } from "./cpuTime.ts";
import { startNodes } from "./localNodes.ts";

const seeds = Number(process.argv[2] ?? 10);
if (!Number.isInteger(seeds) || seeds < 1) {
  throw new Error(`The number of seeds is ${process.argv[2]}. Pass a positive integer.`);
}
const ttlsMs = [5_000, 15_000];
const longestTtlMs = Math.max(...ttlsMs);
const replicas = ["n1", "n2", "n3"];
const clients = 200;

/** Returns the live replicas that the fault affects. */
type Fault = (world: VirtualWorld, leader: string) => string[];

const killLeader: Fault = (world, leader) => {
  world.crash(leader);
  return replicas.filter((name) => name !== leader);
};

function killLeaderOnSlowDisks(meanLatencyMs: number): Fault {
  return (world, leader) => {
    for (const node of replicas) world.inject({ kind: "slowDisk", node, meanLatencyMs, forMs: 6_000 });
    return killLeader(world, leader);
  };
}

function freezeFollower(forMs: number): Fault {
  return (world, leader) => {
    const follower = replicas.find((name) => name !== leader) as string;
    world.pause(follower, forMs);
    return [follower];
  };
}

function cutAllLinks(forMs: number): Fault {
  return (world) => {
    world.inject({ kind: "partition", groups: replicas.map((name) => [name]), forMs });
    return replicas;
  };
}

const faults: Record<string, Fault> = {
  "The Raft leader is killed": killLeader,
  "The same, while syncs take about 500 ms": killLeaderOnSlowDisks(500),
  "One replica is frozen for 3 s": freezeFollower(3_000),
  "One replica is frozen for 5 s": freezeFollower(5_000),
  "No quorum for 2 s": cutAllLinks(2_000),
  "No quorum for 3 s": cutAllLinks(3_000),
  "No quorum for 5 s": cutAllLinks(5_000),
  "No quorum for 9 s": cutAllLinks(9_000),
};

/** Each replica holds one lease with each TTL. Returns, for each affected replica, which of them it has lost. */
async function lossesOf(fault: Fault, seed: number): Promise<boolean[][]> {
  const { value } = await virtualCluster({ nodes: replicas.length, seed }, async (world) => {
    const acquire = (name: string) =>
      Promise.all(ttlsMs.map((ttlMs) => world.node(name).lease.acquire(`${name}/${ttlMs}`, { ttlMs })));
    const holders = await Promise.all(replicas.map(async (name) => ({ name, leases: await acquire(name) })));
    // The seeds spread the start of the fault over the time between two renewals.
    await world.sleep(1_000 + Math.round((seed / seeds) * (longestTtlMs / 4)));
    const affected = fault(world, world.leader as string);
    await world.sleep(longestTtlMs);
    return holders
      .filter(({ name }) => affected.includes(name))
      .map(({ leases }) => leases.map(({ status }) => status === "lost"));
  });
  return value;
}

/** Returns the CPU use of all three nodes, while each client holds a lock and does nothing else. */
async function renewalPercent(sessionTtlMs: number): Promise<number> {
  const local = await startNodes();
  const options = { endpoints: [...local.endpoints], sessionTtlMs, requestTimeoutMs: 60_000 };
  const holders: Cluster[] = [];
  const leases: Lease[] = [];
  try {
    for (let index = 0; index < clients; index += 1) {
      const holder = connect(options);
      holders.push(holder);
      leases.push(await holder.lock(`held/${index}`).acquire());
    }
    await sleep(5_000);
    const pids = local.nodes.map(({ pid }) => pid as number);
    const percent = await shareOfOneCore(pids, longestTtlMs / 1_000);
    // A lost lease is not renewed, which would lower the result.
    for (const lease of leases) lease.check();
    return percent;
  } finally {
    await Promise.all(holders.map((holder) => holder.close()));
    await local.stop();
  }
}

const printRow = (...cells: string[]): void => console.log(`| ${cells.join(" | ")} |`);

printRow("", ...ttlsMs.map((ttlMs) => `TTL ${ttlMs / 1_000} s`));
printRow("---", ...ttlsMs.map(() => "---:"));
const percents: string[] = [];
for (const ttlMs of ttlsMs) percents.push((await renewalPercent(ttlMs)).toFixed(1));
printRow(`CPU of three nodes with ${clients} idle holders (% of one core)`, ...percents);
for (const [title, fault] of Object.entries(faults)) {
  const losses: boolean[][] = [];
  for (let seed = 1; seed <= seeds; seed += 1) losses.push(...(await lossesOf(fault, seed)));
  const lost = ttlsMs.map((_, at) => String(losses.filter((replica) => replica[at]).length));
  printRow(`${title} (leases lost of ${losses.length}, simulated)`, ...lost);
}
