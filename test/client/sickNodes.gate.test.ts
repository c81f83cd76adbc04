/**
 * The clients of a node that is alive but sick keep working, or are told. Each row runs a client in the sick node's
 * process, and one that is connected to all nodes and reads from the sick one at first.
 */
import type { Cluster } from "@quorate/client";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { describe, expect, it, vi } from "vitest";
import { fullTag } from "../harness/settings.ts";
import { Activities, clockMachine, publishTimes } from "../harness/simulated/activities.ts";

/** A client `works` if nothing stalls for 15 s. It is `told` if `health()` has a problem during each stall of 30 s. */
type Outcome = "works" | "told" | `silent: ${string}`;
type Role = "leader" | "follower" | "learner";
type Fault = (world: VirtualWorld, sick: string, others: readonly string[]) => unknown;

const slowDisk =
  (meanLatencyMs: number): Fault =>
  (world, node) =>
    world.inject({ kind: "slowDisk", node, meanLatencyMs });

/** Writes 40 kB/s, in entries that the node's link carries at half that rate. */
const saturate: Fault = (world, node) => {
  const { kv } = world.connect("bulk");
  world.inject({ kind: "slowLink", node, bytesPerSecond: 20_000 });
  setInterval(() => kv.put("bulk", "x".repeat(2_000)).catch(() => {}), 50);
};

const faults = {
  "a hung disk": (world, node) => world.inject({ kind: "hangingDisk", node }),
  "syncs of 2 s": slowDisk(2_000),
  "syncs of 10 s": slowDisk(10_000),
  "a saturated link": saturate,
  "a twentieth of the time": (world, node) => setInterval(() => world.pause(node, 950), 1_000),
  "no link to the leader": (world, node, [leader = ""]) => world.cut(node, leader),
  "no link from the leader": (world, node, [leader = ""]) => world.cut(leader, node),
  "no link from any node": (world, node, others) => others.map((other) => world.cut(other, node)),
  async "an endless snapshot"(world, node) {
    const { kv } = world.connect("bulk");
    const partition = world.partition([node]);
    for (let key = 0; key < 10; key += 1) await kv.put(`bulk/${key}`, "x".repeat(500_000));
    for (let count = 0; count < 300; count += 1) await kv.put("count", count);
    world.inject({ kind: "slowLink", node, bytesPerSecond: 20_000 });
    world.heal(partition);
  },
} satisfies Record<string, Fault>;

type Row = [role: Role, fault: keyof typeof faults, embedded: Outcome, connected: Outcome, isReady?: boolean];

const inGate: readonly Row[] = [
  ["leader", "a hung disk", "works", "works", false],
  ["follower", "a saturated link", "works", "works", false],
  ["leader", "a saturated link", "told", "told", false],
];
const inFullRun: readonly Row[] = [
  ["follower", "a hung disk", "works", "works", false],
  ["learner", "a hung disk", "works", "works", false],
  ["learner", "a saturated link", "works", "works", false],
  ["leader", "syncs of 2 s", "works", "works"],
  ["follower", "syncs of 2 s", "works", "works"],
  ["leader", "syncs of 10 s", "works", "works"],
  ["follower", "syncs of 10 s", "works", "works"],
  ["leader", "a twentieth of the time", "works", "works", true],
  ["follower", "no link to the leader", "works", "works", false],
  ["follower", "no link from the leader", "works", "works", false],
  ["follower", "no link from any node", "told", "works", false],
  ["follower", "an endless snapshot", "works", "works", false],
];

/** The client cannot reach the `avoided` nodes at first, so it chooses another one for its reads. */
function startClient(world: VirtualWorld, name: string, avoided: readonly string[]) {
  return new Promise<[Activities, Cluster]>((resolve) =>
    world.process(name, async ({ cluster }) => {
      const cuts = avoided.map((node) => world.cut(name, node));
      await cluster.kv.get("time");
      for (const cut of cuts) world.heal(cut);
      const activities = new Activities(world);
      await activities.start(cluster, name);
      resolve([activities, cluster]);
    }),
  );
}

async function observe(world: VirtualWorld, activities: Activities, cluster: Cluster): Promise<Outcome> {
  let outcome: Outcome = "works";
  for (const endMs = world.nowMs + 60_000; world.nowMs < endMs; await world.sleep(2_000)) {
    if (activities.stalledFor(15_000).length > 0) outcome = "told";
    const stalled = activities.stalledFor(30_000);
    if (stalled.length > 0 && (await cluster.health()).isHealthy) return `silent: ${stalled.join(", ")}`;
  }
  return outcome;
}

async function runRow([role, fault, embedded, connected, isReady]: Row): Promise<void> {
  // The recipes that have no `onError`, such as barriers, warn if they cannot work.
  using _warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
  const snapshots = fault === "an endless snapshot" && { profile: { faults: {}, noSnapshotShare: 0 } };
  const options = { nodes: role === "learner" ? 4 : 3, machines: [clockMachine], ...snapshots };
  await virtualCluster({ ...options, withinMs: 200_000 }, async (world) => {
    const leader = world.leader as string;
    const sick = role === "leader" ? leader : (world.nodes.find((name) => name !== leader) as string);
    const others = [...new Set([leader, ...world.nodes])].filter((name) => name !== sick);
    if (role === "learner") await world.node(leader).members.demote(sick);
    await publishTimes(world, [sick, "connected"]);
    const clients = [await startClient(world, sick, []), await startClient(world, "connected", others)];
    await world.sleep(5_000);
    await faults[fault](world, sick, others);
    const outcomes = await Promise.all(clients.map((client) => observe(world, ...client)));
    expect(outcomes).toEqual([embedded, connected]);
    if (isReady !== undefined) expect(world.node(sick).node.isReady).toBe(isReady);
  });
}

describe("the clients of a sick node", () => {
  const title = "a %s with %s: the embedded client %s, and the connected client %s";
  it.for(inGate)(title, runRow);
  it.for(inFullRun)(title, { tags: [fullTag] }, runRow);
});
