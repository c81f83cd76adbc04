/**
 * A release must reach the cluster despite an outage or a closing client. Otherwise the next waiter waits a
 * full TTL.
 */
import type { ElectionOptions } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { LeaseWorld } from "../harness/leaseWorld.ts";
import { verdict } from "../harness/scenarios.ts";
import * as sim from "../harness/simulator.ts";

/** Gives the lease its own long-lived session. */
const long: ElectionOptions = { ttlMs: 60_000 };

/** Crashes all nodes, and restarts them after `backMs`. */
function restartAll(world: LeaseWorld, backMs: number): void {
  const { cluster, world: around } = world.simulation;
  for (const host of cluster.hosts) {
    cluster.crash(host, false);
    around.scheduler.schedule(backMs, undefined, () => cluster.start(host));
  }
}

describe("a release", () => {
  it("during an outage resolves only after the cluster confirms it", async () => {
    const world = await LeaseWorld.open(sim, 121);
    const [a, b] = [world.connect(), world.connect(60_000)];
    const held = await world.outcome(a.cluster.election("x", long).campaign());
    const next = world.acquire(b, "x");
    await world.run(200);
    restartAll(world, 3_000);
    const atMs = world.nowMs;
    await world.outcome(held.release());
    expect(world.nowMs - atMs).toBeGreaterThan(3_000);
    await world.outcome(next, 1_000);
    expect(verdict(world.simulation)).toBe("nothing violated");
  });

  it("continues in the background after its timeout", async () => {
    const world = await LeaseWorld.open(sim, 122);
    const [a, b] = [world.connect(), world.connect(60_000)];
    const held = await world.outcome(a.cluster.election("x", long).campaign());
    const next = world.acquire(b, "x");
    await world.run(200);
    restartAll(world, 3_000);
    await expect(world.outcome(held.release({ timeoutMs: 500 }))).rejects.toMatchObject({
      code: "TIMED_OUT",
      outcome: "unknown",
    });
    expect(a.cluster.metrics().sessions.open).toEqual([]);
    await world.outcome(next, 4_000);
  });

  it("completes if the client is closed immediately afterwards", async () => {
    const world = await LeaseWorld.open(sim, 123);
    const [a, b] = [world.connect(), world.connect(60_000)];
    const held = await world.outcome(a.cluster.election("x", long).campaign());
    const next = world.acquire(b, "x");
    await world.run(200);
    held.release().catch(() => {});
    await world.outcome(a.cluster.close());
    await world.outcome(next, 100);
  });
});

describe("an aborted waiter", () => {
  it("leaves the queue if the client is closed immediately afterwards", async () => {
    const world = await LeaseWorld.open(sim, 124);
    const [a, b] = [world.connect(), world.connect()];
    const held = await world.outcome(a.cluster.election("x", long).campaign());
    const stop = new AbortController();
    const leading = b.cluster.election("x", long).lead(() => 1, { signal: stop.signal });
    await world.run(200);
    stop.abort();
    await expect(world.outcome(leading)).rejects.toMatchObject({ code: "ABORTED" });
    await world.outcome(b.cluster.close());
    expect(await world.outcome(a.cluster.lease.get("x"))).toMatchObject({ term: held.term, waiting: 0 });
    expect(await world.outcome(a.cluster.sessions.list())).toHaveLength(1);
  });

  it("leaves the queue after an outage ends", async () => {
    const world = await LeaseWorld.open(sim, 125);
    const [a, b] = [world.connect(60_000), world.connect()];
    const held = await world.outcome(world.acquire(a, "x"));
    const stop = new AbortController();
    const campaign = b.cluster.election("x", long).campaign({ signal: stop.signal });
    const refused = expect(world.outcome(campaign)).rejects.toMatchObject({ code: "ABORTED" });
    await world.run(200);
    restartAll(world, 3_000);
    await world.run(100);
    stop.abort();
    await refused;
    await world.run(4_000);
    expect(await world.outcome(a.cluster.lease.get("x"))).toMatchObject({ term: held.term, waiting: 0 });
  });
});

describe("cluster.close()", () => {
  it("closes the session even if its window of in-flight writes is full", async () => {
    const world = await LeaseWorld.open(sim, 126);
    const [a, b] = [world.connect(60_000), world.connect()];
    await world.outcome(a.cluster.kv.put("here/a", 1, { attached: true }));
    world.blackHole(a);
    for (let n = 0; n < 1_500; n += 1) a.cluster.kv.put(`n/${n}`, n).catch(() => {});
    await world.run(300);
    const closing = a.cluster.close();
    await world.run(50);
    world.heal(a);
    await world.outcome(closing);
    expect(await world.outcome(b.cluster.kv.get("here/a"))).toBeUndefined();
  });

  it("completes within its time limit if the cluster is unreachable", async () => {
    const world = await LeaseWorld.open(sim, 127);
    const a = world.connect();
    const held = await world.outcome(a.cluster.election("x", long).campaign());
    await world.outcome(world.acquire(a, "y"));
    world.blackHole(a);
    held.release().catch(() => {});
    const atMs = world.nowMs;
    await world.outcome(a.cluster.close());
    expect(world.nowMs - atMs).toBeLessThanOrEqual(1_000);
    const events = world.simulation.world.scheduler.size;
    await world.run(5_000);
    expect(world.simulation.world.scheduler.size).toBeLessThanOrEqual(events);
  });
});
