/** Counts the round trips, frames and log entries of a lease handover. */

import type { LeaseInfo } from "@quorate/client";
import { raftStatusOf } from "@quorate/node/internal";
import { healthyProfile } from "@quorate/sim";
import { describe, expect, it, vi } from "vitest";
import { connectClient } from "../../../packages/sim-cluster/src/cluster/client.ts";
import { countedNetwork, type FrameCount } from "../../harness/simulated/countedNetwork.ts";
import { withLeases } from "../../harness/simulated/leases.ts";
import { onStage, type Stage } from "../../harness/simulated/stage.ts";

/** The one-way delay between any two hosts. All other delays are negligible. */
const delayMs = 10;
/** Long enough that no session is renewed during a measurement. */
const longTtlMs = 3_600_000;

const latency = {
  link: { ...healthyProfile.link, minDelayMs: delayMs, meanDelayMs: 0 },
  meanDiskLatencyMs: 0,
};

function countedClient({ world, cluster }: Stage, name: string) {
  const frames: FrameCount = { count: 0, bytes: 0 };
  const { lease } = connectClient(world, world.process(name), {
    endpoints: cluster.hosts.map(({ address }) => address),
    requestTimeoutMs: 5_000,
    sessionTtlMs: longTtlMs,
    session: true,
    wrap: (network) => countedNetwork(network, frames),
  });
  return { lease, frames };
}

describe("a lease handover", () => {
  it("takes four round trips: two for the release and two for the claim", () =>
    withLeases({ seed: 1, ...latency }, async ({ world, connect }) => {
      const a = connect("a", longTtlMs);
      const b = connect("b", longTtlMs);
      const held = await a.lease.acquire("x");
      const next = b.lease.acquire("x");
      await world.sleep(1_000);
      const atMs = world.nowMs;
      void held.release();
      const lease = await next;
      expect(lease.term).toBeGreaterThan(held.term);
      expect((world.nowMs - atMs) / (2 * delayMs)).toBeLessThan(4.2);
    }));

  it("takes four round trips after a resignation", () =>
    withLeases({ seed: 2, ...latency }, async ({ world, connect }) => {
      const a = connect("a", longTtlMs);
      const b = connect("b", longTtlMs);
      const options = {
        ttlMs: longTtlMs,
        renewDeadlineMs: longTtlMs / 2,
        renewIntervalMs: longTtlMs / 8,
      };
      const leader = a.election("x", options);
      await leader.campaign();
      const next = b.election("x", options).campaign();
      await world.sleep(1_000);
      const atMs = world.nowMs;
      void leader.resign();
      await next;
      expect((world.nowMs - atMs) / (2 * delayMs)).toBeLessThan(4.2);
    }));
});

describe("a handover with 1,000 waiters", () => {
  it("costs one grant and two entries, and involves only the old and the new holder", () =>
    onStage({ seed: 3, ...latency }, async (world, stage) => {
      const holder = countedClient(stage, "holder");
      const held = await holder.lease.acquire("x");
      const waiters = Array.from({ length: 10 }, (_, n) => countedClient(stage, `waiter${n}`));
      // This TTL differs from the clients' session TTL, so each waiter gets its own session.
      const options = { ttlMs: longTtlMs - 1 };
      const next = Array.from({ length: 1_000 }, (_, n) =>
        waiters[n % waiters.length]!.lease.acquire("x", options),
      );
      const granted = vi.fn();
      for (const each of next) void each.then(granted);
      const info = async () => (await holder.lease.get("x")) as LeaseInfo;
      while ((await info()).waiting < 1_000) await world.sleep(500);
      await world.sleep(5_000);

      const spent = [holder, ...waiters].map(({ frames }) => Object.assign(frames, { count: 0, bytes: 0 }));
      const lastIndex = (): number => raftStatusOf(world.node(world.leader!).node).lastIndex;
      const indexBefore = lastIndex();
      using nodeFrames = vi.spyOn(stage.world.paths, "delaysMs");
      const atMs = world.nowMs;
      await held.release();
      const taken = await Promise.race(next);
      await world.sleep(100);
      const durationMs = world.nowMs - atMs;

      expect(taken.term).toBeGreaterThan(held.term);
      expect(granted).toHaveBeenCalledOnce();
      expect(lastIndex() - indexBefore).toBe(2);
      // The holder sends a release. The new holder's wait returns and is repeated, and it sends a claim and a
      // renewal.
      const [ofHolder = 0, ...ofWaiters] = spent.map(({ count }) => count);
      expect(ofHolder).toBeLessThanOrEqual(2);
      expect(ofWaiters.filter((count) => count > 0)).toHaveLength(1);
      expect(Math.max(...ofWaiters)).toBeLessThanOrEqual(6);
      expect(Math.max(...spent.map(({ bytes }) => bytes))).toBeLessThan(1_000);
      // Two entries to each of two followers and one read confirmation, plus heartbeats.
      const heartbeats = 4 * Math.ceil(durationMs / 50);
      expect(nodeFrames.mock.calls.length - heartbeats).toBeLessThanOrEqual(20);
      expect(await info()).toMatchObject({ waiting: 999, transitions: 2, state: "held" });
    }));
});
