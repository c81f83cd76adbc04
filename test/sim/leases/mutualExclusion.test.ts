/**
 * Injects faults into a lease holder while other clients wait, with the maximum allowed clock drift. At no
 * instant may two clients pass `check()`. Afterwards the store must reject writes with the old holder's term.
 */
import { QuorateError } from "@quorate/base";
import { describe, expect, it } from "vitest";
import { type LeaseClient, LeaseWorld, ttlMs } from "../harness/leaseWorld.ts";
import { verdict } from "../harness/scenarios.ts";
import * as sim from "../harness/simulator.ts";

/** The nightly run uses 100 trials. */
const trials = Number(process.env.QUORATE_TEST_LEASE_TRIALS ?? 6);

interface Trial {
  readonly world: LeaseWorld;
  readonly holder: LeaseClient;
  readonly waiter: LeaseClient;
  readonly third: LeaseClient;
  readonly random: ReturnType<LeaseWorld["simulation"]["world"]["random"]>;
}

/** Injects a fault, and resolves when the fault has ended. */
type Fault = (trial: Trial) => Promise<void>;

async function openTrial(seed: number): Promise<Trial> {
  const world = await LeaseWorld.open(sim, seed);
  const random = world.simulation.world.random("trial");
  const drift = (): number => 1 + 0.0095 * (2 * random.fraction() - 1);
  for (const host of world.simulation.cluster.hosts) host.process?.clock.setRate(drift());
  const [holder, waiter, third] = [world.connect(), world.connect(), world.connect()];
  for (const { process } of [holder, waiter, third]) process.clock.setRate(drift());
  return { world, holder, waiter, third, random };
}

/** Grants the lease, queues two waiters, injects the fault, and checks that the lease passes on safely. */
async function runTrial(seed: number, fault: Fault, mayOverlap: boolean = false): Promise<void> {
  const trial = await openTrial(seed);
  const { world, holder, waiter, third, random } = trial;
  const held = await world.outcome(world.acquire(holder, "x"));
  const next = world.acquire(waiter, "x");
  await world.run(50);
  const last = world.acquire(third, "x");
  last.catch(() => {});
  await world.run(2 * ttlMs * random.fraction());
  await fault(trial);
  await Promise.race([world.outcome(next, 12 * ttlMs), world.outcome(last, 12 * ttlMs)]);
  const successor = world.grants.find(({ lease }) => lease !== held)?.lease;
  expect(successor?.term).toBeGreaterThan(held.term);
  await world.run(2 * ttlMs);
  if (!mayOverlap) expect(world.overlaps).toEqual([]);
  expect(held.remainingMs()).toBe(0);
  expect(() => held.check()).toThrow(/no longer held/);
  await expectFenced(trial, held.term);
  const terms = world.grants.map(({ lease }) => lease.term);
  expect(terms).toEqual([...terms].sort((a, b) => a - b));
  expect(new Set(terms).size).toBe(terms.length);
  expect(verdict(world.simulation)).toBe("nothing violated");
}

async function expectFenced({ world, waiter }: Trial, term: number): Promise<void> {
  const late = waiter.cluster.kv.put("total", 1, { fence: { name: "x", term } });
  await expect(world.outcome(late)).rejects.toMatchObject({ code: "STALE_TERM", outcome: "none" });
}

const faults: readonly (readonly [string, Fault])[] = [
  [
    "the holder is partitioned",
    async ({ world, holder }) => {
      world.blackHole(holder);
      await world.run(3 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "the holder is paused for three TTLs",
    async ({ world, holder, random }) => {
      holder.process.pause();
      await world.run(3 * ttlMs);
      holder.process.resume(random.happens(0.5));
    },
  ],
  [
    "the holder's machine is suspended",
    async ({ world, holder }) => {
      holder.process.suspend();
      await world.run(3 * ttlMs);
      holder.process.resume(true);
    },
  ],
  [
    "a renewal is delayed while the holder is paused",
    async ({ world, holder }) => {
      const { network } = world.simulation.world;
      const hosts = world.simulation.cluster.hosts.map(({ name }) => name);
      for (const host of hosts) network.clog(holder.name, host);
      await world.run(0.6 * ttlMs);
      holder.process.pause();
      await world.run(0.3 * ttlMs);
      for (const host of hosts) network.unclog(holder.name, host);
      await world.run(3 * ttlMs);
      holder.process.resume(true);
    },
  ],
  [
    "the holder is partitioned and the leader is killed",
    async ({ world, holder, random }) => {
      world.blackHole(holder);
      await world.run(0.9 * ttlMs * random.fraction());
      world.killLeader();
      await world.run(3 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "the holder is partitioned and the leader is paused",
    async ({ world, holder, random }) => {
      world.blackHole(holder);
      await world.run(0.9 * ttlMs * random.fraction());
      const { cluster } = world.simulation;
      const { leader } = world;
      cluster.pause(leader);
      await world.run(1.5 * ttlMs);
      cluster.resume(leader, random.happens(0.5));
      await world.run(2 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "a renewal is logged between a progress record and a leader crash",
    async ({ world, holder, random }) => {
      world.blackHole(holder);
      await world.run(0.5 * ttlMs);
      world.heal(holder);
      await world.run(0.3 * ttlMs + 100 * random.fraction());
      world.killLeader();
      await world.run(20 * random.fraction());
      world.blackHole(holder);
      await world.run(3 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "only the responses to the holder are lost",
    async ({ world, holder }) => {
      const { network } = world.simulation.world;
      for (const { name } of world.simulation.cluster.hosts) network.cut(name, holder.name);
      await world.run(4 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "the holder is partitioned during a release",
    async ({ world, holder, random }) => {
      await world.run(100 * random.fraction());
      void world.grants[0]?.lease.release().catch(() => {});
      await world.run(2 * random.fraction());
      world.blackHole(holder);
      await world.run(2 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "the lease is broken without force during a partition and a leader crash",
    async ({ world, holder, waiter, random }) => {
      await world.outcome(waiter.cluster.lease.break("x"));
      if (random.happens(0.7)) world.blackHole(holder);
      if (random.happens(0.5)) world.killLeader();
      await world.run(3 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "responses are first delayed and then lost",
    async ({ world, holder, random }) => {
      const { network } = world.simulation.world;
      const hosts = world.simulation.cluster.hosts.map(({ name }) => name);
      for (const host of hosts) network.clog(host, holder.name);
      await world.run((0.6 + 0.25 * random.fraction()) * ttlMs);
      for (const host of hosts) network.unclog(host, holder.name);
      await world.run(3);
      world.blackHole(holder);
      await world.run(3 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "the holder is preempted during a partition or a leader crash",
    async ({ world, holder, waiter, random }) => {
      if (random.happens(0.7)) world.blackHole(holder);
      void world
        .acquire(waiter, "x", { priority: 1, preempt: true })
        .then((lease) => lease.release())
        .catch(() => {});
      await world.run(200 * random.fraction());
      if (random.happens(0.5)) world.killLeader(200);
      await world.run(ttlMs / 2);
      world.heal(holder);
    },
  ],
  [
    "the holder is partitioned just before a break completes",
    async ({ world, holder, waiter, random }) => {
      await world.outcome(waiter.cluster.lease.break("x"));
      await world.run((0.5 + 0.2 * random.fraction()) * ttlMs);
      world.blackHole(holder);
      await world.run(3 * ttlMs);
      world.heal(holder);
    },
  ],
  [
    "a claim races with its deadline",
    async ({ world, waiter, random }) => {
      await world.run(10);
      waiter.process.pause();
      void world.grants[0]?.lease.release().catch(() => {});
      // Resume shortly before or after the claim deadline.
      await world.run(1_150 + 100 * random.fraction());
      waiter.process.resume(random.happens(0.5));
      if (random.happens(0.3)) world.killLeader();
    },
  ],
];

describe("lease mutual exclusion", () => {
  it.each(faults)(
    "holds if %s",
    async (title, fault) => {
      for (let trial = 1; trial <= trials; trial += 1) await runTrial(trial * 31 + title.length, fault);
    },
    600_000,
  );

  it("does not hold after a forced break, but fencing does", async () => {
    for (let trial = 1; trial <= 3; trial += 1) {
      await runTrial(
        trial,
        async ({ world, holder, waiter }) => {
          world.blackHole(holder);
          await world.outcome(waiter.cluster.lease.break("x", { force: true }));
          await world.run(200);
          expect(world.overlaps.length).toBeGreaterThan(0);
          await world.run(2 * ttlMs);
          world.heal(holder);
        },
        true,
      );
    }
  });
});

describe("an acquire that is retried after a lost response", () => {
  it("never results in two holders", async () => {
    for (let seed = 1; seed <= trials; seed += 1) {
      const { world, holder, waiter, random } = await openTrial(seed);
      await world.outcome(holder.cluster.kv.put("warm", 1));
      const { network } = world.simulation.world;
      const acquiring = world.acquire(holder, "x", { timeoutMs: 3 * ttlMs });
      acquiring.catch((error: unknown) => expect(error).toBeInstanceOf(QuorateError));
      await world.run(3 * random.fraction());
      for (const { name } of world.simulation.cluster.hosts) network.cut(name, holder.name);
      await world.run(ttlMs * 2 * random.fraction());
      if (random.happens(0.3)) world.killLeader();
      world.heal(holder);
      const other = world.acquire(waiter, "x");
      await world.run(ttlMs * 4);
      for (const { lease } of world.grants) void lease.release();
      await world.outcome(other);
      expect(world.overlaps).toEqual([]);
      expect(verdict(world.simulation)).toBe("nothing violated");
    }
  }, 600_000);
});
