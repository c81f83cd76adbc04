import { describe, expect, it } from "vitest";
import { rollBack, rotLog, wipeDirectory } from "../../../packages/sim-cluster/src/cluster/damage.ts";
import {
  converge,
  followerOf,
  healthyCluster,
  leaderOf,
  operateFor,
  outcomeOf,
  verdict,
} from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

async function loadedCluster(seed: number, settings: Partial<sim.Profile> = {}) {
  const simulation = await healthyCluster({ seed, nodes: 3, layer: "raft", ...settings });
  await operateFor(simulation, 500);
  return { simulation, victim: followerOf(simulation) };
}

describe("a directory that was wiped", () => {
  it("is refused as an unknown incarnation, while the cluster continues", async () => {
    const { simulation, victim } = await loadedCluster(21);
    const { cluster } = simulation;
    wipeDirectory(cluster, victim);
    cluster.start(victim);
    await sim.runFor(simulation, 8_000);
    const status = victim.running?.raft.status();
    expect(status?.standing).toBe("bootstrapping");
    expect(status?.warnings).toContainEqual(
      expect.objectContaining({ code: "REFUSED_BY_PEER", reason: expect.stringContaining("wiped") }),
    );
    expect(await outcomeOf(simulation, simulation.workload.write(leaderOf(simulation), 1_000))).toBe(true);
    await converge(simulation);
  });
});

describe("an older copy of a directory", () => {
  it("is refused by peers with a higher watermark, and the node stops", async () => {
    const { simulation, victim } = await loadedCluster(22);
    const { cluster } = simulation;
    const copy = victim.directory.copy();
    cluster.crash(victim, false);
    cluster.start(victim);
    await operateFor(simulation, 500);
    rollBack(cluster, victim, copy);
    cluster.start(victim);
    await sim.runFor(simulation, 8_000, () => victim.stopReason !== undefined);
    expect(victim.stopReason).toMatch(/older copy/);
    cluster.start(victim);
    await sim.runFor(simulation, 2_000, () => victim.stopReason !== undefined);
    expect(victim.stopReason).toMatch(/older copy/);
    expect(await outcomeOf(simulation, simulation.workload.write(leaderOf(simulation), 1_000))).toBe(true);
    expect(verdict(simulation)).toBe("nothing violated");
  });

  it("does not vote after one report, however often it and the reporter restart", async () => {
    const { simulation, victim } = await loadedCluster(22);
    const { cluster } = simulation;
    const reporter = leaderOf(simulation);
    const other = cluster.hosts.find((host) => host !== reporter && host !== victim) as sim.SimulatedHost;
    const restart = async (host: sim.SimulatedHost): Promise<void> => {
      cluster.crash(host, false);
      host.isCopyStarted = false;
      cluster.start(host);
      await sim.runFor(simulation, 1_000);
    };
    // After the rollback, only the reporter has the last acknowledged write.
    cluster.crash(other, false);
    const copy = victim.directory.copy();
    for (let count = 0; count < 3; count += 1) {
      expect(await outcomeOf(simulation, simulation.workload.write(reporter, 1_000))).toBe(true);
    }
    rollBack(cluster, victim, copy);
    for (let count = 0; count < 8; count += 1) await restart(victim);
    await restart(reporter);
    await restart(victim);
    cluster.crash(reporter, false);
    await restart(other);
    await restart(victim);
    expect(victim.running?.raft.status().warnings.map(({ code }) => code)).toContain("ROLLED_BACK");
    expect(other.running?.raft.status()).toMatchObject({ leader: undefined });
    expect(verdict(simulation)).toBe("nothing violated");
  });
});

describe("a log that silently lost batches", () => {
  it.each([0, 0.3, 0.6, 0.9])(
    "keeps its node from voting until it has recovered them, cut at %d of the log",
    async (share) => {
      // A snapshot would still have the lost entries.
      const { simulation, victim } = await loadedCluster(23, { noSnapshotShare: 1 });
      const { cluster, history } = simulation;
      await operateFor(simulation, 10_000);
      const count = victim.directory.batchCount;
      rotLog(cluster, victim, Math.floor(count * share), count);
      cluster.start(victim);
      await sim.runFor(simulation, 6_000);
      const found =
        (history.probes.get("data loss detected") ?? 0) + (history.probes.get("membership record lost") ?? 0);
      expect(found + (victim.isUp ? 0 : 1)).toBeGreaterThan(0);
      await operateFor(simulation, 200);
      await converge(simulation);
    },
  );
});
