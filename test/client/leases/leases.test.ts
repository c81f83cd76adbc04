import { LeaseLostError } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { ttlMs, withLeases } from "../../harness/simulated/leases.ts";

describe("a lease", () => {
  it("is renewed automatically, and passes to the next waiter with a higher term when released", () =>
    withLeases({ seed: 1 }, async ({ world, a, b, grants }) => {
      const held = await a.lease.acquire("x");
      expect(held.check().remainingMs).toBeGreaterThan(ttlMs / 2);
      const next = b.lease.acquire("x");
      await world.sleep(5 * ttlMs);
      expect(held.status).toBe("held");
      expect(grants).toHaveLength(1);
      const atMs = world.nowMs;
      void held.release();
      expect(() => held.check()).toThrow(LeaseLostError);
      const taken = await next;
      expect(world.nowMs - atMs).toBeLessThan(50);
      expect(taken.term).toBeGreaterThan(held.term);
      expect(held.signal.reason).toMatchObject({ reason: "released" });
    }));

  it("passes on about one TTL after its holder crashes", () =>
    withLeases({ seed: 2 }, async ({ world, a, b }) => {
      await a.lease.acquire("x");
      const next = b.lease.acquire("x");
      await world.sleep(700);
      const atMs = world.nowMs;
      world.crash("a", { silent: true });
      const { term } = await next;
      expect(world.nowMs - atMs).toBeLessThan(ttlMs + 150);
      expect(await b.lease.history("x")).toMatchObject([
        { term: 1, end: "expired" },
        { term, end: null, toRevision: null },
      ]);
    }));

  it("passes on and is recorded as lost if its holder misses the renew deadline in a live session", () =>
    withLeases({ seed: 4 }, async ({ world, a, b }) => {
      // The deadline falls between two session renewals.
      const held = await a.lease.acquire("x", { renewDeadlineMs: 300 });
      const next = b.lease.acquire("x");
      await world.sleep(500);
      expect(held.signal.reason).toMatchObject({ reason: "unreachable" });
      const { term } = await next;
      expect(await b.lease.history("x")).toMatchObject([
        { term: held.term, end: "lost" },
        { term, end: null },
      ]);
    }));

  it("has no waiter left after `tryAcquire` or an aborted acquire", () =>
    withLeases({ seed: 3 }, async ({ world, a, b, c }) => {
      const held = await a.lease.acquire("x");
      expect(await b.lease.tryAcquire("x")).toBeUndefined();
      const abort = new AbortController();
      const waiting = b.lease.acquire("x", { signal: abort.signal });
      const refused = expect(waiting).rejects.toMatchObject({ code: "ABORTED" });
      await world.sleep(100);
      abort.abort();
      await refused;
      const next = c.lease.acquire("x");
      await world.sleep(100);
      expect(await c.lease.get("x")).toMatchObject({ waiting: 1, state: "held" });
      await held.release();
      await next;
    }));

  it("on several names is granted atomically with one term", () =>
    withLeases({ seed: 4 }, async ({ world, a, b }) => {
      const held = await a.lease.acquire("x");
      const both = b.lease.acquire(["x", "y"]);
      await world.sleep(200);
      expect(await a.lease.tryAcquire("y")).toBeUndefined();
      await held.release();
      const lease = await both;
      expect(lease.names).toEqual(["x", "y"]);
      const infos = await a.lease.list();
      expect(infos.map(({ name, term }) => [name, term])).toEqual([
        ["x", lease.term],
        ["y", lease.term],
      ]);
    }));

  it("fences out writes with an older term", () =>
    withLeases({ seed: 5 }, async ({ a, b }) => {
      const old = await a.lease.acquire("x");
      await a.kv.put("total", 1, { fence: old });
      await old.release();
      const now = await b.lease.acquire("x");
      await expect(a.kv.put("total", 2, { fence: old })).rejects.toMatchObject({
        code: "STALE_TERM",
        outcome: "none",
        highest: now.term,
      });
      await b.kv.put("total", 3, { fence: now });
      expect((await a.kv.get("total"))?.value).toBe(3);
    }));

  it("ends when its client closes, together with the attached keys", () =>
    withLeases({ seed: 6 }, async ({ world, a, b }) => {
      const held = await a.lease.acquire("x");
      await a.kv.put("here/a", 1, { attached: true });
      const next = b.lease.acquire("x");
      await world.sleep(200);
      void a.close();
      expect(() => held.check()).toThrow(/the client was closed/);
      await next;
      expect(await b.kv.get("here/a")).toBeUndefined();
    }));

  it("notifies watchers of changes, and its holder of a handover request", () =>
    withLeases({ seed: 7 }, async ({ world, a, b }) => {
      const seen: (string | null)[] = [];
      const abort = new AbortController();
      const watching = (async () => {
        for await (const info of b.lease.watch("x", { signal: abort.signal })) {
          seen.push(`${info.state} ${info.holder} ${JSON.stringify(info.data)} ${info.handoverRequested}`);
        }
      })();
      await world.sleep(100);
      const held = await a.lease.acquire("x", { holder: "me", data: 1 });
      await world.sleep(100);
      await held.proclaim({ port: 80 });
      await world.sleep(100);
      expect(held.handoverSignal.aborted).toBe(false);
      expect(await b.lease.requestHandover("x")).toBe(true);
      await world.sleep(100);
      expect(held.handoverSignal.aborted).toBe(true);
      await held.release();
      await world.sleep(100);
      abort.abort();
      await watching;
      expect(seen).toEqual([
        "free null undefined false",
        "held me 1 false",
        'held me {"port":80} false',
        'held me {"port":80} true',
        "free null undefined false",
      ]);
    }));

  it("signals a handover request that arrived before the grant was claimed", () =>
    withLeases({ seed: 11 }, async ({ world, a, b, c }) => {
      const held = await a.lease.acquire("x");
      const next = b.lease.acquire("x", { priority: 1 });
      await world.sleep(100);
      world.pause("b");
      await held.release();
      const wanted = c.lease.acquire("x", { priority: 2, requestHandover: true });
      await world.sleep(100);
      world.resume("b");
      const taken = await next;
      expect(taken.handoverSignal.aborted).toBe(true);
      await taken.release();
      await wanted;
    }));

  it("with progressMs is renewed only while the work reports progress", () =>
    withLeases({ seed: 8 }, async ({ world, a, b }) => {
      const held = await a.lease.acquire("x", { progressMs: 1_000 });
      const next = b.lease.acquire("x");
      for (let n = 0; n < 10; n += 1) {
        await world.sleep(500);
        held.progress();
      }
      expect(held.status).toBe("held");
      await world.sleep(3 * ttlMs);
      expect(held.status).toBe("lost");
      expect(held.signal.reason).toMatchObject({ reason: "noProgress" });
      await next;
    }));

  it("passes a checkpoint to the next holder, and rejects one from an old holder", () =>
    withLeases({ seed: 9 }, async ({ a, b }) => {
      const first = await a.lease.acquire("billing");
      expect(await first.lastCheckpoint()).toBeUndefined();
      await first.checkpoint({ customer: 41 });
      await first.release();
      const second = await b.lease.acquire("billing");
      expect(await second.lastCheckpoint()).toEqual({ customer: 41 });
      await expect(first.checkpoint({ customer: 42 })).rejects.toThrow(LeaseLostError);
    }));
});
