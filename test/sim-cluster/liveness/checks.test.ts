import { describe, expect, it, vi } from "vitest";
import { wipeDirectory } from "../../../packages/sim-cluster/src/cluster/damage.ts";
import type { SimulatedHost } from "../../../packages/sim-cluster/src/cluster/host.ts";
import { joinCluster, requestTransfer } from "../../../packages/sim-cluster/src/cluster/requests.ts";
import type { HealthySet } from "../../../packages/sim-cluster/src/phases/liveness/healthySet.ts";
import { leasesPassedOn, restlessLeaders } from "../../harness/simulated/livenessScenarios.ts";
import {
  autopilotCluster,
  followerOf,
  healthyCluster,
  leaderOf,
  makeLeader,
  operateFor,
  verdict,
} from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

describe("without an excuse, the checks", () => {
  it("accept that a leader hands over to a node with the code of a machine", async () => {
    const simulation = await healthyCluster({ seed: 1, nodes: 3, layer: "store", workloads: ["machines"] });
    const { cluster, world } = simulation;
    const updated = cluster.host("n1");
    const withoutCode = cluster.host("n3");
    const code = updated.machines;
    const restartWith = (machines: typeof code): void => {
      updated.machines = machines;
      cluster.crash(updated, false);
      cluster.start(updated);
    };
    restartWith([]);
    await sim.checkSettled(simulation, sim.allNodes(simulation));
    await makeLeader(simulation, withoutCode);
    // A quorum gets the code while the set is observed for its idle period.
    world.scheduler.schedule(3_000, undefined, () => restartWith(code));
    await sim.checkHealthySet(simulation, sim.healthySetOf(simulation, ["n2", "n3"]));
    expect(verdict(simulation)).toBe("nothing violated");
    expect(simulation.history.probes.get("idle period interrupted: stable leader")).toBe(1);
    expect(leaderOf(simulation)).not.toBe(withoutCode);
  });

  it("reject a leader that keeps changing", async () => {
    const { simulation } = await restlessLeaders("raft");
    expect(verdict(simulation)).toMatch(/^stable leader: .*the leader keeps changing/);
  });

  it("reject a leader that changes only under load", async () => {
    const simulation = await healthyCluster({ seed: 1, nodes: 3, layer: "raft" });
    const { cluster, workload } = simulation;
    const write = workload.write.bind(workload);
    vi.spyOn(workload, "write").mockImplementation(async (host, timeoutMs) => {
      const isWritten = await write(host, timeoutMs);
      if (isWritten && host === cluster.leader()) requestTransfer(cluster, host, undefined);
      return isWritten;
    });
    await sim.checkHealthySet(simulation, { ...sim.allNodes(simulation), withinMs: 10_000 });
    expect(verdict(simulation)).toMatch(/^stable leader: .*requests keep causing elections/);
  });

  it("reject failing reads under a starved leader", async () => {
    const simulation = await healthyCluster({ seed: 1, nodes: 3, layer: "raft" });
    const { cluster, nemesis, workload } = simulation;
    await makeLeader(simulation, cluster.host("n1"));
    nemesis.inject({ kind: "starvation", node: "n1", eventMs: 1, forMs: Infinity });
    vi.spyOn(workload, "read").mockResolvedValue(false);
    await sim.checkHealthySet(simulation, sim.healthySetOf(simulation, ["n2", "n3"]));
    expect(verdict(simulation)).toMatch(/^service: .*serves no read/);
  });

  it("accept that a lease expires late if the leader's clock runs at half speed", async () => {
    const { simulation, lateMs } = await leasesPassedOn(0.5);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(simulation.history.probes.get("lease failover in the healthy set")).toBe(1);
    expect(lateMs).toBeGreaterThan(3_000);
  });

  it("wait for a follower that receives one entry at a time from a slow disk", async () => {
    const options = { maxCachedBytes: 1, maxAppendBytes: 1 };
    const simulation = await healthyCluster({
      seed: 1,
      nodes: 3,
      layer: "raft",
      readShare: 0,
      noSnapshotShare: 1,
      options,
    });
    const { cluster, nemesis, world } = simulation;
    const leader = leaderOf(simulation);
    cluster.crash(followerOf(simulation), false);
    await operateFor(simulation, 5_000);
    nemesis.inject({ kind: "slowReads", node: leader.name, meanLatencyMs: 100, forMs: Infinity });
    const followers = sim.healthySetOf(
      simulation,
      cluster.hosts.flatMap((host) => (host === leader ? [] : host.name)),
    );
    const startMs = world.scheduler.nowMs;
    sim.healSet(simulation, followers);
    expect(await sim.checkSettled(simulation, followers)).toBe(true);
    expect(world.scheduler.nowMs - startMs).toBeGreaterThan(60_000);
  });

  it("wait for voters that wait for a spare before they stop", async () => {
    const simulation = await autopilotCluster(4);
    const nodes = ["n1", "n2", "n3"];
    const voters = sim.healthySetOf(simulation, nodes);
    await sim.runFor(simulation, 1_000);
    simulation.nemesis.inject({ kind: "hangingDisk", node: "n4", forMs: Infinity });
    simulation.nemesis.inject({ kind: "scaleDown", nodes, gapMs: 0, forMs: 100 });
    await sim.runFor(simulation, 200);
    sim.healSet(simulation, voters);
    expect(voters.hosts.some(({ stopping }) => stopping !== undefined)).toBe(true);
    expect(await sim.checkSettled(simulation, voters)).toBe(true);
    expect(voters.hosts.map(({ starts }) => starts)).toEqual([2, 2, 2]);
    expect(await sim.checkHealthySet(simulation, voters)).toBe(true);
  });
});

describe("a busy loop that never advances time", () => {
  it("is detected", async () => {
    const simulation = await healthyCluster({ seed: 4, nodes: 1, layer: "raft" });
    const again = (): void => {
      simulation.world.scheduler.schedule(0, undefined, again);
    };
    again();
    await sim.runFor(simulation, 1_000);
    expect(simulation.history.violations[0]?.invariant).toBe("quiescence");
  });
});

describe("the healthy set of a liveness phase", () => {
  it("has at least a quorum of intact nodes, and is healed without the other nodes", async () => {
    const simulation = await healthyCluster({ seed: 1, nodes: 5, layer: "raft" });
    const [a, b, c] = simulation.cluster.hosts as [SimulatedHost, SimulatedHost, SimulatedHost];
    simulation.cluster.crash(a, false);
    wipeDirectory(simulation.cluster, b);
    simulation.cluster.pause(c);
    const cores = Array.from({ length: 40 }, (_, seed) =>
      sim.chooseHealthySet(simulation, sim.createRandom(seed, "core")),
    );
    for (const { hosts } of cores) {
      expect(hosts.filter((host) => host.damage === "none").length).toBeGreaterThanOrEqual(3);
    }
    expect(cores.some(({ outside }) => outside.length === 0)).toBe(true);
    const smallest = cores.find(({ hosts }) => hosts.length === 3 && hosts.includes(a)) as HealthySet;
    sim.healSet(simulation, smallest);
    for (const host of smallest.hosts) expect([host.isUp, host.isPaused]).toEqual([true, false]);
    for (const host of smallest.outside) expect([host.isUp, host.isPaused]).toEqual([host !== b, host === c]);
  });

  it("includes a potential leader that cannot reach the whole set", async () => {
    const simulation = await healthyCluster({ seed: 1, nodes: 5, layer: "raft" });
    simulation.world.network.cut("n4", "n1");
    simulation.world.network.cut("n5", "n2");
    for (let seed = 1; seed <= 40; seed += 1) {
      const { hosts } = sim.chooseHealthySet(simulation, sim.createRandom(seed, "core"));
      const names: readonly string[] = hosts.map(({ name }) => name);
      if (names.includes("n1")) expect(names).toContain("n4");
      if (names.includes("n2")) expect(names).toContain("n5");
    }
  });

  it("includes a node that becomes a potential leader after a pending join", async () => {
    const simulation = await healthyCluster({ seed: 1, nodes: 5, layer: "raft", spares: 1 });
    const { cluster, world } = simulation;
    // n1 reaches two of five voters, and a third once n6 replaces n2.
    for (const name of ["n2", "n3", "n5"]) world.network.cut(name, "n1");
    joinCluster(cluster, cluster.host("n6"), { votes: true, replaces: "n2" });
    for (let seed = 1; seed <= 40; seed += 1) {
      const { hosts } = sim.chooseHealthySet(simulation, sim.createRandom(seed, "core"));
      const names: readonly string[] = hosts.map(({ name }) => name);
      expect(names).toContain("n6");
      if (names.some((name) => ["n2", "n3", "n5"].includes(name))) expect(names).toContain("n1");
    }
  });
});
