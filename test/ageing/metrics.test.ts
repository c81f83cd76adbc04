import { AbortScope } from "@quorate/base";
import { type Cluster, prometheusText } from "@quorate/client";
import { finish } from "@quorate/kv/machine";
import type { AssembledNode } from "@quorate/node/internal";
import { type VirtualWorld, virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { NodeMetrics } from "../../packages/node/src/http/metrics.ts";
import { RecipeMeters } from "../../packages/recipes/src/supervision/meters.ts";
import { virtualClock } from "../harness/virtualClock.ts";

function namesIn(text: string): string[] {
  return [
    ...new Set([...text.matchAll(/(?:name|session)="([^"]*)"/g)].map(([, name]) => String(name))),
  ].sort();
}

function namesOfNode(world: VirtualWorld): string[] {
  const node = world.node("n1") as AssembledNode;
  return namesIn(finish(new NodeMetrics({ ...node, clock: world.clockOf("n1") }, node.alarms).text()));
}

const namesOfClient = (cluster: Cluster): string[] => namesIn(prometheusText(cluster.metrics()));

it("a node exports an election at once, a lock once its name has lasted, and neither after the release", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const { lease, lock, election } = world.connect("a");
    for (let n = 0; n < 9; n += 1) await lock("busy").run(() => {});
    const held = [
      await election("outbox").campaign(),
      await lease.acquire("busy"),
      await lease.acquire("long"),
    ];
    expect(namesOfNode(world)).toEqual(["busy", "outbox"]);
    await world.sleep(60_000);
    await lease.acquire("order/1");
    expect(namesOfNode(world)).toEqual(["busy", "long", "outbox"]);
    for (const each of held) await each.release();
    expect(namesOfNode(world)).toEqual([]);
  }));

it("no number of other leases displaces an election", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const { lease, election } = world.connect("a");
    for (let set = 0; set < 33; set += 1) {
      await lease.acquire(Array.from({ length: 32 }, (_, n) => `a/${set}/${n}`));
    }
    await election("outbox").campaign();
    await world.sleep(60_000);
    expect(namesOfNode(world).slice(1_000)).toEqual(["outbox"]);
  }));

it("a client exports nothing for a short lock or barrier, and nothing of a job that is closed", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("a");
    const schedule = cluster.schedule("schedule", "* * * * * *", () => {});
    const worker = cluster.queue("queue").process(() => {});
    await cluster.semaphore("long", { capacity: 1 }).acquire();
    await world.sleep(60_000);
    await cluster.lock("order").acquire({ ttlMs: 5_000 });
    await cluster.readWriteLock("order").read.tryAcquire();
    await cluster.barrier("order").set();
    expect(namesOfClient(cluster)).toEqual(["long", "queue", "quorate/schedule/schedule", "schedule"]);
    await Promise.all([schedule.close(), worker.close()]);
    await world.sleep(2_000);
    expect(namesOfClient(cluster)).toEqual(["long"]);
  }));

it("a group keeps its gauge while it is watched", () =>
  virtualCluster({ nodes: 1, withinMs: 4_000_000 }, async (world) => {
    const cluster = world.connect("a");
    const watch = cluster.group("api").watch()[Symbol.asyncIterator]();
    await watch.next();
    world.bumpClock("a", 3_700_000);
    expect(namesOfClient(cluster)).toEqual(["api"]);
    await watch.return?.();
    expect(namesOfClient(cluster)).toEqual([]);
  }));

it("a job keeps its metrics among thousands of locks, and other recipes keep theirs for an hour", () => {
  const clock = virtualClock();
  const meters = new RecipeMeters(clock);
  meters.open("schedule", "nightly", new AbortScope()).count("started");
  for (let n = 0; n < 2_000; n += 1) meters.of("read_lock", `order/${n}`).count("acquired");
  clock.stall(3_600_000);
  expect(meters.read()).toHaveLength(1_001);
  clock.stall(1);
  expect(meters.read()).toMatchObject([{ name: "nightly", events: { started: 1 } }]);
});
