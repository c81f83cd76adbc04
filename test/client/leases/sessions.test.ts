import { maxAcquisitionsPerSession } from "@quorate/protocol";
import { virtualCluster } from "@quorate/sim";
import { describe, expect, it } from "vitest";

describe("a client with more leases than fit into one session", () => {
  const names = Array.from({ length: maxAcquisitionsPerSession + 64 }, (_, at) => `job/${at}`);
  const sets = Array.from({ length: names.length / 32 }, (_, at) => names.slice(32 * at, 32 * at + 32));

  it("holds or waits for all of them, and can still take a lock", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const a = world.connect("a");
      const b = world.connect("b");
      const held = await Promise.all(sets.map((set) => a.lease.acquire(set)));
      const waiting = Promise.all(sets.map((set) => b.lease.acquire(set)));
      await world.sleep(20_000);
      for (const client of [a, b]) expect(await client.lock("other").run(() => 1)).toBe(1);
      expect(held.filter(({ status }) => status !== "held")).toEqual([]);
      await a.close();
      await Promise.all((await waiting).map((lease) => lease.release()));
      const { opened } = b.metrics().sessions;
      await Promise.all(sets.slice(0, 32).map((set) => b.lease.acquire(set)));
      expect(b.metrics().sessions.opened).toBe(opened);
    }));

  it("keeps few in each session, because each change makes the leader send all leases of a session", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const a = world.connect("a");
      await Promise.all(sets.map((set) => a.lease.acquire(set)));
      expect(a.metrics().sessions.open).toHaveLength(Math.ceil(names.length / 128));
    }));

  it("loses all of them with its shared session", () =>
    virtualCluster({ nodes: 1 }, async (world) => {
      const a = world.connect("a");
      const held = await Promise.all(sets.map((set) => a.lease.acquire(set)));
      const [shared] = a.metrics().sessions.open;
      await world.connect("b").sessions.close(shared?.id ?? 0, { force: true });
      await world.sleep(1_000);
      expect(held.filter(({ status }) => status !== "lost")).toEqual([]);
    }));
});

it("names the client's process as the holder by default", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const a = world.connect("a");
    await a.lease.acquire("default", { holder: undefined });
    await a.lease.acquire("named", { holder: "billing" });
    await a.semaphore("permit", { capacity: 2 }).acquire();
    expect((await a.lease.list()).map(({ holder }) => holder)).toEqual(["a", "billing", "a"]);
  }));

it("reports each time that a lease is safe again, but not after the lease is lost", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const lease = await world.connect("a").lease.acquire("x");
    const events: string[] = [];
    lease.onJeopardy(() => events.push(lease.status));
    lease.onSafe(() => events.push(lease.status));
    lease.onSafe(() => events.push("removed"))();
    for (const status of ["jeopardy", "jeopardy", "lost"]) {
      world.partition(["a"]);
      await world.until(() => lease.status === status);
      world.heal();
      await world.sleep(10_000);
    }
    expect(events).toEqual(["jeopardy", "held", "jeopardy", "held", "jeopardy"]);
  }));

it("rejects the renewal of a lease that was broken before any renewal had listed it", () =>
  virtualCluster({ nodes: 1 }, async (world) => {
    const { lease } = world.connect("a");
    const held = await lease.acquire("x");
    const grantedMs = world.nowMs;
    await lease.break("x", { force: true });
    await expect(held.renew()).rejects.toMatchObject({ code: "LEASE_LOST", reason: "revoked" });
    // After 20 ms, the client would have found the loss by itself.
    expect(world.nowMs - grantedMs).toBeLessThan(20);
  }));
