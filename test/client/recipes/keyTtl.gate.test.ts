import { virtualCluster } from "@quorate/sim";
import { expect, it } from "vitest";
import { itUnderFaults } from "../../harness/simulated/recipes.ts";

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
        expect((await observer.kv.count({ prefix: "t/" })).count).toBe(0);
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
    await expect(run(0)).rejects.toThrow("retentionMs is 0");
    expect((await run()).ran).toBe(true);
    await world.sleep(900);
    expect((await run()).ran).toBe(false);
    await world.sleep(300);
    expect((await cluster.kv.count({ prefix: "" })).count).toBe(0);
    expect((await run()).ran).toBe(true);
  });
});
