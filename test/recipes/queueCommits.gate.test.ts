/** What a message costs in log entries and in time. */
import type { Cluster } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";

async function commitIndexOf(cluster: Cluster): Promise<number> {
  const { nodes } = await cluster.status();
  return Math.max(...nodes.map(({ commitIndex }) => commitIndex ?? 0));
}

it("needs little more than one entry for each message of a slow worker", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("app");
    const queue = cluster.queue("q");
    await Promise.all(Array.from({ length: 200 }, (_, at) => queue.send(at)));
    const before = await commitIndexOf(cluster);
    let handled = 0;
    queue.process(
      async () => {
        await world.sleep(20);
        handled += 1;
      },
      { concurrency: 1 },
    );
    while (handled < 200) await world.sleep(100);
    expect((await commitIndexOf(cluster)) - before).toBeLessThan(220);
  }));

it.each([
  [100, 100],
  [10_000, 200],
  [100_000, 1_000],
])("ends a visibility timeout of %i ms at most %i ms late, among longer ones", async (timeoutMs, lateMs) => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const queue = world.connect("app").queue("q", { visibilityTimeoutMs: 3_600_000 });
    await Promise.all(Array.from({ length: 40 }, (_, at) => queue.send(at)));
    // The first receive causes a reading, so the later ones wait for the next.
    await queue.receive();
    await world.sleep(10);
    const startMs = world.nowMs;
    const [{ id }] = await Promise.all([
      queue.receive({ visibilityTimeoutMs: timeoutMs }),
      queue.receiveMany(30),
    ]);
    await world.sleep(startMs + timeoutMs - world.nowMs);
    expect(await queue.get(id)).toMatchObject({ state: "inFlight" });
    await world.sleep(lateMs + 20);
    expect(await queue.get(id)).not.toMatchObject({ state: "inFlight" });
  });
});

it("starts the TTL of a key at once while the timers of messages wait", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("app");
    const queue = cluster.queue("q");
    await Promise.all([queue.send(1), queue.send(2)]);
    await queue.receive();
    await world.sleep(10);
    await Promise.all([cluster.kv.put("key", 1, { ttlMs: 10_000 }), queue.receive()]);
    await world.sleep(10_100);
    expect(await cluster.kv.get("key")).toBeUndefined();
  }));

it("wakes a waiting worker while the send is replicated", () =>
  virtualCluster({ link: { minDelayMs: 10, meanDelayMs: 0 } }, async (world) => {
    const sender = world.connect("sender").queue("q");
    const worker = world.connect("worker").queue("q");
    const waitsMs: number[] = [];
    worker.process(({ body }) => void waitsMs.push(world.nowMs - Number(body)));
    for (let count = 0; count < 5; count += 1) {
      await world.sleep(1_000);
      await sender.send(world.nowMs);
    }
    await world.sleep(1_000);
    // The send, the turn, the receive, its replication and its response are six hops. The send's replication adds none.
    expect(waitsMs.at(-1)).toBeGreaterThanOrEqual(60);
    expect(waitsMs.at(-1)).toBeLessThan(70);
  }));

it("wakes no worker for a send to a full queue", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("app");
    const queue = cluster.queue("q", { maxMessages: 1 });
    await queue.send(0, { delayMs: 3_600_000 });
    world
      .connect("worker")
      .queue("q")
      .process(() => {});
    await world.sleep(1_200);
    const before = await commitIndexOf(cluster);
    for (let count = 0; count < 20; count += 1) {
      await expect(queue.send(1)).rejects.toMatchObject({ code: "QUOTA_EXCEEDED" });
      await world.sleep(10);
    }
    // The key clock can add a reading.
    expect((await commitIndexOf(cluster)) - before).toBeLessThan(23);
  }));

it("wakes no worker for a send that cannot be received yet", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const cluster = world.connect("app");
    const queue = cluster.queue("q");
    const paused = cluster.queue("paused");
    const atMs = Date.UTC(2040, 0);
    await queue.send(0, { orderingKey: "k", deduplicationId: "id", atMs });
    await paused.pause();
    for (const each of [queue, paused]) {
      world
        .connect(each.name)
        .queue(each.name)
        .process(() => {});
    }
    await world.sleep(1_200);
    const before = await commitIndexOf(cluster);
    await queue.send(1, { orderingKey: "k" });
    await queue.send(2, { deduplicationId: "id" });
    await queue.send(3, { atMs });
    await paused.send(4);
    await world.sleep(100);
    expect((await commitIndexOf(cluster)) - before).toBe(4);
  }));
