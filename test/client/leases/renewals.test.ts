import { parseSequencer } from "@quorate/client";
import { describe, expect, it, vi } from "vitest";
import { ttlMs, withLeases } from "../../harness/simulated/leases.ts";
import { within } from "../../harness/simulated/stage.ts";

describe("`ensure`", () => {
  it("renews only if too little time remains", () =>
    withLeases({ seed: 61 }, async ({ world, a }) => {
      const held = await a.lease.acquire("x", { renewIntervalMs: 1_700 });
      const before = held.remainingMs();
      world.partition(["a"]);
      expect((await held.ensure(1_000)).remainingMs).toBe(before);
      world.heal();
      await world.sleep(1_000);
      expect(held.remainingMs()).toBeLessThan(1_000);
      const { remainingMs } = await held.ensure(1_500);
      expect(remainingMs).toBeGreaterThanOrEqual(1_500);
      expect(held.remainingMs()).toBe(remainingMs);
    }));

  it("rejects a duration that exceeds the TTL or the remaining time of a revoked lease", () =>
    withLeases({ seed: 62 }, async ({ world, a, b }) => {
      const held = await a.lease.acquire("x");
      await expect(held.ensure(ttlMs)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
      await expect(held.ensure(Number.NaN)).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
      await b.lease.break("x");
      await world.sleep(600);
      expect(held.status).toBe("jeopardy");
      await expect(held.ensure(1_800)).rejects.toMatchObject({
        code: "LEASE_EXPIRING",
        message: expect.stringContaining("it was revoked"),
      });
      await world.sleep(ttlMs);
      expect(held.signal.reason).toMatchObject({ reason: "revoked" });
      await expect(held.ensure(1)).rejects.toMatchObject({ code: "LEASE_LOST", reason: "revoked" });
    }));

  it("rejects when the lease is lost, even with a longer request timeout", () =>
    withLeases({ seed: 63 }, async ({ world }) => {
      const a = world.connect("a", { sessionTtlMs: ttlMs, requestTimeoutMs: 60_000 });
      const held = await a.lease.acquire("x");
      world.partition(["a"]);
      await world.sleep(800);
      await expect(within(world, ttlMs, held.ensure(1_800))).rejects.toMatchObject({
        code: "LEASE_LOST",
        reason: "unreachable",
      });
    }));
});

describe("a manually renewed lease", () => {
  it("can wait in the queue, and expires when renewals stop", () =>
    withLeases({ seed: 64 }, async ({ world, a, b }) => {
      const first = await b.lease.acquire("x");
      const waiting = a.lease.acquire("x", { renewIntervalMs: Infinity });
      await world.sleep(3 * ttlMs);
      await first.release();
      const held = await waiting;
      for (let n = 0; n < 5; n += 1) {
        await world.sleep(1_500);
        expect((await held.renew()).remainingMs).toBeGreaterThan(1_800);
      }
      const next = b.lease.acquire("x");
      await world.sleep(ttlMs);
      expect(held.signal.reason).toMatchObject({ reason: "noProgress" });
      await next;
    }));
});

describe("a sequencer", () => {
  it("verifies and fences writes only while its grant is held", () =>
    withLeases({ seed: 65 }, async ({ a, b, c }) => {
      const held = await a.lease.acquire("orders:7");
      const text = held.sequencer();
      expect(text).toBe(`orders:7:exclusive:${held.term}`);
      const verified = await c.lease.verify(text);
      expect(verified).toEqual({ name: "orders:7", mode: "exclusive", term: held.term });
      await c.kv.put("done", 1, { fence: verified });
      await held.release();
      await expect(c.lease.verify(text)).rejects.toMatchObject({
        code: "STALE_TERM",
        term: held.term,
        highest: 0,
      });
      const next = await b.lease.acquire("orders:7");
      await expect(c.lease.verify(text)).rejects.toMatchObject({
        highest: next.term,
      });
      await expect(c.kv.put("done", 2, { fence: parseSequencer(text) })).rejects.toMatchObject({
        code: "STALE_TERM",
      });
    }));

  it("does not verify for an unclaimed grant", () =>
    withLeases({ seed: 66 }, async ({ world, a, c, connect }) => {
      const b = connect("b", 10_000);
      const held = await a.lease.acquire("x");
      void b.lease.acquire("x").catch(() => {});
      await world.sleep(200);
      world.pause("b");
      await held.release();
      const { state, term } = (await c.lease.get("x"))!;
      expect(state).toBe("granted");
      await expect(c.lease.verify(`x:exclusive:${term}`)).rejects.toMatchObject({
        code: "STALE_TERM",
      });
    }));

  it("is rejected if it is malformed", () => {
    for (const text of ["", "x", "x:1", "x:exclusive:", "x:exclusive:0", ":exclusive:1", "x:other:1"]) {
      expect(() => parseSequencer(text)).toThrow(expect.objectContaining({ code: "INVALID_ARGUMENT" }));
    }
  });
});

describe("a candidate", () => {
  it("reports whether it is the leader", () =>
    withLeases({ seed: 67 }, async ({ world, a }) => {
      const election = a.election("x", {
        ttlMs: 3_000,
        renewDeadlineMs: 2_000,
        renewIntervalMs: 500,
      });
      expect(election.isLeading).toBe(false);
      await election.campaign();
      expect(election.isLeading).toBe(true);
      world.partition(["a"]);
      await world.sleep(2_000);
      expect(election.isLeading).toBe(false);
    }));
});

describe("an onJeopardy listener that fails", () => {
  it("causes a process warning, and does not stop the session's renewals", () =>
    withLeases({ seed: 65 }, async ({ world, a, b }) => {
      using warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
      const broken = await a.lease.acquire("x");
      const other = await a.lease.acquire("y");
      broken.onJeopardy(() => {
        throw new Error("at once");
      });
      broken.onJeopardy(() => Promise.reject(new Error("later")));
      await b.lease.break("x");
      await world.sleep(3 * ttlMs);
      expect([broken.status, other.status]).toEqual(["lost", "held"]);
      expect(JSON.stringify(warnings.mock.calls)).toMatch(/Error: at once.*Error: later/);
    }));
});
