/** A slow follower must catch up with at most one snapshot, while the leader's memory and log stay bounded. */

import { entryOverheadBytes, type RaftOptions, type RaftState } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { followerOf, healthyCluster, leaderOf } from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

const frequentSnapshots: RaftOptions = {
  snapshotEntries: 50,
  snapshotGrowthPercent: 0,
  compactionTailEntries: 10,
  compactionTailBytes: 4_096,
  maxCachedBytes: 4_096,
  snapshotChunkBytes: 1_024,
};

/** The leader's peak resource use. */
interface Peak {
  entries: number;
  cachedBytes: number;
  inflightBytes: number;
}

function sample(peak: Peak, { log, leaderState }: RaftState): void {
  peak.entries = Math.max(peak.entries, log.lastIndex - log.lastIncluded.index);
  peak.cachedBytes = Math.max(peak.cachedBytes, log.tailBytes);
  for (const peer of leaderState?.peers.values() ?? []) {
    peak.inflightBytes = Math.max(peak.inflightBytes, peer.inflightBytes);
  }
}

/** Sends one write every `gapMs`. */
async function load(
  simulation: sim.Simulation,
  durationMs: number,
  gapMs: number,
  peak: Peak,
): Promise<void> {
  for (let passedMs = 0; passedMs < durationMs; passedMs += gapMs) {
    const leader = simulation.cluster.leader();
    if (leader !== undefined) {
      simulation.workload.perform({ kind: "write", node: leader.name, timeoutMs: 60_000 });
      if (leader.member?.state !== undefined) sample(peak, leader.member.state);
    }
    await sim.runFor(simulation, gapMs);
  }
}

async function begin(timeouts: RaftOptions) {
  const options = { ...frequentSnapshots, ...timeouts };
  const simulation = await healthyCluster({ seed: 7, nodes: 3, layer: "raft", options });
  return { simulation, follower: followerOf(simulation).name };
}

function hasCaughtUp(simulation: sim.Simulation): boolean {
  const { commitIndex } = leaderOf(simulation).member!.state!;
  return simulation.cluster.hosts.every(({ member }) => member?.state?.commitIndex === commitIndex);
}

function count(simulation: sim.Simulation, mark: string): number {
  return simulation.history.probes.get(mark) ?? 0;
}

describe("a follower that cannot keep up", () => {
  it("receives one snapshot after a pause of an hour", { timeout: 120_000 }, async () => {
    const slow = { heartbeatMs: 500, electionTimeoutMinMs: 1_500, electionTimeoutMaxMs: 3_000 };
    const { simulation, follower } = await begin(slow);
    const { cluster, history } = simulation;
    const peak: Peak = { entries: 0, cachedBytes: 0, inflightBytes: 0 };
    cluster.pause(cluster.host(follower));
    await load(simulation, 3_600_000, 1_000, peak);
    expect(history.commitIndex).toBeGreaterThan(3_000);
    expect(peak.entries).toBeLessThan(3 * 50);
    expect(peak.cachedBytes).toBeLessThanOrEqual(4_096 + 2 * entryOverheadBytes); // allow for an uncommitted entry
    expect(peak.inflightBytes).toBeLessThanOrEqual(8 * 1_048_576);
    cluster.resume(cluster.host(follower), true);
    expect(await sim.runFor(simulation, 60_000, () => hasCaughtUp(simulation))).toBe(true);
    expect(count(simulation, "snapshot sent")).toBe(1);
    expect(history.violations).toEqual([]);
  });

  it("causes few uploads at 99 % frame loss, and needs at most one new upload afterwards", {
    timeout: 120_000,
  }, async () => {
    const { simulation, follower } = await begin({});
    const { cluster, history, world } = simulation;
    const peak: Peak = { entries: 0, cachedBytes: 0, inflightBytes: 0 };
    const leader = cluster.leader()?.name ?? "";
    world.paths.setExtraLoss(leader, follower, 0.99);
    await load(simulation, 60_000, 20, peak);
    expect(history.commitIndex).toBeGreaterThan(2_000);
    // An upload holds back compaction for up to four newer snapshots.
    expect(peak.entries).toBeLessThan(7 * 50);
    expect(peak.cachedBytes).toBeLessThanOrEqual(2 * 4_096);
    expect(count(simulation, "snapshot upload begun")).toBeLessThan(8);
    world.paths.setExtraLoss(leader, follower, 0);
    // An upload from the time of the loss may still finish, although the log has moved past its snapshot.
    const before = count(simulation, "snapshot upload begun");
    expect(await sim.runFor(simulation, 60_000, () => hasCaughtUp(simulation))).toBe(true);
    expect(count(simulation, "snapshot upload begun") - before).toBeLessThanOrEqual(1);
    expect(history.violations).toEqual([]);
  });
});
