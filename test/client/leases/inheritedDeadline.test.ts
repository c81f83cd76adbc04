import type { Lease, LeaseInfo } from "@quorate/client";
import { virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";

const options = { sessionTtlMs: 10_000 };

describe("a lease in the shared session", () => {
  it("costs two writes and no renewal if it is released immediately", async () => {
    await virtualCluster({}, async (world) => {
      const client = world.connect("a", options);
      await client.kv.put("k", 1);
      const before = client.metrics().requests.write.completed;
      for (let n = 0; n < 10; n += 1) await client.lock("l").run(() => {});
      await world.sleep(100);
      expect(client.metrics().requests).toMatchObject({
        write: { completed: before + 20 },
        renewal: { completed: 0 },
      });
    });
  });

  it.each([
    { waiters: "one client", owners: [0, 0, 0, 0], claims: 0 },
    { waiters: "two clients", owners: [0, 1, 0, 0], claims: 2 },
  ])(
    "passes in order between the callers of $waiters, and is claimed only by another client",
    async ({ owners, claims }) => {
      await virtualCluster({}, async (world) => {
        const clients = [world.connect("a", options), world.connect("b", options)] as const;
        const writes = () =>
          clients.reduce((sum, client) => sum + client.metrics().requests.write.completed, 0);
        const first = await clients[0].lease.acquire("l");
        const order: number[] = [];
        const runs: Promise<unknown>[] = [];
        for (const [at, owner] of owners.entries()) {
          runs.push(clients[owner]!.lock("l").run(() => order.push(at)));
          await world.sleep(100);
        }
        const before = writes();
        await Promise.all([first.release(), ...runs]);
        expect(order).toEqual([0, 1, 2, 3]);
        expect(writes() - before).toBe(1 + owners.length + claims);
      });
    },
  );

  it("passes between the callers of one client in one log entry, and a watch sees whole entries", async () => {
    await virtualCluster({}, async (world) => {
      const client = world.connect("a", options);
      await client.kv.put("k", 1);
      let seen: LeaseInfo | undefined;
      const watcher = world.connect("b", options);
      const watching = (async () => {
        for await (seen of watcher.lease.watch("l")) {
          if (seen.transitions === 40 && seen.state === "free") return;
        }
      })();
      await world.until(() => seen !== undefined);
      const commitIndex = async () =>
        Math.max(...(await client.status()).nodes.map((node) => node.commitIndex ?? 0));
      const before = await commitIndex();
      const caller = async () => {
        for (let n = 0; n < 10; n += 1) await (await client.lease.acquire("l")).release();
      };
      await Promise.all([caller(), caller(), caller(), caller(), watching]);
      expect((await commitIndex()) - before).toBe(41);
      expect(client.metrics().requests.renewal.completed).toBe(0);
    });
  });

  it("reaches a waiter whose own client gives up the place ahead of it", async () => {
    await virtualCluster({}, async (world) => {
      const client = world.connect("a", options);
      const held = await world.connect("b", options).lease.acquire("l");
      const first = client.lease.acquire("l", { timeoutMs: 200 });
      await world.sleep(100);
      const second = client.lease.acquire("l");
      await expect(first).rejects.toMatchObject({ code: "TIMED_OUT" });
      await held.release();
      const releasedMs = world.nowMs;
      await second;
      expect(world.nowMs - releasedMs).toBeLessThan(100);
    });
  });

  it("reaches a waiter that another client overtakes after it has queued behind its own client", async () => {
    await virtualCluster({}, async (world) => {
      const client = world.connect("a", options);
      const held = await client.lease.acquire("l");
      const overtaking = world.connect("b", options).lock("l");
      const waiting = client.lease.acquire("l");
      await world.sleep(100);
      const done = overtaking.run(() => {}, { priority: 1 });
      await world.sleep(200);
      const startMs = world.nowMs;
      await Promise.all([held.release(), done, waiting]);
      expect(world.nowMs - startMs).toBeLessThan(200);
    });
  });

  it("is not handed over by the stored result of a release, whose grant may have ended", async () => {
    await virtualCluster({}, async (world) => {
      const client = world.connect("a", { sessionTtlMs: 120_000, requestTimeoutMs: 30_000 });
      const other = world.connect("b", options);
      const held = await client.lease.acquire("l");
      let waiter: Lease | undefined;
      const waiting = client.lease.acquire("l").then((lease) => {
        waiter = lease;
      });
      await world.sleep(100);
      const leader = world.leader as string;
      world.cut(leader, "a");
      const released = held.release();
      await world.sleep(5);
      expect(await other.lease.get("l")).toMatchObject({ state: "held", term: held.term + 1 });
      await other.lease.break("l", { force: true });
      const taken = await other.lease.acquire("l");
      world.crash(leader);
      await released;
      await world.sleep(500);
      expect(waiter).toBeUndefined();
      await Promise.all([taken.release(), waiting]);
    });
  });

  it("starts with the deadline of its session, and is renewed soon", async () => {
    await virtualCluster({}, async (world) => {
      const client = world.connect("a", options);
      await client.kv.put("k", 1);
      await world.sleep(2_000);
      const lease = await client.lease.acquire("l");
      expect(lease.remainingMs()).toBeLessThan(7_300);
      await world.sleep(100);
      expect(lease.remainingMs()).toBeGreaterThan(9_000);
    });
  });

  it("waits for a renewal if the last one is too old", async () => {
    await virtualCluster({}, async (world) => {
      const client = world.connect("a", options);
      await client.kv.put("k", 1);
      await world.sleep(2_000);
      const lease = await client.lease.acquire("l", { renewDeadlineMs: 3_000 });
      expect(lease.remainingMs()).toBeGreaterThan(2_900);
    });
  });

  it("notices a forced break that precedes its first renewal", async () => {
    await virtualCluster({}, async (world) => {
      const client = world.connect("a", options);
      const lease = await client.lease.acquire("l");
      await client.lease.break("l", { force: true });
      expect(client.metrics().requests.renewal.completed).toBe(0);
      await world.sleep(100);
      expect(lease.signal.reason).toMatchObject({ reason: "revoked" });
    });
  });
});
