import type { Lease } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { LeaseWorld } from "../harness/leaseWorld.ts";
import { verdict } from "../harness/scenarios.ts";
import * as sim from "../harness/simulator.ts";

const ttlMs = 5_000;

/** Kills the leader repeatedly, for `forMs` or until `isDone` returns true. */
async function killEvery(
  world: LeaseWorld,
  everyMs: number,
  forMs: number,
  isDone: () => boolean = () => false,
): Promise<void> {
  for (let passedMs = 0; passedMs < forMs && !isDone(); passedMs += everyMs) {
    if (world.simulation.cluster.leader() !== undefined) world.killLeader(300);
    await world.run(everyMs, isDone);
  }
}

describe("with a leader crash every half TTL", () => {
  it("live sessions survive for 20 TTLs, and a dead session expires within two", async () => {
    const world = await LeaseWorld.open(sim, 51);
    const living = Array.from({ length: 6 }, () => world.connect(ttlMs));
    const held: Lease[] = [];
    for (const [at, client] of living.entries()) {
      held.push(await world.outcome(world.acquire(client, `live/${at}`)));
    }
    const passedMs: number[] = [];
    for (let round = 0; round < 5; round += 1) {
      const victim = world.connect(ttlMs);
      const successor = world.connect(ttlMs);
      await world.outcome(world.acquire(victim, "inherited"));
      let inherited: { release(): Promise<void> } | undefined;
      void world.acquire(successor, "inherited").then((lease) => {
        inherited = lease;
      });
      await world.run(200);
      world.kill(victim);
      const atMs = world.nowMs;
      await killEvery(world, ttlMs / 2, 4 * ttlMs, () => inherited !== undefined);
      passedMs.push(world.nowMs - atMs);
      await world.outcome(
        inherited?.release() ?? Promise.reject(new Error("the waiter did not get the lease")),
      );
      await killEvery(world, ttlMs / 2, 4 * ttlMs - (world.nowMs - atMs));
    }
    expect(held.map(({ status }) => status)).toEqual(held.map(() => "held"));
    expect(Math.max(...passedMs)).toBeLessThan(2 * ttlMs);
    expect(world.overlaps).toEqual([]);
    expect(verdict(world.simulation)).toBe("nothing violated");
  }, 300_000);
});

describe("with two leader changes per second", () => {
  it.each(["transfer", "crash"])("a dead holder expires and a live one does not (%s)", async (cause) => {
    const world = await LeaseWorld.open(sim, 53);
    const [live, dead, waiter] = [world.connect(ttlMs), world.connect(ttlMs), world.connect(ttlMs)];
    const kept = await world.outcome(world.acquire(live, "kept"));
    await world.outcome(world.acquire(dead, "x"));
    void world.acquire(waiter, "x");
    await world.run(2 * ttlMs);
    world.kill(dead);
    const { cluster, history } = world.simulation;
    for (let elapsedMs = 0; elapsedMs < 2 * ttlMs; elapsedMs += 500) {
      const leader = cluster.leader();
      if (leader !== undefined && cause === "crash") world.killLeader(100);
      else if (leader !== undefined) cluster.transfer(leader, undefined);
      await world.run(500);
    }
    expect(history.leaders.size).toBeGreaterThan(15);
    expect(world.holders("x").map(({ client }) => client.name)).toEqual([waiter.name]);
    expect(kept.status).toBe("held");
    expect([world.overlaps, verdict(world.simulation)]).toEqual([[], "nothing violated"]);
  });
});

describe("many sessions that stop renewing together", () => {
  it("expire promptly in a few entries, without blocking writes", async () => {
    const world = await LeaseWorld.open(sim, 52);
    const crowd = Array.from({ length: 300 }, () => world.connect(2_000));
    await world.outcome(Promise.all(crowd.map(({ cluster }, at) => cluster.lease.acquire(`l/${at}`))));
    for (const client of crowd) world.kill(client);
    const atMs = world.nowMs;
    const { store } = world.leader.running!.store!.host;
    const before = world.leader.running!.raft.status().lastIndex;
    const writer = world.connect(10_000);
    let writes = 0;
    let slowestMs = 0;
    const write = async (): Promise<void> => {
      const sentMs = world.nowMs;
      await writer.cluster.kv.put("n", writes);
      slowestMs = Math.max(slowestMs, world.nowMs - sentMs);
      writes += 1;
      if (world.nowMs - atMs < 3_000) await write();
    };
    const writing = write();
    await world.run(3_000, () => store.sessions.size <= 1);
    expect(world.nowMs - atMs).toBeLessThan(2_150);
    await world.outcome(writing);
    expect(slowestMs).toBeLessThan(100);
    // Besides the writes, there is one entry for the writer's session and a few for the 300 expiries.
    expect(world.leader.running!.raft.status().lastIndex - before - writes).toBeLessThan(20);
  });
});
