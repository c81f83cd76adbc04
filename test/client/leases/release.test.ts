/**
 * A release must reach the cluster despite an outage or a closing client. Otherwise the next waiter waits a
 * full TTL.
 */
import type { ElectionOptions } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { withLeases } from "../../harness/simulated/leases.ts";
import { within } from "../../harness/simulated/stage.ts";

/** Gives the lease its own long-lived session. */
const long: ElectionOptions = { ttlMs: 60_000 };

describe("a release", () => {
  it("during an outage resolves only after the cluster confirms it", () =>
    withLeases({ seed: 121 }, async ({ world, a, connect }) => {
      const b = connect("b", 60_000);
      const held = await a.election("x", long).campaign();
      const next = b.lease.acquire("x");
      await world.sleep(200);
      world.inject({ kind: "crashAll", forMs: 3_000 });
      const atMs = world.nowMs;
      await held.release();
      expect(world.nowMs - atMs).toBeGreaterThan(3_000);
      await within(world, 1_000, next);
    }));

  it("continues in the background after its timeout", () =>
    withLeases({ seed: 122 }, async ({ world, a, connect }) => {
      const b = connect("b", 60_000);
      const held = await a.election("x", long).campaign();
      const next = b.lease.acquire("x");
      await world.sleep(200);
      world.inject({ kind: "crashAll", forMs: 3_000 });
      await expect(held.release({ timeoutMs: 500 })).rejects.toMatchObject({
        code: "TIMED_OUT",
        outcome: "unknown",
      });
      expect(a.metrics().sessions.open).toEqual([]);
      await within(world, 4_000, next);
    }));

  it("completes if the client is closed immediately afterwards", () =>
    withLeases({ seed: 123 }, async ({ world, a, connect }) => {
      const b = connect("b", 60_000);
      const held = await a.election("x", long).campaign();
      const next = b.lease.acquire("x");
      await world.sleep(200);
      held.release().catch(() => {});
      await a.close();
      await within(world, 100, next);
    }));
});

describe("an aborted waiter", () => {
  it("leaves the queue if the client is closed immediately afterwards", () =>
    withLeases({ seed: 124 }, async ({ world, a, b }) => {
      const held = await a.election("x", long).campaign();
      const stop = new AbortController();
      const leading = b.election("x", long).lead(() => 1, { signal: stop.signal });
      await world.sleep(200);
      stop.abort();
      await expect(leading).rejects.toMatchObject({ code: "ABORTED" });
      await b.close();
      expect(await a.lease.get("x")).toMatchObject({ term: held.term, waiting: 0 });
      expect(await a.sessions.list()).toHaveLength(1);
    }));

  it("leaves the queue after an outage ends", () =>
    withLeases({ seed: 125 }, async ({ world, b, connect }) => {
      const a = connect("a", 60_000);
      const held = await a.lease.acquire("x");
      const stop = new AbortController();
      const campaign = b.election("x", long).campaign({ signal: stop.signal });
      const refused = expect(campaign).rejects.toMatchObject({ code: "ABORTED" });
      await world.sleep(200);
      world.inject({ kind: "crashAll", forMs: 3_000 });
      await world.sleep(100);
      stop.abort();
      await refused;
      await world.sleep(4_000);
      expect(await a.lease.get("x")).toMatchObject({ term: held.term, waiting: 0 });
    }));
});

describe("cluster.close()", () => {
  it("closes the session even if its window of in-flight writes is full", () =>
    withLeases({ seed: 126 }, async ({ world, b, connect }) => {
      const a = connect("a", 60_000);
      await a.kv.put("here/a", 1, { attached: true });
      world.partition(["a"]);
      for (let n = 0; n < 1_500; n += 1) a.kv.put(`n/${n}`, n).catch(() => {});
      await world.sleep(300);
      const closing = a.close();
      await world.sleep(50);
      world.heal();
      await closing;
      expect(await b.kv.get("here/a")).toBeUndefined();
    }));

  it("completes within its time limit if the cluster is unreachable", () =>
    withLeases({ seed: 127 }, async ({ world, stage, a }) => {
      const held = await a.election("x", long).campaign();
      await a.lease.acquire("y");
      world.partition(["a"]);
      held.release().catch(() => {});
      const atMs = world.nowMs;
      await a.close();
      expect(world.nowMs - atMs).toBeLessThanOrEqual(1_000);
      const events = stage.world.scheduler.size;
      await world.sleep(5_000);
      expect(stage.world.scheduler.size).toBeLessThanOrEqual(events);
    }));
});
