import { describe, expect, it, vi } from "vitest";
import { untilLost, withLeases } from "../../harness/simulated/leases.ts";

describe("an onJeopardy listener that throws", () => {
  it("causes a process warning, and does not block other listeners", () =>
    withLeases({ seed: 131 }, async ({ world, b, connect }) => {
      const a = connect("a", 20_000);
      const x = await a.lease.acquire("x");
      const y = await a.lease.acquire("y");
      const reported: string[] = [];
      x.onJeopardy(() => {
        throw new Error("of the listener");
      });
      x.onJeopardy(() => reported.push("x"));
      y.onJeopardy(() => reported.push("y"));
      y.onJeopardy(() => reported.push("removed"))();
      using warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
      await b.lease.break("x");
      await world.sleep(100);
      await b.lease.break("y");
      await world.sleep(100);
      expect(reported).toEqual(["x", "y"]);
      expect(y.handoverSignal.aborted).toBe(true);
      expect(warnings.mock.calls).toEqual([
        [
          "The onJeopardy callback failed.",
          { code: "QUORATE_CALLBACK_FAILED", detail: expect.stringContaining("of the listener") },
        ],
      ]);
    }));
});

describe("a lease that has ended", () => {
  it("keeps its first reason, so a release after close does nothing", () =>
    withLeases({ seed: 132 }, async ({ world, a }) => {
      const held = await a.lease.acquire("x");
      const leading = a.election("y").lead(async (lease) => {
        await using _given = lease;
        await untilLost(lease);
        return "done";
      });
      await world.sleep(500);
      await a.close();
      await held.release();
      expect(() => held.check()).toThrow(expect.objectContaining({ reason: "closed" }));
      expect(held.signal.reason).toMatchObject({ reason: "closed" });
      expect(await leading).toBeUndefined();
    }));
});
