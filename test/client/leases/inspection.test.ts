import { virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";

describe("the lease history", () => {
  it("returns who held a lease at a time, across an expiry and a leader change", () =>
    virtualCluster({}, async (world) => {
      const { lease } = world.connect("b");
      const clock = world.clockOf("b");
      const holdersAt = async (atMs: number) =>
        (await lease.history("x", { atMs })).map(({ holder }) => holder);
      const startMs = clock.wallMs();
      await world.connect("a").lease.acquire("x", { holder: "a", ttlMs: 2_000 });
      world.crash("a", { silent: true });
      const held = await lease.acquire("x", { holder: "b" });
      world.crash(world.leader!);
      await world.sleep(2_000);
      expect(await Promise.all([-1, 1_900, 3_500].map((ms) => holdersAt(startMs + ms)))).toEqual([
        [],
        ["a"],
        ["b"],
      ]);
      await held.release();
      expect(await holdersAt(clock.wallMs() + 1)).toEqual([]);
      for (let count = 0; count < 15; count += 1) await (await lease.acquire("x")).release();
      expect(await holdersAt(startMs + 3_500)).toEqual(["b"]);
      await expect(holdersAt(startMs + 1_900)).rejects.toMatchObject({
        code: "COMPACTED",
        message: expect.stringMatching(/goes back only to 2030/),
      });
    }));
});

describe("a lease prefix watch", () => {
  it("follows matching leases through node restarts and backlogs that exceed a page or what a node remembers", () =>
    virtualCluster({}, async (world) => {
      const { lease } = world.connect("holder");
      await (await lease.acquire("p/idle")).release();
      const first = await lease.acquire("p/first");
      const states = new Map<string, string>();
      const stop = new AbortController();
      const watch = world.connect("watcher").lease.watch({ prefix: "p/" }, { signal: stop.signal });
      const done = (async () => {
        for await (const { name, state } of watch) states.set(name, state);
      })();
      await world.sleep(200);
      await lease.acquire("q");
      const second = await lease.acquire("p/second");
      await world.sleep(200);
      expect(Object.fromEntries(states)).toEqual({ "p/first": "held", "p/second": "held" });

      world.pause("watcher");
      for (let at = 0; at < 35; at += 1) {
        await lease.acquire(Array.from({ length: 32 }, (_, n) => `p/${at}/${n}`));
      }
      await first.release();
      world.resume("watcher");
      await world.sleep(1_000);
      expect([states.size, states.get("p/first")]).toEqual([2 + 35 * 32, "free"]);

      world.pause("watcher");
      await lease.acquire("p/answers the pending poll");
      await world.sleep(200);
      await lease.acquire("p/forgotten");
      const others = Array.from({ length: 32 }, (_, n) => `q/${n}`);
      const busy = await lease.acquire(others);
      await Promise.all(Array.from({ length: 520 }, () => busy.proclaim(1)));
      world.resume("watcher");
      await world.sleep(1_000);
      expect(states.get("p/forgotten")).toBe("held");

      for (const node of world.nodes) world.crash(node);
      for (const node of world.nodes) world.start(node);
      await second.release();
      await world.sleep(2_000);
      expect(states.get("p/second")).toBe("free");
      stop.abort();
      await done;
    }));
});
