/**
 * Injects faults into a lease holder while other clients wait, with the maximum allowed clock drift. At no
 * instant may two clients pass `check()`. Afterwards the store must reject writes with the old holder's term.
 */

import { QuorateError } from "@quorate/base";
import type { Cluster } from "@quorate/client";
import { createRandom, type DeterministicRandom } from "@quorate/sim-cluster/random";
import { describe, expect, it } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { killLeader, type Leases, ttlMs, withLeases } from "../../harness/simulated/leases.ts";
import { within } from "../../harness/simulated/stage.ts";

const trials = { count: 6 };

interface Trial extends Leases {
  readonly holder: Cluster;
  readonly waiter: Cluster;
  readonly random: DeterministicRandom;
}

/** Injects a fault, and resolves when the network should heal. */
type Fault = (trial: Trial) => Promise<void>;

function withDrift(
  seed: number,
  mayOverlap: boolean,
  script: (trial: Trial) => Promise<void>,
): Promise<void> {
  return withLeases({ seed, mayOverlap, withinMs: 20 * ttlMs }, (leases) => {
    const { world, connect } = leases;
    const random = createRandom(seed, "trial");
    const holder = connect("holder");
    const waiter = connect("waiter");
    for (const name of [...world.nodes, "holder", "waiter", "c"]) {
      world.setClockRate(name, 1 + 0.0095 * (2 * random.fraction() - 1));
    }
    return script({ ...leases, holder, waiter, random });
  });
}

/** Grants the lease, queues two waiters, injects the fault, and checks that the lease passes on safely. */
function runTrial(seed: number, fault: Fault, mayOverlap: boolean = false): Promise<void> {
  return withDrift(seed, mayOverlap, async (trial) => {
    const { world, holder, waiter, c, grants, random } = trial;
    const held = await holder.lease.acquire("x");
    const next = waiter.lease.acquire("x");
    await world.sleep(50);
    const successor = Promise.race([next, c.lease.acquire("x")]);
    await world.sleep(2 * ttlMs * random.fraction());
    await fault(trial);
    world.heal();
    expect((await within(world, 12 * ttlMs, successor)).term).toBeGreaterThan(held.term);
    await world.sleep(2 * ttlMs);
    expect(held.remainingMs()).toBe(0);
    expect(() => held.check()).toThrow(/no longer held/);
    const late = waiter.kv.put("total", 1, { fence: { name: "x", term: held.term } });
    await expect(late).rejects.toMatchObject({ code: "STALE_TERM", outcome: "none" });
    const terms = grants.map(({ lease }) => lease.term);
    expect(terms).toEqual([...terms].sort((a, b) => a - b));
    expect(new Set(terms).size).toBe(terms.length);
  });
}

const faults: Readonly<Record<string, Fault>> = {
  "the holder is partitioned": async ({ world }) => {
    world.partition(["holder"]);
    await world.sleep(3 * ttlMs);
  },
  "the holder is paused for three TTLs": async ({ world }) => {
    world.pause("holder");
    await world.sleep(3 * ttlMs);
    world.resume("holder");
  },
  "the holder's machine is suspended": async ({ world }) => {
    world.suspend("holder");
    await world.sleep(3 * ttlMs);
    world.resume("holder");
  },
  "a renewal is delayed while the holder is paused": async ({ world }) => {
    for (const to of world.nodes) world.inject({ kind: "clog", from: "holder", to });
    await world.sleep(0.6 * ttlMs);
    world.pause("holder");
    await world.sleep(0.3 * ttlMs);
    world.heal();
    await world.sleep(3 * ttlMs);
    world.resume("holder");
  },
  "the holder is partitioned and the leader is killed": async ({ world, random }) => {
    world.partition(["holder"]);
    await world.sleep(0.9 * ttlMs * random.fraction());
    killLeader(world);
    await world.sleep(3 * ttlMs);
  },
  "the holder is partitioned and the leader is paused": async ({ world, random }) => {
    world.partition(["holder"]);
    await world.sleep(0.9 * ttlMs * random.fraction());
    world.pause(world.leader!, 1.5 * ttlMs);
    await world.sleep(3.5 * ttlMs);
  },
  "a renewal is logged between a progress record and a leader crash": async ({ world, random }) => {
    world.partition(["holder"]);
    await world.sleep(0.5 * ttlMs);
    world.heal();
    await world.sleep(0.3 * ttlMs + 100 * random.fraction());
    killLeader(world);
    await world.sleep(20 * random.fraction());
    world.partition(["holder"]);
    await world.sleep(3 * ttlMs);
  },
  "only the responses to the holder are lost": async ({ world }) => {
    for (const node of world.nodes) world.cut(node, "holder");
    await world.sleep(4 * ttlMs);
  },
  "the holder is partitioned during a release": async ({ world, grants, random }) => {
    await world.sleep(100 * random.fraction());
    void grants[0]?.lease.release().catch(() => {});
    await world.sleep(2 * random.fraction());
    world.partition(["holder"]);
    await world.sleep(2 * ttlMs);
  },
  "the lease is broken without force during a partition and a leader crash": async ({
    world,
    waiter,
    random,
  }) => {
    await waiter.lease.break("x");
    if (random.happens(0.7)) world.partition(["holder"]);
    if (random.happens(0.5)) killLeader(world);
    await world.sleep(3 * ttlMs);
  },
  "responses are first delayed and then lost": async ({ world, random }) => {
    for (const from of world.nodes) world.inject({ kind: "clog", from, to: "holder" });
    await world.sleep((0.6 + 0.25 * random.fraction()) * ttlMs);
    world.heal();
    await world.sleep(3);
    world.partition(["holder"]);
    await world.sleep(3 * ttlMs);
  },
  "the holder is preempted during a partition or a leader crash": async ({ world, waiter, random }) => {
    if (random.happens(0.7)) world.partition(["holder"]);
    void waiter.lease
      .acquire("x", { priority: 1, preempt: true })
      .then((lease) => lease.release())
      .catch(() => {});
    await world.sleep(200 * random.fraction());
    if (random.happens(0.5)) killLeader(world, 200);
    await world.sleep(ttlMs / 2);
  },
  "the holder is partitioned just before a break completes": async ({ world, waiter, random }) => {
    await waiter.lease.break("x");
    await world.sleep((0.5 + 0.2 * random.fraction()) * ttlMs);
    world.partition(["holder"]);
    await world.sleep(3 * ttlMs);
  },
  "a claim races with its deadline": async ({ world, grants, random }) => {
    await world.sleep(10);
    world.pause("waiter");
    void grants[0]?.lease.release().catch(() => {});
    // Resume shortly before or after the claim deadline.
    await world.sleep(1_150 + 100 * random.fraction());
    world.resume("waiter");
    if (random.happens(0.3)) killLeader(world);
  },
};

describe("lease mutual exclusion", () => {
  for (const [title, fault] of Object.entries(faults)) {
    itWithSeeds(`holds if ${title}`, trials, (seed) => runTrial(seed + 100 * title.length, fault));
  }

  it("does not hold after a forced break, but fencing does", async () => {
    for (let trial = 1; trial <= 3; trial += 1) {
      await runTrial(
        trial,
        async ({ world, waiter, holders }) => {
          world.partition(["holder"]);
          await waiter.lease.break("x", { force: true });
          await world.sleep(200);
          expect(holders("x")).toHaveLength(2);
          await world.sleep(2 * ttlMs);
        },
        true,
      );
    }
  });
});

describe("an acquire that is retried after a lost response", () => {
  itWithSeeds("never results in two holders", trials, async (seed) => {
    await withDrift(seed, false, async ({ world, holder, waiter, grants, random }) => {
      await holder.kv.put("warm", 1);
      const acquiring = holder.lease.acquire("x", { timeoutMs: 3 * ttlMs });
      acquiring.catch((error: unknown) => expect(error).toBeInstanceOf(QuorateError));
      await world.sleep(3 * random.fraction());
      for (const node of world.nodes) world.cut(node, "holder");
      await world.sleep(ttlMs * 2 * random.fraction());
      if (random.happens(0.3)) killLeader(world);
      world.heal();
      const other = waiter.lease.acquire("x");
      await world.sleep(ttlMs * 4);
      for (const { lease } of grants) void lease.release();
      await other;
    });
  });
});
