/** The time in which a cluster is down counts towards the TTLs of keys. */
import type { VirtualWorld } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { onStage } from "../../harness/simulated/stage.ts";

const hourMs = 3_600_000;
const patient = { requestTimeoutMs: 60_000 };

function crash(world: VirtualWorld, names = world.nodes): void {
  for (const name of names) world.crash(name);
}

/** `aheadMs` has the error of each node's wall clock. */
function start(world: VirtualWorld, names = world.nodes, aheadMs: readonly number[] = []): void {
  for (const [at, name] of names.entries()) {
    world.start(name);
    world.setWallClock(name, world.clock.wallMs() + (aheadMs[at] ?? 0));
  }
}

/** Writes a key that lives for 5 s and one that lives for 60 s, and returns a function that reads their TTLs. */
async function write(world: VirtualWorld) {
  const { kv } = world.connect("client", patient);
  await kv.put("long", 1, { ttlMs: 60_000 });
  await kv.put("short", 1, { ttlMs: 5_000 });
  const dueMs = world.nowMs + 60_000;
  const expectCounted = async (): Promise<void> => {
    expect(await kv.get("short")).toBeUndefined();
    const lateMs = (await kv.remainingMs("long"))! - (dueMs - world.nowMs);
    expect(lateMs).toBeGreaterThan(-100);
    expect(lateMs).toBeLessThan(500);
  };
  return { kv, expectCounted };
}

describe("an outage", () => {
  it.each([
    ["a single node", 1, 1, 1_000],
    ["a single node, before the timer has started", 1, 1, 0],
    ["three nodes, of which two return", 3, 2, 1_000],
  ])("counts after a power cut of %s", (_, nodes, returning, waitMs) =>
    onStage({ nodes }, async (world, { cluster }) => {
      const { expectCounted } = await write(world);
      if (waitMs > 0) await world.sleep(waitMs);
      expect(cluster.leader()!.running!.store!.host.store.keyTimers.pending.size > 0).toBe(waitMs === 0);
      crash(world);
      await world.sleep(10_000);
      start(world, world.nodes.slice(0, returning));
      await expectCounted();
    }),
  );

  it("counts once in each of several short restarts", () =>
    onStage({}, async (world) => {
      const { kv, expectCounted } = await write(world);
      for (let round = 0; round < 4; round += 1) {
        crash(world);
        await world.sleep(1_500);
        start(world);
        await kv.get("long");
      }
      await expectCounted();
    }));

  it("counts if a node has outlived the quorum, or all nodes were paused", async () => {
    for (const fault of ["crash", "pause"] as const) {
      await onStage({}, async (world) => {
        const { expectCounted } = await write(world);
        const leader = world.leader!;
        const [other, survivor] = world.nodes.filter((name) => name !== leader);
        world.crash(leader);
        if (fault === "crash") world.crash(other!);
        else for (const name of [other!, survivor!]) world.pause(name, 10_000);
        await world.sleep(10_000);
        if (fault === "crash") world.start(other!);
        await expectCounted();
      });
    }
  });

  it.each([1, 3])("counts if all %d nodes were paused, and the leader keeps its term", (nodes) =>
    onStage({ nodes }, async (world, { cluster }) => {
      const { kv, expectCounted } = await write(world);
      for (let batch = 0; batch < 40; batch += 1) {
        const then = Array.from({ length: 128 }, (_, at) => ({
          put: `k/${batch}/${at}`,
          value: 1,
          ttlMs: 5_000,
        }));
        await kv.txn({ then });
      }
      await kv.put("k/last", 1, { ttlMs: 5_000 });
      const leader = cluster.leader()!;
      const { term } = leader.running!.raft.status();
      expect(leader.running!.store!.host.store.keyTimers.pending.size).toBeGreaterThan(0);
      for (const name of world.nodes) world.pause(name, name === world.leader ? 10_000 : 10_001);
      await world.sleep(9_990);
      const [count, { succeeded }] = await Promise.all([
        kv.count({ prefix: "k/" }),
        kv.txn({ if: [{ key: "k/last", version: 0 }] }),
      ]);
      expect([count, succeeded, leader.running!.raft.status().term]).toEqual([0, true, term]);
      await expectCounted();
    }),
  );

  it("hides expired keys from the first call of each kind on each node, even if they fill several entries", () =>
    onStage({}, async (world) => {
      const { kv } = world.connect("client", patient);
      for (let batch = 0; batch < 20; batch += 1) {
        const then = Array.from({ length: 128 }, (_, at) => ({
          put: `k/${batch}/${at}`,
          value: 1,
          ttlMs: 5_000,
        }));
        await kv.txn({ then });
      }
      await kv.put("k/last", 1, { ttlMs: 5_000 });
      crash(world);
      await world.sleep(6_000);
      start(world);
      await world.until(() => world.nodes.every((name) => world.stateOf(name) === "running"));
      const stores = [kv, ...world.nodes.map((name) => world.node(name).kv)];
      const calls = stores.flatMap((store) => [
        store.get("k/last").then((entry) => entry !== undefined),
        store.get("k/last", { consistency: "local" }).then((entry) => entry !== undefined),
        store.list({ prefix: "k/" }).then(({ entries }) => entries.length > 0),
        store
          .txn({ if: [{ key: "k/last", is: "=", value: 1 }], then: [{ put: "seen", value: 1 }] })
          .then(({ succeeded }) => succeeded),
      ]);
      expect(await Promise.all(calls)).not.toContain(true);
    }));

  it("does not count for leases, messages, deduplication and once()", () =>
    onStage({ nodes: 1 }, async (world) => {
      const client = world.connect("client", patient);
      const queue = client.queue("q", { deduplicationWindowMs: 5_000 });
      const send = () => queue.send(1, { deduplicationId: "d" });
      const once = () => client.once("o", () => 1, { retentionMs: 5_000 });
      await Promise.all([send(), once()]);
      await (await queue.receive())!.ack();
      await queue.send(2);
      await queue.receive({ visibilityTimeoutMs: 5_000 });
      crash(world);
      await world.sleep(6_000);
      start(world);
      expect([await send(), await once()]).toMatchObject([{ duplicate: true }, { ran: false }]);
      expect(await queue.stats()).toMatchObject({ inFlight: 1 });
    }));

  it("counts only from cluster version 2", () =>
    onStage({ nodes: 1, startsNodes: false }, async (world, { cluster }) => {
      const host = cluster.host("n1");
      host.supportedVersion = 1;
      start(world);
      const client = world.connect("client", patient);
      await client.kv.put("k", 1, { ttlMs: 20_000 });
      host.supportedVersion = 2;
      const isKept = async (): Promise<boolean> => {
        await world.sleep(1_100);
        crash(world);
        await world.sleep(21_000);
        start(world);
        return (await client.kv.get("k")) !== undefined;
      };
      expect([await isKept(), await isKept()]).toEqual([true, true]);
      await client.upgrade();
      expect(await isKept()).toBe(false);
    }));
});

describe("a wrong wall clock", () => {
  it.each([1, 2, 3])("deletes no key if it is one of two after an outage (seed %i)", (seed) =>
    onStage({ seed }, async (world) => {
      const { expectCounted } = await write(world);
      crash(world);
      await world.sleep(10_000);
      start(world, world.nodes.slice(0, 2), seed === 1 ? [hourMs, 0] : [0, hourMs]);
      await expectCounted();
    }),
  );

  it("deletes no key if the leader's was behind before the outage", () =>
    onStage({}, async (world) => {
      await world.until(() => world.leader !== undefined);
      world.setWallClock(world.leader!, world.clock.wallMs() - hourMs);
      const { expectCounted } = await write(world);
      crash(world);
      await world.sleep(10_000);
      start(world);
      await expectCounted();
    }));

  it("has no effect at an ordinary change of leader, even on most nodes", () =>
    onStage({}, async (world, { cluster }) => {
      const { kv } = world.connect("client", patient);
      await kv.put("k", 1, { ttlMs: hourMs / 2 });
      await world.sleep(20_000);
      // The next reading is seconds away, so none records the wrong clocks.
      const { keyTimers } = cluster.leader()!.running!.store!.host.store;
      await world.until(() => keyTimers.wallMs > world.clock.wallMs() - 100);
      const leader = world.leader!;
      for (const name of world.nodes.filter((other) => other !== leader)) {
        crash(world, [name]);
        start(world, [name], [hourMs]);
        await world.sleep(1_000);
      }
      expect(keyTimers.wallMs).toBeLessThan(world.clock.wallMs());
      world.crash(leader);
      expect(await kv.get("k")).toBeDefined();
    }));
});
