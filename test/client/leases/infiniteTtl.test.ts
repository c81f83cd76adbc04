import type { Cluster } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { killLeader, ttlMs, withLeases } from "../../harness/simulated/leases.ts";

const infinite = { ttlMs: Infinity };

describe("a lease with an infinite TTL", () => {
  it("survives an unreachable holder and a leader change, until it is released", () =>
    withLeases({ seed: 71, withinMs: 60_000 }, async ({ world, a, b }) => {
      const held = await a.lease.acquire("x", infinite);
      expect(held.check().remainingMs).toBe(Infinity);
      const next = b.lease.acquire("x");
      world.partition(["a"]);
      await world.sleep(10 * ttlMs);
      killLeader(world);
      await world.sleep(10 * ttlMs);
      expect(held.status).toBe("held");
      world.heal();
      await held.release();
      await next;
      const sessions = await b.sessions.list();
      expect(sessions.map((session) => session.ttlMs)).toEqual([ttlMs]);
    }));

  it("is eventually released after a long partition", () =>
    withLeases({ seed: 72 }, async ({ world, a, b, grants }) => {
      const held = await a.lease.acquire("x", infinite);
      const next = b.lease.acquire("x");
      world.partition(["a"]);
      void held.release({ timeoutMs: 100 }).catch(() => {});
      await world.sleep(5 * ttlMs);
      expect(grants).toHaveLength(1);
      world.heal();
      await next;
    }));

  it("waits for its holder after a break, and loses its session after a forced break", () =>
    withLeases({ seed: 73, withinMs: 70_000 }, async ({ world, a, b, c }) => {
      const held = await a.lease.acquire("x", infinite);
      const second = b.lease.acquire("x", infinite);
      await world.sleep(100);
      await c.lease.break("x");
      await world.sleep(5 * ttlMs);
      expect([held.status, held.handoverSignal.aborted]).toEqual(["jeopardy", true]);
      held.check();
      await held.release();
      const taken = await second;
      world.crash("b");
      await world.sleep(20 * ttlMs);
      expect(await c.lease.get("x")).toMatchObject({ state: "held", term: taken.term });
      const third = c.lease.acquire("x");
      await world.sleep(100);
      await c.lease.break("x", { force: true });
      await third;
      await world.sleep(2 * ttlMs);
      const sessions = await c.sessions.list();
      expect(sessions.filter((session) => session.ttlMs === Infinity)).toEqual([]);
    }));

  it("is reported as revoked after a forced break", () =>
    withLeases({ seed: 74 }, async ({ world, a, c }) => {
      const held = await a.lease.acquire("x", infinite);
      await c.lease.break("x", { force: true });
      await world.sleep(2 * ttlMs);
      expect(held.status).toBe("lost");
      expect(held.signal.reason).toMatchObject({ reason: "revoked" });
    }));

  it("leaks no session if the acquire times out or its response is lost", () =>
    withLeases({ seed: 76 }, async ({ world, a, b }) => {
      await a.kv.put("n", 1);
      for (const timeoutMs of [1, 2, 3, 5, 8]) {
        const pending = a.lease.acquire("x", { ...infinite, timeoutMs });
        await pending.then(
          (lease) => lease.release(),
          () => {},
        );
      }
      // The response is lost, so the client retries on the next leader.
      const late = a.lease.acquire("x", infinite);
      await world.sleep(3);
      killLeader(world);
      await (await late).release();
      await world.sleep(1_000);
      const sessions = await b.sessions.list();
      expect(sessions.map((session) => session.ttlMs)).toEqual([ttlMs]);
    }));

  it("reports infinite remaining time in the metrics", () =>
    withLeases({ seed: 77 }, async ({ a }) => {
      await a.lease.acquire("x", infinite);
      const remaining = a.metrics().sessions.open.map(({ remainingMs }) => remainingMs);
      expect(remaining).toEqual([expect.any(Number), Infinity]);
      expect(await a.health()).toMatchObject({ isHealthy: true });
    }));

  it.each([{ progressMs: 100 }, { renewDeadlineMs: 100 }, { renewIntervalMs: Infinity }])(
    "rejects the options %j",
    (options) =>
      withLeases({ seed: 75 }, async ({ a }) => {
        const acquiring = a.lease.acquire("x", { ...infinite, ...options });
        await expect(acquiring).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
      }),
  );
});

describe("a waiter with an infinite TTL", () => {
  async function infiniteSessions({ sessions }: Cluster): Promise<number> {
    return (await sessions.list()).filter((one) => one.ttlMs === infinite.ttlMs).length;
  }

  it("loses its session if it misses its grant, and queues again if it is alive", () =>
    withLeases({ seed: 78, withinMs: 70_000 }, async ({ world, a, b }) => {
      const held = await a.lease.acquire("x", infinite);
      const next = b.lease.acquire("x", infinite);
      await world.sleep(200);
      world.partition(["b"]);
      await held.release();
      await world.sleep(2_000);
      expect(await infiniteSessions(a)).toBe(0);
      world.heal();
      expect((await next).status).toBe("held");
    }));

  it("expires in the queue if it is dead, unlike a live waiter with a long renewal interval", () =>
    withLeases({ seed: 78, withinMs: 70_000 }, async ({ world, a, b, c }) => {
      const held = await a.lease.acquire("x", infinite);
      void b.lease.acquire("x", infinite);
      await world.sleep(200);
      void c.lease.acquire("x", { ...infinite, renewIntervalMs: 3_600_000 });
      world.crash("b");
      await world.sleep(62_000);
      expect(await infiniteSessions(a)).toBe(2);
      expect(c.metrics().sessions.expired).toBe(0);
      expect(held.status).toBe("held");
    }));
});
