import { afterEach, describe, expect, it } from "vitest";
import { advance, errorFrom, FakeCluster } from "./fakeCluster.ts";

let nodes: FakeCluster;

afterEach(() => {
  expect(nodes.clock.timers).toBe(0);
});

describe("sessions.list()", () => {
  it("returns the TTL, lease counts and key count of each session, oldest first", async () => {
    nodes = await FakeCluster.start(3);
    await using a = nodes.connect({ sessionTtlMs: 8_000 });
    await using b = nodes.connect();
    await advance(nodes.clock, 1_000, a.lease.acquire(["x", "y"], { holder: "billing 1" }));
    await a.kv.put("here/a", 1, { attached: true });
    const waiting = errorFrom(b.lease.acquire("x", { timeoutMs: 2_000 }));
    await nodes.clock.pass(100);
    const [first, second, ...others] = await a.sessions.list();
    expect(first).toMatchObject({
      ttlMs: 8_000,
      idleMs: 0,
      held: 1,
      waiting: 0,
      keys: 1,
      holder: "billing 1",
    });
    expect(second).toMatchObject({ ttlMs: 15_000, held: 0, waiting: 1, keys: 0, holder: "" });
    expect(others).toEqual([]);
    expect(await b.sessions.list({ limit: 1 })).toEqual([first]);
    expect(await b.sessions.list({ cursor: first?.session ?? 0 })).toEqual([second]);
    await advance(nodes.clock, 5_000, waiting);
  });

  it("rejects invalid limits and ids", async () => {
    nodes = await FakeCluster.start(1);
    await using cluster = nodes.connect();
    for (const options of [{ limit: 0 }, { limit: 1.5 }, { cursor: -1 }, { cursor: Number.NaN }]) {
      expect(await errorFrom(cluster.sessions.list(options))).toMatchObject({ code: "INVALID_ARGUMENT" });
    }
    expect(await errorFrom(cluster.sessions.close(0))).toMatchObject({ code: "INVALID_ARGUMENT" });
  });
});

describe("sessions.close()", () => {
  it("deletes attached keys, but is rejected for any caller while the session holds a lease", async () => {
    nodes = await FakeCluster.start(1);
    await using holder = nodes.connect();
    await using admin = nodes.connect();
    const lease = await advance(nodes.clock, 1_000, holder.lease.acquire("x"));
    await holder.kv.put("here", 1, { attached: true });
    const [{ session } = { session: 0 }] = await admin.sessions.list();
    for (const cluster of [admin, holder]) {
      expect(await errorFrom(cluster.sessions.close(session))).toMatchObject({
        code: "IN_USE",
        outcome: "none",
        message: expect.stringContaining("Break the leases"),
      });
    }
    expect(nodes.store.sessions.has(session)).toBe(true);
    await advance(nodes.clock, 1_000, lease.release());
    expect(await admin.sessions.close(session)).toBe(true);
    expect(await admin.kv.get("here")).toBeUndefined();
    expect(await admin.sessions.close(session)).toBe(false);
  });
});
