import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { itUnderFaults } from "../harness/simulated/recipes.ts";

itUnderFaults(
  "every key with a TTL expires, and none expires early",
  ({ world, random, observer, progress }) => {
    const earlyKeys: string[] = [];
    let expired = 0;
    const watch = observer.kv.watch({ prefix: "t/" }, { from: 1, filter: "deletes", prevKv: true });
    const watching = (async () => {
      for await (const { key, previous } of watch) {
        if (world.nowMs < Number(previous?.value)) earlyKeys.push(key);
        expired += 1;
        progress();
      }
    })();
    return {
      async client({ cluster, sleep }) {
        const ttlMs = 1 + random.below(2_000);
        await cluster.kv.put(`t/${random.below(12)}`, world.nowMs + ttlMs, { ttlMs });
        await sleep(random.below(1_500));
      },
      async check() {
        await world.sleep(2_500);
        expect(await observer.kv.count({ prefix: "t/" })).toBe(0);
        await watch.return();
        await watching;
        expect(expired).toBeGreaterThan(0);
        expect(earlyKeys).toEqual([]);
      },
    };
  },
  { faultsMs: 4_000 },
);

it.each(["the leader", "every node"])("expires a key although %s restarts every 400 ms", async (victims) => {
  await virtualCluster({}, async (world) => {
    const { kv } = world.connect("app");
    const startMs = world.nowMs;
    await kv.put("k", 1, { ttlMs: 5_000 });
    let restarts = 0;
    for (; restarts < 20 && (await kv.get("k")) !== undefined; restarts += 1) {
      await world.sleep(400);
      for (const name of world.nodes.filter((node) => victims === "every node" || node === world.leader)) {
        world.crash(name);
        world.start(name);
      }
    }
    expect(restarts).toBeLessThan(20);
    expect(world.nowMs - startMs).toBeGreaterThan(5_000);
  });
});

it("reads the remaining time of a key, and tells a missing key from a permanent one", async () => {
  await virtualCluster({}, async (world) => {
    const { kv } = world.connect("app");
    await kv.put("permanent", 1);
    await kv.increment("rate", { ttlMs: 60_000 });
    expect(await kv.remainingMs("missing")).toBeUndefined();
    expect(await kv.remainingMs("permanent")).toBe(Infinity);
    await world.sleep(25_000);
    await kv.increment("rate", { ttlMs: 60_000 });
    const leftMs = Number(await kv.remainingMs("rate"));
    expect(Math.round(leftMs / 1_000)).toBe(35);
    await world.sleep(leftMs + 200);
    expect(await kv.remainingMs("rate")).toBeUndefined();
  });
});

it("never reports more than the TTL, before or after the timer starts", async () => {
  await virtualCluster({ nodes: 1 }, async (world) => {
    const { kv } = world.connect("app");
    await kv.put("other", 1, { ttlMs: 60_000 });
    await kv.put("k", 1, { ttlMs: 60_000 });
    const seen: number[] = [];
    for (let read = 0; read < 200; read += 1) seen.push(Number(await kv.remainingMs("k")));
    expect(Math.max(...seen)).toBe(60_000);
    expect(seen.at(-1)).toBeLessThan(60_000);
    expect(seen).toEqual(seen.toSorted((a, b) => b - a));
  });
});

it.each(["the leader", "every node"])("predicts the expiry of a key after %s restarts", async (victims) => {
  await virtualCluster({}, async (world) => {
    const { kv } = world.connect("app");
    await kv.put("k", 1, { ttlMs: 60_000 });
    await world.sleep(30_000);
    for (const name of world.nodes.filter((node) => victims === "every node" || node === world.leader)) {
      world.crash(name);
      world.start(name);
    }
    const leftMs = Number(await kv.remainingMs("k"));
    expect(leftMs).toBeGreaterThan(29_000);
    expect(leftMs).toBeLessThan(35_000);
    await world.sleep(leftMs - 200);
    expect(await kv.get("k")).toBeDefined();
    await world.sleep(400);
    expect(await kv.get("k")).toBeUndefined();
  });
});

it("counts a TTL of five weeks across restarts", async () => {
  const weekMs = 7 * 86_400_000;
  await virtualCluster({ nodes: 1 }, async (world) => {
    const { kv } = world.connect("app", { session: false });
    await kv.put("k", 1, { ttlMs: 5 * weekMs + 60_000 });
    for (const skipMs of [...Array(5).fill(weekMs), 60_000]) {
      expect(await kv.get("k")).toBeDefined();
      await world.sleep(200);
      world.bumpClock("n1", skipMs);
      await world.sleep(1_000);
      world.crash("n1");
      world.start("n1");
    }
    expect(await kv.get("k")).toBeUndefined();
  });
});

it("runs once() again after its retention, and leaves no key behind", async () => {
  await virtualCluster({}, async (world) => {
    const cluster = world.connect("app");
    const run = (retentionMs = 1_000) =>
      cluster.once("job", (lease) => lease.checkpoint(1).then(() => 1), { retentionMs });
    await expect(run(0)).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringMatching(/^retentionMs .* 0/),
    });
    expect((await run()).ran).toBe(true);
    await world.sleep(900);
    expect((await run()).ran).toBe(false);
    await world.sleep(300);
    expect(await cluster.kv.count({ prefix: "" })).toBe(0);
    expect((await run()).ran).toBe(true);
  });
});
