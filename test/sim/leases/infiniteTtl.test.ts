import { describe, expect, it } from "vitest";
import { LeaseWorld, ttlMs } from "../harness/leaseWorld.ts";
import { verdict } from "../harness/scenarios.ts";
import * as sim from "../harness/simulator.ts";

const infinite = { ttlMs: Number.POSITIVE_INFINITY };

describe("a lease with an infinite TTL", () => {
  it("survives an unreachable holder and a leader change, until it is released", async () => {
    const world = await LeaseWorld.open(sim, 71);
    const [a, b] = [world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x", infinite));
    expect(held.check().remainingMs).toBe(Number.POSITIVE_INFINITY);
    const next = world.acquire(b, "x");
    world.blackHole(a);
    await world.run(10 * ttlMs);
    world.killLeader();
    await world.run(10 * ttlMs);
    expect(held.status).toBe("held");
    world.heal(a);
    await world.outcome(held.release());
    await world.outcome(next);
    const sessions = await world.outcome(b.cluster.sessions.list());
    expect(sessions.map((session) => session.ttlMs)).toEqual([ttlMs]);
    expect([world.overlaps, verdict(world.simulation)]).toEqual([[], "nothing violated"]);
  });

  it("is eventually released after a long partition", async () => {
    const world = await LeaseWorld.open(sim, 72);
    const [a, b] = [world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x", infinite));
    const next = world.acquire(b, "x");
    world.blackHole(a);
    void held.release({ timeoutMs: 100 }).catch(() => {});
    await world.run(5 * ttlMs);
    expect(world.grants).toHaveLength(1);
    world.heal(a);
    await world.outcome(next);
  });

  it("waits for its holder after a break, and loses its session after a forced break", async () => {
    const world = await LeaseWorld.open(sim, 73);
    const [a, b, c] = [world.connect(), world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x", infinite));
    const second = world.acquire(b, "x", infinite);
    await world.run(100);
    await world.outcome(c.cluster.lease.break("x"));
    await world.run(5 * ttlMs);
    expect([held.status, held.handoverSignal.aborted]).toEqual(["jeopardy", true]);
    held.check();
    await world.outcome(held.release());
    const taken = await world.outcome(second);
    world.kill(b);
    await world.run(20 * ttlMs);
    expect(await world.outcome(c.cluster.lease.get("x"))).toMatchObject({ state: "held", term: taken.term });
    const third = world.acquire(c, "x");
    await world.run(100);
    await world.outcome(c.cluster.lease.break("x", { force: true }));
    await world.outcome(third);
    await world.run(2 * ttlMs);
    const sessions = await world.outcome(c.cluster.sessions.list());
    expect(sessions.filter((session) => session.ttlMs === Number.POSITIVE_INFINITY)).toEqual([]);
    expect(world.overlaps).toEqual([]);
  });

  it("is reported as revoked after a forced break", async () => {
    const world = await LeaseWorld.open(sim, 74);
    const [a, c] = [world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x", infinite));
    await world.outcome(c.cluster.lease.break("x", { force: true }));
    await world.run(2 * ttlMs);
    expect(held.status).toBe("lost");
    expect(held.signal.reason).toMatchObject({ reason: "revoked" });
  });

  it("leaks no session if the acquire times out or its response is lost", async () => {
    const world = await LeaseWorld.open(sim, 76);
    const [a, b] = [world.connect(), world.connect()];
    await world.outcome(a.cluster.kv.put("n", 1));
    for (const timeoutMs of [1, 2, 3, 5, 8]) {
      const pending = a.cluster.lease.acquire("x", { ...infinite, timeoutMs });
      await world.outcome(
        pending.then(
          (lease) => lease.release(),
          () => {},
        ),
      );
    }
    // The response is lost, so the client retries on the next leader.
    const late = a.cluster.lease.acquire("x", infinite);
    await world.run(3);
    world.killLeader();
    await world.outcome((await world.outcome(late)).release());
    await world.run(1_000);
    const sessions = await world.outcome(b.cluster.sessions.list());
    expect(sessions.map((session) => session.ttlMs)).toEqual([ttlMs]);
  });

  it("reports infinite remaining time in the metrics", async () => {
    const world = await LeaseWorld.open(sim, 77);
    const a = world.connect();
    await world.outcome(world.acquire(a, "x", infinite));
    const remaining = a.cluster.metrics().sessions.open.map(({ remainingMs }) => remainingMs);
    expect(remaining).toEqual([expect.any(Number), Number.POSITIVE_INFINITY]);
    expect(await world.outcome(a.cluster.health())).toMatchObject({ isHealthy: true });
  });

  it.each([{ progressMs: 100 }, { renewDeadlineMs: 100 }, { renewIntervalMs: Number.POSITIVE_INFINITY }])(
    "rejects the options %j",
    async (options) => {
      const world = await LeaseWorld.open(sim, 75);
      const acquiring = world.connect().cluster.lease.acquire("x", { ...infinite, ...options });
      await expect(world.outcome(acquiring)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    },
  );
});

describe("a waiter with an infinite TTL", () => {
  async function queued() {
    const world = await LeaseWorld.open(sim, 78);
    const [holder, waiter] = [world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(holder, "x", infinite));
    const next = world.acquire(waiter, "x", infinite);
    await world.run(200);
    const infiniteSessions = async (): Promise<number> =>
      (await world.outcome(holder.cluster.sessions.list())).filter((one) => one.ttlMs === infinite.ttlMs)
        .length;
    return { world, waiter, held, next, infiniteSessions };
  }

  it("loses its session if it misses its grant, and queues again if it is alive", async () => {
    const { world, waiter, held, next, infiniteSessions } = await queued();
    world.blackHole(waiter);
    await world.outcome(held.release());
    await world.run(2_000);
    expect(await infiniteSessions()).toBe(0);
    world.heal(waiter);
    expect((await world.outcome(next)).status).toBe("held");
  });

  it("expires in the queue if it is dead, unlike a live waiter with a long renewal interval", async () => {
    const { world, waiter, held, infiniteSessions } = await queued();
    const live = world.connect();
    void world.acquire(live, "x", { ...infinite, renewIntervalMs: 3_600_000 });
    world.kill(waiter);
    await world.run(62_000);
    expect(await infiniteSessions()).toBe(2);
    expect(live.cluster.metrics().sessions.expired).toBe(0);
    expect(held.status).toBe("held");
  });
});
