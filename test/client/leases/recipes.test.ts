import { type Lease, LeaseLostError } from "@quorate/client";
import { describe, expect, it, vi } from "vitest";
import { fast, resigning, ttlMs, untilLost, withLeases } from "../../harness/simulated/leases.ts";
import { metWithin, within } from "../../harness/simulated/stage.ts";
import { expectWarnings } from "../../harness/warnings.ts";

describe("an election", () => {
  it("has one leader, elects another after a crash, and reports both", () =>
    withLeases({ seed: 21 }, async ({ world, a, b, c, grants }) => {
      const led: string[] = [];
      const reported: string[] = [];
      for (const [client, cluster] of Object.entries({ a, b, c })) {
        const work = (lease: Lease): Promise<void> => {
          grants.push({ client, lease });
          led.push(client);
          return untilLost(lease);
        };
        const election = cluster.election("billing", { ...fast, holder: client });
        void election.lead(work);
      }
      void (async () => {
        for await (const leader of c.election("billing").watch()) if (leader) reported.push(leader.holder);
      })();
      await world.sleep(1_000);
      expect(led).toHaveLength(1);
      const first = led[0] as string;
      expect(await c.election("billing").leader()).toMatchObject({
        holder: first,
      });
      const atMs = world.nowMs;
      world.crash(first);
      await metWithin(world, 2 * ttlMs, () => led.length === 2);
      expect(world.nowMs - atMs).toBeLessThan(ttlMs + 150);
      await world.sleep(100);
      if (first !== "c") expect(reported).toEqual(led);
    }));

  it("runs the work again after a loss, and returns its result", () =>
    withLeases({ seed: 22 }, async ({ world, a, b }) => {
      const runs: string[] = [];
      const done = a.election("x", fast).lead(
        resigning(async (lease) => {
          runs.push(`a ${lease.term > 0}`);
          return runs.length === 1 ? untilLost(lease) : "finished";
        }),
      );
      await metWithin(world, 500, () => runs.length === 1);
      const other = b.lease.acquire("x");
      world.partition(["a"]);
      const held = await other;
      world.heal();
      await world.sleep(3 * ttlMs);
      expect(runs).toHaveLength(1);
      await held.release();
      expect(await done).toBe("finished");
      expect(await b.lease.get("x")).toBeUndefined();
    }));

  it("rejects with the loss if rejoin is false, and with the work's error if the work fails", () =>
    withLeases({ seed: 23 }, async ({ world, a, b }) => {
      expectWarnings(/"x" has stopped: .* no renewal was confirmed/, /"y" (failed|has stopped): no money/);
      const lost = a.election("x", fast).lead(untilLost, { rejoin: false });
      const refused = expect(lost).rejects.toBeInstanceOf(LeaseLostError);
      await world.sleep(500);
      world.partition(["a"]);
      await world.sleep(ttlMs);
      await refused;
      const failed = b
        .election("y", fast)
        .lead(() => Promise.reject(new Error("no money")), { rejoin: false });
      await expect(failed).rejects.toThrow("no money");
      expect(await b.lease.get("y")).toBeUndefined();
    }));

  it("releases only when the work has settled", () =>
    withLeases({ seed: 24 }, async ({ world, a, b, grants }) => {
      let finish: () => void = () => {};
      const stop = new AbortController();
      const leading = a.election("x", fast).lead(
        () =>
          new Promise<void>((resolve) => {
            finish = resolve;
          }),
        { signal: stop.signal },
      );
      await world.sleep(500);
      const next = b.lease.acquire("x");
      stop.abort();
      await world.sleep(2 * ttlMs);
      expect(grants).toHaveLength(0);
      finish();
      await leading;
      await next;
    }));

  it("asks the leader to hand over only to a candidate that sets a higher priority, and lists the candidates", () =>
    withLeases({ seed: 25 }, async ({ world, a, b, c, connect }) => {
      const leader = await a.election("x", { ...fast, holder: "a", priority: -2 }).campaign();
      const lower = b.election("x", { ...fast, holder: "b", priority: -3 }).campaign();
      const plain = connect("d")
        .election("x", { ...fast, holder: "d" })
        .campaign();
      await world.sleep(500);
      expect(leader.handoverSignal.aborted).toBe(false);
      const higher = c.election("x", { ...fast, holder: "c", priority: 1 }).campaign();
      await world.sleep(200);
      expect(leader.handoverSignal.aborted).toBe(true);
      const candidates = await a.election("x").candidates();
      expect(candidates.map(({ holder, priority, state }) => `${holder} ${priority} ${state}`)).toEqual([
        "a -2 held",
        "c 1 waiting",
        "d 0 waiting",
        "b -3 waiting",
      ]);
      for (const lease of [leader, higher, plain, lower]) await (await lease).release();
    }));

  it("lets a better candidate preempt the leader", () =>
    withLeases({ seed: 30 }, async ({ world, a, b }) => {
      expectWarnings(/"x" has stopped: .* preempted it/);
      const options = { ...fast, preempt: true } as const;
      const leading = a
        .election("x", { ...options, priority: 1 })
        .lead((lease) => world.until(() => lease.status === "lost"), {
          rejoin: false,
        });
      const refused = expect(leading).rejects.toMatchObject({ reason: "preempted" });
      await world.sleep(500);
      const atMs = world.nowMs;
      const lease = await b.election("x", { ...options, priority: 2 }).campaign();
      expect(world.nowMs - atMs).toBeLessThan(ttlMs + 150);
      await refused;
      const lower = a.election("x", { ...options, priority: 1 }).campaign();
      await world.sleep(3 * ttlMs);
      expect(lease.status).toBe("held");
      await lease.release();
      await lower;
    }));

  it("lets its leader proclaim, and resign", () =>
    withLeases({ seed: 26 }, async ({ a }) => {
      const election = a.election("x", { ...fast, holder: "a" });
      await expect(election.proclaim("early")).rejects.toMatchObject({ code: "INVALID_STATE" });
      await election.campaign();
      await election.proclaim({ port: 7 });
      expect(await election.leader()).toMatchObject({ holder: "a", data: { port: 7 } });
      await election.resign();
      expect(await election.leader()).toBeUndefined();
    }));

  it("exits the process if the work continues for exitOnLossMs after a loss", () =>
    withLeases({ seed: 27 }, async ({ world, a }) => {
      using exit = vi.spyOn(process, "exit").mockReturnValue(undefined as never);
      void a.election("x", fast).lead(() => new Promise(() => {}), { exitOnLossMs: 500 });
      await world.sleep(500);
      world.partition(["a"]);
      await world.sleep(1_550);
      expect(exit).not.toHaveBeenCalled();
      await world.sleep(600);
      expect(exit.mock.calls).toEqual([[1]]);
    }));

  it.each([
    [
      { ttlMs: 10_000, renewDeadlineMs: 10_000 },
      /ttlMs \(10000\) must be greater than renewDeadlineMs \(10000\)/,
    ],
    [
      { ttlMs: 15_000, renewIntervalMs: 9_000 },
      /renewDeadlineMs \(10000\) must be greater than 1.2 × renewIntervalMs \(9000\)/,
    ],
    [{ renewIntervalMs: 0 }, /^renewIntervalMs .* is 0/],
    [{ preempt: true }, /preempt requires the priority/],
  ])("rejects %j, as client-go would", (options, pattern) =>
    withLeases({ seed: 28 }, async ({ a }) => {
      expect(() => a.election("x", options as never)).toThrow(pattern);
    }),
  );
});

describe("a lock", () => {
  it("runs only one holder's work at a time", () =>
    withLeases({ seed: 31 }, async ({ world, a, b, c, connect }) => {
      let inside = 0;
      let most = 0;
      let done = 0;
      const work = async (): Promise<void> => {
        inside += 1;
        most = Math.max(most, inside);
        await world.sleep(20);
        inside -= 1;
        done += 1;
      };
      const clients = [a, b, c, connect("d")];
      const runs = clients.flatMap((client) => Array.from({ length: 5 }, () => client.lock("m").run(work)));
      await within(world, 10_000, Promise.all(runs));
      expect([done, most]).toEqual([20, 1]);
    }));

  it("on several names is acquired atomically, is renewed during the work, and signals its loss", () =>
    withLeases({ seed: 32 }, async ({ world, a }) => {
      const lease = await a.lease.acquire(["x", "y"], { ttlMs: 1_500 });
      expect(lease.names).toEqual(["x", "y"]);
      await world.sleep(4_000);
      lease.check();
      world.partition(["a"]);
      await new Promise((resolve) => lease.signal.addEventListener("abort", resolve));
      expect(lease.signal.reason).toMatchObject({ code: "LEASE_LOST" });
    }));

  it("supports `tryAcquire`, `await using` and a timeout", () =>
    withLeases({ seed: 33 }, async ({ a, b }) => {
      const holding = async (): Promise<void> => {
        await using lock = await a.lock("m").acquire({ timeoutMs: 1_000 });
        expect(await b.lock("m").tryAcquire()).toBeUndefined();
        lock.check();
      };
      await holding();
      expect(await b.lock("m").tryAcquire()).toBeDefined();
      const late = a.lock("m").acquire({ timeoutMs: 300 });
      await expect(late).rejects.toMatchObject({
        code: "TIMED_OUT",
        outcome: "none",
        message: expect.stringMatching(/^Timed out after 300 ms waiting for lease "m"\. Another client/),
      });
    }));
});

describe("once()", () => {
  it("runs the work on one client, and returns the result to all", () =>
    withLeases({ seed: 41 }, async ({ a, b, c }) => {
      let runs = 0;
      const results = await Promise.all(
        [a, b, c].map((cluster) =>
          cluster.once(
            "charge/42/2026-11",
            () => {
              runs += 1;
              return { charged: 42 };
            },
            { retentionMs: Infinity },
          ),
        ),
      );
      expect(runs).toBe(1);
      expect(results.map(({ result }) => result)).toEqual(Array(3).fill({ charged: 42 }));
      expect(results.filter(({ ran }) => ran)).toHaveLength(1);
    }));

  it("records the result despite an abort or a short outage", () =>
    withLeases({ seed: 43 }, async ({ world, connect }) => {
      const a = connect("a", 20_000);
      let runs = 0;
      const given = new AbortController();
      const work = () => {
        runs += 1;
        given.abort();
        world.partition(["a"]);
        return runs;
      };
      const pending = a.once("x", work, { retentionMs: Infinity, signal: given.signal, timeoutMs: 300 });
      await world.sleep(3_000);
      world.heal();
      expect(await pending).toEqual({ result: 1, ran: true });
      expect(await a.once("x", work, { retentionMs: Infinity })).toEqual({ result: 1, ran: false });
      expect(runs).toBe(1);
    }));

  it("rejects if the lease is lost before the result is recorded", () =>
    withLeases({ seed: 44 }, async ({ world, a }) => {
      const pending = a.once(
        "x",
        () => {
          world.partition(["a"]);
          return 1;
        },
        { retentionMs: Infinity },
      );
      await expect(pending).rejects.toMatchObject({ code: "LEASE_LOST", reason: "unreachable" });
    }));

  it("does not record failed work, so it can run again", () =>
    withLeases({ seed: 42 }, async ({ a }) => {
      const failing = a.once("x", () => Promise.reject(new Error("no")), { retentionMs: Infinity });
      await expect(failing).rejects.toThrow("no");
      expect(await a.once("x", () => 7, { retentionMs: Infinity })).toEqual({ result: 7, ran: true });
    }));
});
