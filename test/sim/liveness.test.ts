/**
 * Runs the liveness checks on partial partitions that have caused outages in real clusters. The healthy set
 * must make progress while the other nodes stay faulty.
 */

import { describe, expect, it } from "vitest";
import type { SimulatedHost } from "../../packages/sim/src/cluster/host.ts";
import type { HealthySet } from "../../packages/sim/src/liveness/healthySet.ts";
import {
  deafFollower,
  halfLeader,
  hungLeaderOutside,
  leasesPassedOn,
  meshWithTails,
  oneLinkCut,
  outdatedVoter,
  restarted,
  star,
  transferringLeaderOutside,
  undisturbed,
} from "./harness/livenessScenarios.ts";
import { converge, healthyCluster, leaderOf, operateFor, verdict } from "./harness/scenarios.ts";
import * as sim from "./harness/simulator.ts";

describe("a healthy set of store nodes", () => {
  it("passes on the lease of a dead client, and keeps those of live clients (L17)", async () => {
    const { simulation, elections } = await leasesPassedOn();
    expect(verdict(simulation)).toBe("nothing violated");
    expect(simulation.history.probes.get("lease failover in the healthy set")).toBe(1);
    expect(elections()).toBe(0);
  });
});

describe.each(["raft", "store"] as const)("a healthy set among faulty nodes (%s)", (layer) => {
  it("keeps its leader if one node can send but not receive (L4)", async () => {
    const { simulation, elections } = await deafFollower(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(0);
  });

  it.each(["away", "at leader"] as const)("works with one link of three cut, %s (L5)", async (where) => {
    const { simulation, elections } = await oneLinkCut(layer, where);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBeLessThanOrEqual(1);
  });

  it("elects a leader in a mesh of three with two leaf nodes (L6)", async () => {
    const { simulation, elections } = await meshWithTails(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBeGreaterThan(0);
  });

  it.each(["send", "hear"] as const)("replaces a leader that can only %s (L7)", async (can) => {
    const { simulation, elections } = await halfLeader(layer, can);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBeGreaterThan(0);
    expect(simulation.history.probes.get("isolated leader outside the healthy set")).toBe(1);
  });

  it("takes over once from an outside leader whose disk stalls (L1)", async () => {
    const { simulation, elections, old } = await hungLeaderOutside(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(1);
    expect(leaderOf(simulation)).not.toBe(old);
  });

  it("fails the check if a healthy outside leader causes an election (L1)", async () => {
    const { simulation, elections } = await transferringLeaderOutside(layer);
    expect(verdict(simulation)).toMatch(/^L1 stable leader: 1 more elections/);
    expect(elections()).toBe(1);
  });

  it("is led by the one node that reaches a quorum (L8)", async () => {
    const { simulation, centre } = await star(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(leaderOf(simulation)).toBe(centre);
  });

  it("elects with a voter that missed three terms (L9)", async () => {
    const { simulation } = await outdatedVoter(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(simulation.history.probes.get("conflict truncated")).toBeGreaterThan(0);
  });

  it.each(["all", "one"] as const)("recovers after a restart of %s of its nodes (L11, L16)", async (who) => {
    const { simulation } = await restarted(layer, who);
    expect(verdict(simulation)).toBe("nothing violated");
  });

  it("is quiescent without requests (L13, L14, L15)", async () => {
    const { simulation, elections } = await undisturbed(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(0);
  });
});

describe("a chain of five nodes, in which leadership may be unstable (a documented limit of Raft)", () => {
  it("stays safe", async () => {
    const simulation = await healthyCluster({ seed: 4, nodes: 5, layer: "raft" });
    const names: readonly string[] = simulation.cluster.hosts.map(({ name }) => name);
    for (const [at, one] of names.entries()) {
      for (const other of names.slice(at + 2)) {
        simulation.world.network.cut(one, other);
        simulation.world.network.cut(other, one);
      }
    }
    await operateFor(simulation, 3_000, 25);
    expect(verdict(simulation)).toBe("nothing violated");
    await converge(simulation);
  });
});

describe("a busy loop that never advances time (L14)", () => {
  it("is detected", async () => {
    const simulation = await healthyCluster({ seed: 4, nodes: 1, layer: "raft" });
    const again = (): void => {
      simulation.world.scheduler.schedule(0, undefined, again);
    };
    again();
    await sim.runFor(simulation, 1_000);
    expect(simulation.history.violations[0]?.invariant).toBe("L14 no busy loop");
  });
});

describe("the healthy set of a liveness phase", () => {
  it("has at least a quorum of intact nodes, and is healed without the other nodes", async () => {
    const simulation = await healthyCluster({ seed: 1, nodes: 5, layer: "raft" });
    const [a, b, c] = simulation.cluster.hosts as [SimulatedHost, SimulatedHost, SimulatedHost];
    simulation.cluster.crash(a, false);
    simulation.cluster.wipe(b);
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
    cluster.join(cluster.host("n6"), { votes: true, replaces: "n2" });
    for (let seed = 1; seed <= 40; seed += 1) {
      const { hosts } = sim.chooseHealthySet(simulation, sim.createRandom(seed, "core"));
      const names: readonly string[] = hosts.map(({ name }) => name);
      expect(names).toContain("n6");
      if (names.some((name) => ["n2", "n3", "n5"].includes(name))) expect(names).toContain("n1");
    }
  });

  it("is exempt if data loss destroyed its quorum", async () => {
    const simulation = await healthyCluster({ seed: 2, nodes: 3, layer: "raft" });
    simulation.cluster.wipe(simulation.cluster.host("n1"));
    simulation.cluster.wipe(simulation.cluster.host("n2"));
    await sim.checkLiveness(simulation);
    // Once for the healthy set, and once in the final check of all nodes.
    expect(simulation.history.probes.get("healthy set without a quorum")).toBe(2);
    expect(verdict(simulation)).toBe("nothing violated");
  });

  it("stays exempt if a majority was wiped and tries to rejoin", async () => {
    const simulation = await healthyCluster({ seed: 2, nodes: 3, layer: "raft" });
    const { cluster, history } = simulation;
    for (const name of ["n1", "n2"]) {
      cluster.wipe(cluster.host(name), { votes: true, replaces: undefined });
      cluster.start(cluster.host(name));
    }
    await converge(simulation);
    expect(history.probes.get("healthy set without a quorum")).toBe(1);
  });
});
