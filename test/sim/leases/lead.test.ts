import type { Lease, LeaseLostError } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { type LeaseClient, LeaseWorld, ttlMs } from "../harness/leaseWorld.ts";
import * as sim from "../harness/simulator.ts";

const fast = { ttlMs, renewDeadlineMs: 1_500, renewIntervalMs: 400 };

function untilLost(lease: Lease): Promise<void> {
  return new Promise((resolve) => {
    lease.signal.addEventListener("abort", () => resolve(), { once: true });
  });
}

function passed({ process }: LeaseClient, forMs: number): Promise<void> {
  return new Promise((resolve) => {
    process.clock.after(forMs, resolve);
  });
}

describe("election.lead()", () => {
  it("rejects with the work's error, and does not campaign again", async () => {
    const world = await LeaseWorld.open(sim, 51);
    const a = world.connect();
    let runs = 0;
    const failed = a.cluster.election("x", fast).lead(() => {
      runs += 1;
      return Promise.reject(new Error("no money"));
    });
    await expect(world.outcome(failed)).rejects.toThrow("no money");
    await world.run(3 * ttlMs);
    expect(runs).toBe(1);
    expect(await world.outcome(a.cluster.election("x").candidates())).toEqual([]);
  });

  it("reports each loss with the work's error as its cause, and rejects with it if rejoin is false", async () => {
    const world = await LeaseWorld.open(sim, 57);
    const a = world.connect();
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
    const onLost = ({ code, cause }: LeaseLostError): number => reported.push(code, cause);
    const leading = a.cluster.election("x", fast).lead(work, { onLost });
    for (const run of [1, 2, 3]) {
      await world.run(4 * ttlMs, () => runs === run);
      world.blackHole(a);
      await world.run(ttlMs);
      world.heal(a);
    }
    expect(await world.outcome(leading)).toBe("done");
    const gone = expect.objectContaining({ message: "the file is gone" });
    expect(reported).toEqual(["LEASE_LOST", gone, "LEASE_LOST", undefined, "LEASE_LOST", undefined]);

    runs = 0;
    const once = a.cluster.election("y", fast).lead(work, { rejoin: false });
    const refused = expect(world.outcome(once)).rejects.toMatchObject({ code: "LEASE_LOST", cause: gone });
    await world.run(4 * ttlMs, () => runs === 1);
    world.blackHole(a);
    await world.run(ttlMs);
    await refused;
  });

  it("reports the loss of an inner lease as the cause of its own loss", async () => {
    const world = await LeaseWorld.open(sim, 66);
    const a = world.connect();
    const locked = (): Promise<void> => a.cluster.lock("inner").run(untilLost);
    const leading = a.cluster.election("outer", fast).lead(locked, { rejoin: false });
    const refused = expect(world.outcome(leading)).rejects.toMatchObject({
      lease: "outer",
      reason: "unreachable",
      cause: { code: "LEASE_LOST", lease: "inner", reason: "unreachable" },
    });
    await world.run(500);
    world.blackHole(a);
    await world.run(ttlMs);
    await refused;
  });

  it("awaits onLost, and rejects if onLost fails", async () => {
    const world = await LeaseWorld.open(sim, 58);
    const a = world.connect();
    const listenerError = new Error("enough");
    const listeners = [
      (): never => {
        throw listenerError;
      },
      async (): Promise<void> => {
        await passed(a, 300);
        throw listenerError;
      },
    ];
    for (const [at, onLost] of listeners.entries()) {
      const leading = a.cluster.election(`x${at}`, fast).lead(untilLost, { onLost });
      const refused = expect(world.outcome(leading)).rejects.toBe(listenerError);
      await world.run(500);
      world.blackHole(a);
      await world.run(ttlMs);
      world.heal(a);
      await refused;
    }
  });

  it("rejects immediately if onNewLeader fails while it campaigns", async () => {
    const world = await LeaseWorld.open(sim, 59);
    const [a, b] = [world.connect(), world.connect()];
    const first = await world.outcome(b.cluster.election("x", fast).campaign());
    const listenerError = new Error("enough");
    const listeners = [
      (): never => {
        throw listenerError;
      },
      (): Promise<void> => Promise.reject(listenerError),
    ];
    for (const onNewLeader of listeners) {
      const waiting = a.cluster.election("x", fast).lead(untilLost, { onNewLeader });
      await expect(world.outcome(waiting, ttlMs)).rejects.toBe(listenerError);
    }
    expect(first.status).toBe("held");
    await world.run(50); // An aborted campaign leaves the queue in the background.
    expect(await world.outcome(b.cluster.election("x").candidates())).toHaveLength(1);
  });

  it("waits for the work if onNewLeader fails while it leads, and aggregates multiple errors", async () => {
    const world = await LeaseWorld.open(sim, 60);
    const a = world.connect();
    const listenerError = new Error("enough");
    const workError = new Error("no money");
    let runs = 0;
    const workOf = (ending: () => string) => async (): Promise<string> => {
      runs += 1;
      await passed(a, 2 * ttlMs);
      return ending();
    };
    const onNewLeader = async (): Promise<void> => {
      await passed(a, 500);
      throw listenerError;
    };
    const startedMs = world.nowMs;
    const done = a.cluster.election("x", fast).lead(
      workOf(() => "done"),
      { onNewLeader },
    );
    await expect(world.outcome(done)).rejects.toBe(listenerError);
    expect(world.nowMs - startedMs).toBeGreaterThan(2 * ttlMs);

    const failed = a.cluster.election("x", fast).lead(
      workOf(() => {
        throw workError;
      }),
      { onNewLeader },
    );
    await expect(world.outcome(failed)).rejects.toMatchObject({
      errors: [workError, listenerError],
      message: expect.stringContaining("no money"),
    });
    expect(runs).toBe(2);
  });

  it("rejects with ABORTED if aborted while it campaigns, but returns the work's result while it leads", async () => {
    const world = await LeaseWorld.open(sim, 52);
    const [a, b] = [world.connect(), world.connect()];
    const stop = new AbortController();
    const untilStopped = (): Promise<string> =>
      new Promise((resolve) => {
        stop.signal.addEventListener("abort", () => resolve("ended by itself"), { once: true });
      });
    const leading = a.cluster.election("x", fast).lead(untilStopped, { signal: stop.signal });
    await world.run(500);
    const waiting = b.cluster.election("x", fast).lead(untilStopped, { signal: stop.signal });
    const refused = expect(world.outcome(waiting)).rejects.toMatchObject({ code: "ABORTED" });
    await world.run(500);
    stop.abort();
    expect(await world.outcome(leading)).toBe("ended by itself");
    await refused;
    expect(await world.outcome(a.cluster.election("x").candidates())).toEqual([]);
  });

  it("rejects with CLOSED immediately while it campaigns, or after the work settles while it leads", async () => {
    const world = await LeaseWorld.open(sim, 53);
    const [a, b] = [world.connect(), world.connect()];
    let settle: (gives: string) => void = () => {};
    const work = (): Promise<string> =>
      new Promise((resolve) => {
        settle = resolve;
      });
    let isOver = false;
    const leading = a.cluster
      .election("x", fast)
      .lead(work)
      .finally(() => {
        isOver = true;
      });
    const refused = expect(world.outcome(leading)).rejects.toMatchObject({
      code: "CLOSED",
      cause: { reason: "closed" },
    });
    await world.run(500);
    const waiting = b.cluster.election("x", fast).lead(work);
    const rejected = expect(world.outcome(waiting)).rejects.toMatchObject({ code: "CLOSED" });
    await world.run(500);
    await world.outcome(Promise.all([b.cluster.close(), a.cluster.close()]));
    await rejected;
    await world.run(500);
    expect(isOver).toBe(false);
    settle("finished after close");
    await refused;
  });

  it("rejects with the work's error even if the client was closed", async () => {
    const world = await LeaseWorld.open(sim, 54);
    const a = world.connect();
    const leading = a.cluster.election("x", fast).lead(async (lease) => {
      await untilLost(lease);
      throw new Error("no money");
    });
    const failed = expect(world.outcome(leading)).rejects.toThrow("no money");
    await world.run(500);
    await world.outcome(a.cluster.close());
    await failed;
  });

  it("reports each new leader once, including itself, and resumes after a partition", async () => {
    const world = await LeaseWorld.open(sim, 55);
    const [a, b] = [world.connect(), world.connect()];
    const reported: string[] = [];
    const first = b.cluster.election("x", { ...fast, holder: "b" });
    await world.outcome(first.campaign());
    world.blackHole(a);
    void a.cluster
      .election("x", { ...fast, holder: "a" })
      .lead(untilLost, { onNewLeader: ({ holder, term }) => reported.push(`${holder} ${term > 0}`) });
    // Longer than the request timeout.
    await world.run(20_000);
    expect(reported).toEqual([]);
    world.heal(a);
    await world.run(5_000);
    expect(reported).toEqual(["b true"]);
    await world.outcome(first.proclaim({ port: 7 }));
    await world.run(1_000);
    await world.outcome(first.resign());
    await world.run(1_000);
    expect(reported).toEqual(["b true", "a true"]);
  });
});
