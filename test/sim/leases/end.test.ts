import { describe, expect, it, vi } from "vitest";
import { LeaseWorld } from "../harness/leaseWorld.ts";
import * as sim from "../harness/simulator.ts";

describe("an onJeopardy listener that throws", () => {
  it("causes a process warning, and does not block other listeners", async () => {
    const world = await LeaseWorld.open(sim, 131);
    const [a, b] = [world.connect(20_000), world.connect()];
    const x = await world.outcome(world.acquire(a, "x"));
    const y = await world.outcome(world.acquire(a, "y"));
    const reported: string[] = [];
    x.onJeopardy(() => {
      throw new Error("of the listener");
    });
    x.onJeopardy(() => reported.push("x"));
    y.onJeopardy(() => reported.push("y"));
    y.onJeopardy(() => reported.push("removed"))();
    using warnings = vi.spyOn(process, "emitWarning").mockImplementation(() => {});
    await world.outcome(b.cluster.lease.break("x"));
    await world.run(100);
    await world.outcome(b.cluster.lease.break("y"));
    await world.run(100);
    expect(reported).toEqual(["x", "y"]);
    expect(y.handoverSignal.aborted).toBe(true);
    expect(warnings.mock.calls).toEqual([
      [
        "The onJeopardy callback failed.",
        { code: "QUORATE_CALLBACK_FAILED", detail: expect.stringContaining("of the listener") },
      ],
    ]);
  });
});

describe("a lease that has ended", () => {
  it("keeps its first reason, so a release after close does nothing", async () => {
    const world = await LeaseWorld.open(sim, 132);
    const a = world.connect();
    const held = await world.outcome(world.acquire(a, "x"));
    const leading = a.cluster.election("y").lead(async (lease) => {
      await using _given = lease;
      await new Promise((resolve) => lease.signal.addEventListener("abort", resolve, { once: true }));
      return "done";
    });
    const refused = expect(world.outcome(leading)).rejects.toMatchObject({ code: "CLOSED" });
    await world.run(500);
    await world.outcome(a.cluster.close());
    await world.outcome(held.release());
    expect(() => held.check()).toThrow(expect.objectContaining({ reason: "closed" }));
    expect(held.signal.reason).toMatchObject({ reason: "closed" });
    await refused;
  });
});
