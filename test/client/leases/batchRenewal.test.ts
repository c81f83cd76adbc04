/** Sessions that one request renews together must be as safe and as durable as separately renewed sessions. */
import type { Cluster, Lease } from "@quorate/client";
import type { VirtualWorld } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { killLeader, ttlMs, withLeases } from "../../harness/simulated/leases.ts";

const names: readonly string[] = Array.from({ length: 20 }, (_, n) => `x${n}`);

/** The lease TTL differs from the client's session TTL, so each lease gets its own session. */
async function holdAll(world: VirtualWorld, client: Cluster): Promise<readonly Lease[]> {
  const held = await Promise.all(names.map((name) => client.lease.acquire(name, { ttlMs })));
  await world.sleep(ttlMs);
  return held;
}

describe("twenty sessions of one client", () => {
  it("survive repeated leader crashes", () =>
    withLeases({ seed: 1 }, async ({ world, connect }) => {
      const client = connect("client", 60_000);
      const held = await holdAll(world, client);
      for (let kills = 0; kills < 8; kills += 1) {
        if (world.leader !== undefined) killLeader(world, 300);
        await world.sleep(ttlMs / 2);
      }
      expect(held.map(({ status }) => status)).toEqual(held.map(() => "held"));
    }));

  it("pass on their leases promptly and without overlap after a partition", () =>
    withLeases({ seed: 3 }, async ({ world, connect }) => {
      const client = connect("client", 60_000);
      const successor = connect("successor", 60_000);
      await holdAll(world, client);
      const inherited = Promise.all(names.map((name) => successor.lease.acquire(name)));
      await world.sleep(1_000);
      const atMs = world.nowMs;
      world.partition(["client"]);
      await inherited;
      expect(world.nowMs - atMs).toBeLessThan(ttlMs + 150);
    }));

  it("are renewed through the log after a short partition", () =>
    withLeases({ seed: 4 }, async ({ world, connect }) => {
      const client = connect("client", 60_000);
      const held = await holdAll(world, client);
      world.partition(["client"]);
      await world.sleep(0.55 * ttlMs);
      world.heal();
      await world.sleep(4 * ttlMs);
      expect(held.map(({ status }) => status)).toEqual(held.map(() => "held"));
    }));
});
