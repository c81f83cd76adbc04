/** Counts the round trips, frames and log entries of a lease handover. */
import type { LeaseInfo } from "@quorate/client";
import { describe, expect, it } from "vitest";
import type { FrameCount } from "../harness/countedNetwork.ts";
import { type LeaseClient, LeaseWorld } from "../harness/leaseWorld.ts";
import * as sim from "../harness/simulator.ts";

/** The one-way delay between any two hosts. All other delays are negligible. */
const delayMs = 10;
/** Long enough that no session is renewed during a measurement. */
const longTtlMs = 3_600_000;

async function worldWithLatency(seed: number): Promise<LeaseWorld> {
  const world = await LeaseWorld.open(sim, seed);
  const { cluster, world: stage } = world.simulation;
  stage.paths.link = { ...stage.paths.link, minDelayMs: delayMs, meanDelayMs: 0 };
  for (const host of cluster.hosts) host.diskProfile.meanLatencyMs = 0;
  return world;
}

describe("a lease handover", () => {
  it("takes four round trips: two for the release and two for the claim", async () => {
    const world = await worldWithLatency(1);
    const [a, b] = [world.connect(longTtlMs), world.connect(longTtlMs)];
    const held = await world.outcome(world.acquire(a, "x"));
    const next = world.acquire(b, "x");
    await world.run(1_000);
    const atMs = world.nowMs;
    void held.release();
    const lease = await world.outcome(next);
    expect(lease.term).toBeGreaterThan(held.term);
    expect((world.nowMs - atMs) / (2 * delayMs)).toBeLessThan(4.2);
  });

  it("takes four round trips after a resignation", async () => {
    const world = await worldWithLatency(2);
    const [a, b] = [world.connect(longTtlMs), world.connect(longTtlMs)];
    const options = {
      ttlMs: longTtlMs,
      renewDeadlineMs: longTtlMs / 2,
      renewIntervalMs: longTtlMs / 8,
    };
    const leader = a.cluster.election("x", options);
    await world.outcome(leader.campaign());
    const next = b.cluster.election("x", options).campaign();
    await world.run(1_000);
    const atMs = world.nowMs;
    void leader.resign();
    await world.outcome(next);
    expect((world.nowMs - atMs) / (2 * delayMs)).toBeLessThan(4.2);
  });
});

describe("a handover with 1,000 waiters", () => {
  it("costs one grant and two entries, and involves only the old and the new holder", async () => {
    const world = await worldWithLatency(3);
    const holder = world.connect(longTtlMs);
    const held = await world.outcome(world.acquire(holder, "x"));
    const waiters = Array.from({ length: 10 }, () => world.connect(longTtlMs));
    // This TTL differs from the clients' session TTL, so each waiter gets its own session.
    const options = { ttlMs: longTtlMs - 1 };
    const next = Array.from({ length: 1_000 }, (_, n) =>
      world.acquire(waiters[n % waiters.length] as LeaseClient, "x", options),
    );
    for (const each of next) each.catch(() => {});
    const info = (): Promise<LeaseInfo> => world.outcome(holder.cluster.lease.get("x"));
    while ((await info()).waiting < 1_000) await world.run(500);
    await world.run(5_000);

    const clients = [holder, ...waiters];
    const before = clients.map(({ frames }) => ({ ...frames }));
    const lastIndex = (): number => world.leader.running?.raft.status().lastIndex ?? 0;
    const indexBefore = lastIndex();
    const betweenNodes = countFramesBetweenNodes(world);
    const atMs = world.nowMs;
    await world.outcome(held.release());
    const taken = await world.outcome(Promise.race(next));
    await world.run(100);
    const durationMs = world.nowMs - atMs;
    const nodeFrames = betweenNodes();
    const spent = clients.map(({ frames }, at) => framesSince(before[at], frames));

    expect(taken.term).toBeGreaterThan(held.term);
    expect(world.grants).toHaveLength(2);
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
    expect(nodeFrames - heartbeats).toBeLessThanOrEqual(20);
    expect(await info()).toMatchObject({ waiting: 999, transitions: 2, state: "held" });
  });
});

function framesSince(before: FrameCount | undefined, now: FrameCount): { count: number; bytes: number } {
  const { sent, received, bytes } = before ?? { sent: 0, received: 0, bytes: 0 };
  return { count: now.sent - sent + now.received - received, bytes: now.bytes - bytes };
}

/** Starts counting frames between nodes. The returned function stops counting and returns the count. */
function countFramesBetweenNodes({ simulation }: LeaseWorld): () => number {
  const { paths } = simulation.world;
  let count = 0;
  const { delaysMs } = Object.getPrototypeOf(paths) as typeof paths;
  paths.delaysMs = (from, to) => {
    count += 1;
    return delaysMs.call(paths, from, to);
  };
  return () => {
    paths.delaysMs = delaysMs;
    return count;
  };
}
