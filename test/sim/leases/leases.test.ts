import { LeaseLostError } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { LeaseWorld, ttlMs } from "../harness/leaseWorld.ts";
import { verdict } from "../harness/scenarios.ts";
import * as sim from "../harness/simulator.ts";

describe("a lease", () => {
  it("is renewed automatically, and passes to the next waiter with a higher term when released", async () => {
    const world = await LeaseWorld.open(sim, 1);
    const [a, b] = [world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x"));
    expect(held.check().remainingMs).toBeGreaterThan(ttlMs / 2);
    const next = world.acquire(b, "x");
    await world.run(5 * ttlMs);
    expect(held.status).toBe("held");
    expect(world.grants).toHaveLength(1);
    const atMs = world.nowMs;
    void held.release();
    expect(() => held.check()).toThrow(LeaseLostError);
    const taken = await world.outcome(next);
    expect(world.nowMs - atMs).toBeLessThan(50);
    expect(taken.term).toBeGreaterThan(held.term);
    expect(held.signal.reason).toMatchObject({ reason: "released" });
    expect([world.overlaps, verdict(world.simulation)]).toEqual([[], "nothing violated"]);
  });

  it("passes on about one TTL after its holder crashes", async () => {
    const world = await LeaseWorld.open(sim, 2);
    const [a, b] = [world.connect(), world.connect()];
    await world.outcome(world.acquire(a, "x"));
    const next = world.acquire(b, "x");
    await world.run(700);
    const atMs = world.nowMs;
    world.kill(a);
    const { term } = await world.outcome(next);
    expect(world.nowMs - atMs).toBeLessThan(ttlMs + 150);
    expect(world.overlaps).toEqual([]);
    expect(await world.outcome(b.cluster.lease.history("x"))).toMatchObject([
      { term: 1, end: "expired" },
      { term, end: null, toRevision: null },
    ]);
  });

  it("passes on and is recorded as lost if its holder misses the renew deadline in a live session", async () => {
    const world = await LeaseWorld.open(sim, 4);
    const [a, b] = [world.connect(), world.connect()];
    // The deadline falls between two session renewals.
    const held = await world.outcome(world.acquire(a, "x", { renewDeadlineMs: 300 }));
    const next = world.acquire(b, "x");
    await world.run(500);
    expect(held.signal.reason).toMatchObject({ reason: "unreachable" });
    const { term } = await world.outcome(next);
    expect(await world.outcome(b.cluster.lease.history("x"))).toMatchObject([
      { term: held.term, end: "lost" },
      { term, end: null },
    ]);
    expect(world.overlaps).toEqual([]);
  });

  it("has no waiter left after `tryAcquire` or an aborted acquire", async () => {
    const world = await LeaseWorld.open(sim, 3);
    const [a, b, c] = [world.connect(), world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x"));
    expect(await world.outcome(b.cluster.lease.tryAcquire("x"))).toBeUndefined();
    const abort = new AbortController();
    const waiting = b.cluster.lease.acquire("x", { signal: abort.signal });
    const refused = expect(world.outcome(waiting)).rejects.toMatchObject({ code: "ABORTED" });
    await world.run(100);
    abort.abort();
    await refused;
    const next = world.acquire(c, "x");
    await world.run(100);
    expect(await world.outcome(c.cluster.lease.get("x"))).toMatchObject({ waiting: 1, state: "held" });
    await world.outcome(held.release());
    await world.outcome(next);
  });

  it("on several names is granted atomically with one term", async () => {
    const world = await LeaseWorld.open(sim, 4);
    const [a, b] = [world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x"));
    const both = b.cluster.lease.acquire(["x", "y"]);
    await world.run(200);
    expect(await world.outcome(a.cluster.lease.tryAcquire("y"))).toBeUndefined();
    await world.outcome(held.release());
    const lease = await world.outcome(both);
    expect(lease.names).toEqual(["x", "y"]);
    const infos = await world.outcome(a.cluster.lease.list());
    expect(infos.map(({ name, term }) => [name, term])).toEqual([
      ["x", lease.term],
      ["y", lease.term],
    ]);
  });

  it("fences out writes with an older term", async () => {
    const world = await LeaseWorld.open(sim, 5);
    const [a, b] = [world.connect(), world.connect()];
    const old = await world.outcome(world.acquire(a, "x"));
    await world.outcome(a.cluster.kv.put("total", 1, { fence: old }));
    await world.outcome(old.release());
    const now = await world.outcome(world.acquire(b, "x"));
    await expect(world.outcome(a.cluster.kv.put("total", 2, { fence: old }))).rejects.toMatchObject({
      code: "STALE_TERM",
      outcome: "none",
      highest: now.term,
    });
    await world.outcome(b.cluster.kv.put("total", 3, { fence: now }));
    expect((await world.outcome(a.cluster.kv.get("total")))?.value).toBe(3);
  });

  it("ends when its client closes, together with the attached keys", async () => {
    const world = await LeaseWorld.open(sim, 6);
    const [a, b] = [world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x"));
    await world.outcome(a.cluster.kv.put("here/a", 1, { attached: true }));
    const next = world.acquire(b, "x");
    await world.run(200);
    void a.cluster.close();
    expect(() => held.check()).toThrow(/the client was closed/);
    await world.outcome(next);
    expect(await world.outcome(b.cluster.kv.get("here/a"))).toBeUndefined();
    expect(world.overlaps).toEqual([]);
  });

  it("notifies watchers of changes, and its holder of a handover request", async () => {
    const world = await LeaseWorld.open(sim, 7);
    const [a, b] = [world.connect(), world.connect()];
    const seen: (string | null)[] = [];
    const abort = new AbortController();
    const watching = (async () => {
      for await (const info of b.cluster.lease.watch("x", { signal: abort.signal })) {
        seen.push(`${info.state} ${info.holder} ${JSON.stringify(info.data)} ${info.handoverRequested}`);
      }
    })();
    await world.run(100);
    const held = await world.outcome(world.acquire(a, "x", { holder: "me", data: 1 }));
    await world.run(100);
    await world.outcome(held.proclaim({ port: 80 }));
    await world.run(100);
    expect(held.handoverSignal.aborted).toBe(false);
    expect(await world.outcome(b.cluster.lease.requestHandover("x"))).toBe(true);
    await world.run(100);
    expect(held.handoverSignal.aborted).toBe(true);
    await world.outcome(held.release());
    await world.run(100);
    abort.abort();
    await world.outcome(watching);
    expect(seen).toEqual([
      "free null undefined false",
      "held me 1 false",
      'held me {"port":80} false',
      'held me {"port":80} true',
      "free null undefined false",
    ]);
  });

  it("signals a handover request that arrived before the grant was claimed", async () => {
    const world = await LeaseWorld.open(sim, 11);
    const [a, b, c] = [world.connect(), world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x"));
    const next = world.acquire(b, "x", { priority: 1 });
    await world.run(100);
    b.process.pause();
    await world.outcome(held.release());
    const wanted = world.acquire(c, "x", { priority: 2, requestHandover: true });
    await world.run(100);
    b.process.resume(true);
    const taken = await world.outcome(next);
    expect(taken.handoverSignal.aborted).toBe(true);
    await world.outcome(taken.release());
    await world.outcome(wanted);
  });

  it("with progressMs is renewed only while the work reports progress", async () => {
    const world = await LeaseWorld.open(sim, 8);
    const [a, b] = [world.connect(), world.connect()];
    const held = await world.outcome(world.acquire(a, "x", { progressMs: 1_000 }));
    const next = world.acquire(b, "x");
    for (let n = 0; n < 10; n += 1) {
      await world.run(500);
      held.progress();
    }
    expect(held.status).toBe("held");
    await world.run(3 * ttlMs);
    expect(held.status).toBe("lost");
    expect(held.signal.reason).toMatchObject({ reason: "no-progress" });
    await world.outcome(next);
    expect(world.overlaps).toEqual([]);
  });

  it("passes a checkpoint to the next holder, and rejects one from an old holder", async () => {
    const world = await LeaseWorld.open(sim, 9);
    const [a, b] = [world.connect(), world.connect()];
    const first = await world.outcome(world.acquire(a, "billing"));
    expect(await world.outcome(first.lastCheckpoint())).toBeUndefined();
    await world.outcome(first.checkpoint({ customer: 41 }));
    await world.outcome(first.release());
    const second = await world.outcome(world.acquire(b, "billing"));
    expect(await world.outcome(second.lastCheckpoint())).toEqual({ customer: 41 });
    await expect(world.outcome(first.checkpoint({ customer: 42 }))).rejects.toThrow(LeaseLostError);
  });
});
