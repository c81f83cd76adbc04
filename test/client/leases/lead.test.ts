import type { Lease } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { fast, resigning, ttlMs, untilLost, withLeases } from "../../harness/simulated/leases.ts";
import { metWithin } from "../../harness/simulated/stage.ts";
import { expectWarnings } from "../../harness/warnings.ts";

describe("election.lead()", () => {
  it("rejects with the work's error after maxAttempts, and does not campaign again", () =>
    withLeases({ seed: 51 }, async ({ world, a }) => {
      let runs = 0;
      const failed = a.election("x", fast).lead(
        () => {
          runs += 1;
          return Promise.reject(new Error("no money"));
        },
        { maxAttempts: 1, onError() {} },
      );
      await expect(failed).rejects.toThrow("no money");
      await world.sleep(3 * ttlMs);
      expect(runs).toBe(1);
      expect(await a.election("x").candidates()).toEqual([]);
    }));

  it("reports the work's error after a loss, and makes it the cause of the rejection if rejoin is false", () =>
    withLeases({ seed: 57 }, async ({ world, a }) => {
      expectWarnings(/"y" failed: the file is gone/, /"y" has stopped: .* no longer held/);
      const reported: unknown[] = [];
      let runs = 0;
      const work = async (lease: Lease): Promise<string> => {
        runs += 1;
        if (runs === 4) return "done";
        await untilLost(lease);
        if (runs === 2) lease.check();
        if (runs === 1) throw new Error("the file is gone");
        return "too late";
      };
      const leading = a
        .election("x", fast)
        .lead(resigning(work), { onError: (error) => reported.push(error) });
      for (const run of [1, 2, 3]) {
        await metWithin(world, 4 * ttlMs, () => runs === run);
        world.partition(["a"]);
        await world.sleep(ttlMs);
        world.heal();
      }
      expect(await leading).toBe("done");
      const gone = expect.objectContaining({ message: "the file is gone" });
      expect(reported).toEqual([gone]);

      runs = 0;
      const once = a.election("y", fast).lead(work, { rejoin: false });
      const refused = expect(once).rejects.toMatchObject({ code: "LEASE_LOST", cause: gone });
      await metWithin(world, 4 * ttlMs, () => runs === 1);
      world.partition(["a"]);
      await world.sleep(ttlMs);
      await refused;
    }));

  it("reports the loss of an inner lease as the cause of its own loss", () =>
    withLeases({ seed: 66 }, async ({ world, a }) => {
      expectWarnings(/"outer" failed: The lease "inner"/, /"outer" has stopped: The lease "outer"/);
      const locked = (): Promise<void> => a.lock("inner").run(untilLost);
      const leading = a.election("outer", fast).lead(locked, { rejoin: false });
      const refused = expect(leading).rejects.toMatchObject({
        lease: "outer",
        reason: "unreachable",
        cause: { code: "LEASE_LOST", lease: "inner", reason: "unreachable" },
      });
      await world.sleep(500);
      world.partition(["a"]);
      await world.sleep(ttlMs);
      await refused;
    }));

  it("rejects with ABORTED if aborted while it campaigns, but returns the work's result while it leads", () =>
    withLeases({ seed: 52 }, async ({ world, a, b }) => {
      const stop = new AbortController();
      const untilStopped = (): Promise<string> =>
        new Promise((resolve) => {
          stop.signal.addEventListener("abort", () => resolve("ended by itself"), { once: true });
        });
      const leading = a.election("x", fast).lead(untilStopped, { signal: stop.signal });
      await world.sleep(500);
      const waiting = b.election("x", fast).lead(untilStopped, { signal: stop.signal });
      const refused = expect(waiting).rejects.toMatchObject({ code: "ABORTED" });
      await world.sleep(500);
      stop.abort();
      expect(await leading).toBe("ended by itself");
      await refused;
      expect(await a.election("x").candidates()).toEqual([]);
    }));

  it("resolves without a result after close(), whether it campaigns or leads", () =>
    withLeases({ seed: 53 }, async ({ world, a, b }) => {
      const calls = [a, b].map((cluster) =>
        cluster.election("x", fast).lead((lease) => untilLost(lease).then(() => "cut short")),
      );
      await world.sleep(500);
      await Promise.all([b.close(), a.close()]);
      expect(await Promise.all(calls)).toEqual([undefined, undefined]);
    }));

  it("passes the work's error to onError if the client was closed", () =>
    withLeases({ seed: 54 }, async ({ world, a }) => {
      const errors: string[] = [];
      const leading = a.election("x", fast).lead(
        async (lease) => {
          await untilLost(lease);
          throw new Error("no money");
        },
        { onError: (error) => errors.push(String(error)) },
      );
      await world.sleep(500);
      await Promise.all([a.close(), leading]);
      expect(errors).toEqual(["Error: no money"]);
    }));

  it("is visible to a watch, which resumes after a partition", () =>
    withLeases({ seed: 55, withinMs: 40_000 }, async ({ world, a, b }) => {
      const leaders = a.election("x").watch()[Symbol.asyncIterator]();
      expect(await leaders.next()).toEqual({ done: false, value: undefined });
      const next = leaders.next();
      world.partition(["a"]);
      void b.election("x", { ...fast, holder: "b" }).lead(untilLost);
      // Longer than the request timeout.
      await world.sleep(20_000);
      world.heal();
      expect((await next).value).toMatchObject({ holder: "b" });
    }));
});
