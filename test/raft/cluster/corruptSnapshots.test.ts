import type { RaftOptions } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import {
  converge,
  followerOf,
  healthyCluster,
  leaderOf,
  operateFor,
  verdict,
} from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

const frequentSnapshots: RaftOptions = {
  snapshotEntries: 20,
  snapshotGrowthPercent: 0,
  compactionTailEntries: 5,
  compactionTailBytes: 1_000,
};

describe("a node with corrupt snapshots", () => {
  it.each(["the newest", "all"])("recovers all data (corrupt: %s)", async (which) => {
    const seed = which === "all" ? 33 : 32;
    const simulation = await healthyCluster({ seed, nodes: 3, layer: "store", options: frequentSnapshots });
    const { cluster } = simulation;
    await operateFor(simulation, 1_500);
    const victim = followerOf(simulation);
    expect(victim.running?.raft.status().compactedIndex).toBeGreaterThan(0);
    cluster.crash(victim, false);
    const { snapshots } = victim.directory;
    const names = snapshots.list().map(({ name }) => name);
    const newestFirst = names
      .filter((name) => name.endsWith(".snapshot"))
      .sort()
      .reverse();
    expect(newestFirst.length, "at least two, because a crash may undo a removal").toBeGreaterThan(1);
    const rotten = which === "all" ? newestFirst.length : 1;
    victim.damage = "rot";
    for (const name of newestFirst.slice(0, rotten)) snapshots.rot(names.indexOf(name), 25);
    cluster.start(victim);
    await operateFor(simulation, 500);
    await sim.runFor(simulation, 10_000, () => victim.running?.raft.status().recoveryTarget === undefined);
    const lost = simulation.history.probes.get("data loss detected") ?? 0;
    expect(lost > 0).toBe(which === "all");
    await converge(simulation);
  });
});

it("an idle leader replaces a snapshot that becomes corrupt while it runs", async () => {
  const options = { ...frequentSnapshots, snapshotEntries: 1 };
  const simulation = await healthyCluster({ seed: 34, nodes: 3, layer: "store", options });
  const { cluster } = simulation;
  await operateFor(simulation, 100);
  const leader = leaderOf(simulation);
  const follower = followerOf(simulation);
  cluster.crash(follower, false);
  await operateFor(simulation, 300);
  await sim.runFor(simulation, 3_000);
  const { commitIndex, term } = leader.running!.raft.status();
  leader.directory.snapshots.rotNewest(25);
  cluster.start(follower);
  await sim.runFor(simulation, 3_000);
  expect(follower.running?.raft.status()).toMatchObject({ commitIndex: commitIndex + 1, term });
  expect(verdict(simulation)).toBe("nothing violated");
});
