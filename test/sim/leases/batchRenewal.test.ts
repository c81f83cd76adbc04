/** Sessions that one request renews together must be as safe and as durable as separately renewed sessions. */
import type { Lease } from "@quorate/client";
import { describe, expect, it } from "vitest";
import { type LeaseClient, LeaseWorld } from "../harness/leaseWorld.ts";
import { verdict } from "../harness/scenarios.ts";
import * as sim from "../harness/simulator.ts";

const ttlMs = 2_000;
const names: readonly string[] = Array.from({ length: 20 }, (_, n) => `x${n}`);

/** The lease TTL differs from the client's session TTL, so each lease gets its own session. */
async function holdAll(world: LeaseWorld, client: LeaseClient): Promise<readonly Lease[]> {
  const held = await world.outcome(Promise.all(names.map((name) => world.acquire(client, name, { ttlMs }))));
  await world.run(ttlMs);
  return held;
}

describe("twenty sessions of one client", () => {
  it("survive repeated leader crashes", async () => {
    const world = await LeaseWorld.open(sim, 1);
    const client = world.connect(60_000);
    const held = await holdAll(world, client);
    for (let kills = 0; kills < 8; kills += 1) {
      if (world.simulation.cluster.leader() !== undefined) world.killLeader(300);
      await world.run(ttlMs / 2);
    }
    expect(held.map(({ status }) => status)).toEqual(held.map(() => "held"));
    expect(verdict(world.simulation)).toBe("nothing violated");
  });

  it("pass on their leases promptly and without overlap after a partition", async () => {
    const world = await LeaseWorld.open(sim, 3);
    const [client, successor] = [world.connect(60_000), world.connect(60_000)];
    await holdAll(world, client);
    const inherited = Promise.all(names.map((name) => world.acquire(successor, name)));
    await world.run(1_000);
    const atMs = world.nowMs;
    world.blackHole(client);
    await world.outcome(inherited);
    expect(world.nowMs - atMs).toBeLessThan(ttlMs + 150);
    expect(world.overlaps).toEqual([]);
    expect(verdict(world.simulation)).toBe("nothing violated");
  });

  it("are renewed through the log after a short partition", async () => {
    const world = await LeaseWorld.open(sim, 4);
    const client = world.connect(60_000);
    const held = await holdAll(world, client);
    world.blackHole(client);
    await world.run(0.55 * ttlMs);
    world.heal(client);
    await world.run(4 * ttlMs);
    expect(held.map(({ status }) => status)).toEqual(held.map(() => "held"));
    expect(verdict(world.simulation)).toBe("nothing violated");
  });
});
