import type { Lease } from "@quorate/client";
import type { VirtualWorld } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { killLeader, withLeases } from "../../harness/simulated/leases.ts";
import { metWithin } from "../../harness/simulated/stage.ts";

const ttlMs = 5_000;

/** Kills the leader repeatedly, for `forMs` or until `isDone` returns true. */
async function killEvery(
  world: VirtualWorld,
  everyMs: number,
  forMs: number,
  isDone: () => boolean = () => false,
): Promise<void> {
  for (let passedMs = 0; passedMs < forMs && !isDone(); passedMs += everyMs) {
    if (world.leader !== undefined) killLeader(world, 300);
    const untilMs = world.nowMs + everyMs;
    await world.until(() => world.nowMs >= untilMs || isDone());
  }
}

describe("with a leader crash every half TTL", () => {
  it("live sessions survive for 20 TTLs, and a dead session expires within two", () =>
    withLeases({ seed: 51, withinMs: 150_000 }, async ({ world, connect }) => {
      const held: Lease[] = [];
      for (let n = 0; n < 6; n += 1) held.push(await connect(`live${n}`, ttlMs).lease.acquire(`live/${n}`));
      const passedMs: number[] = [];
      for (let round = 0; round < 5; round += 1) {
        const victim = connect(`victim${round}`, ttlMs);
        const successor = connect(`successor${round}`, ttlMs);
        await victim.lease.acquire("inherited");
        let inherited: Lease | undefined;
        void successor.lease.acquire("inherited").then((lease) => {
          inherited = lease;
        });
        await world.sleep(200);
        world.crash(`victim${round}`, { silent: true });
        const atMs = world.nowMs;
        await killEvery(world, ttlMs / 2, 4 * ttlMs, () => inherited !== undefined);
        passedMs.push(world.nowMs - atMs);
        expect(inherited, "the waiter got the lease").toBeDefined();
        await inherited?.release();
        await killEvery(world, ttlMs / 2, 4 * ttlMs - (world.nowMs - atMs));
      }
      expect(held.map(({ status }) => status)).toEqual(held.map(() => "held"));
      expect(Math.max(...passedMs)).toBeLessThan(2 * ttlMs);
    }));
});

describe("with two leader changes per second", () => {
  it.each(["transfer", "crash"])("a dead holder expires and a live one does not (%s)", (cause) =>
    withLeases({ seed: 53, withinMs: 30_000 }, async ({ world, stage, connect, holders }) => {
      const live = connect("live", ttlMs);
      const dead = connect("dead", ttlMs);
      const waiter = connect("waiter", ttlMs);
      const kept = await live.lease.acquire("kept");
      await dead.lease.acquire("x");
      void waiter.lease.acquire("x");
      await world.sleep(2 * ttlMs);
      world.crash("dead", { silent: true });
      for (let elapsedMs = 0; elapsedMs < 2 * ttlMs; elapsedMs += 500) {
        if (cause === "transfer") world.inject({ kind: "transfer", target: "", times: 1, forMs: 0 });
        else if (world.leader !== undefined) killLeader(world, 100);
        await world.sleep(500);
      }
      expect(stage.history.leaders.size).toBeGreaterThan(15);
      expect(holders("x")).toEqual(["waiter"]);
      expect(kept.status).toBe("held");
    }),
  );
});

describe("many sessions that stop renewing together", () => {
  it("expire promptly in a few entries, without blocking writes", () =>
    withLeases({ seed: 52 }, async ({ world, stage, connect }) => {
      const crowd = Array.from({ length: 300 }, (_, n) => `client${n}`);
      await Promise.all(
        crowd.map((name, at) => world.connect(name, { sessionTtlMs: 2_000 }).lease.acquire(`l/${at}`)),
      );
      for (const client of crowd) world.crash(client, { silent: true });
      const atMs = world.nowMs;
      const { store } = stage.cluster.leader()!.running!.store!.host;
      const before = stage.cluster.leader()!.running!.raft.status().lastIndex;
      const writer = connect("writer", 10_000);
      let writes = 0;
      let slowestMs = 0;
      const write = async (): Promise<void> => {
        const sentMs = world.nowMs;
        await writer.kv.put("n", writes);
        slowestMs = Math.max(slowestMs, world.nowMs - sentMs);
        writes += 1;
        if (world.nowMs - atMs < 3_000) await write();
      };
      const writing = write();
      await metWithin(world, 3_000, () => store.sessions.size <= 1);
      expect(world.nowMs - atMs).toBeLessThan(2_150);
      await writing;
      expect(slowestMs).toBeLessThan(100);
      // Besides the writes, there is one entry for the writer's session and a few for the 300 expiries.
      expect(stage.cluster.leader()!.running!.raft.status().lastIndex - before - writes).toBeLessThan(20);
    }));
});
