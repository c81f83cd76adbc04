/**
 * Runs the liveness checks on partial partitions that have caused outages in real clusters. The healthy set
 * must make progress while the other nodes stay faulty. The bounds are much tighter than those of random runs.
 */

import { describe, expect, it } from "vitest";
import {
  chainOfFive,
  constrainedElection,
  deafFollower,
  disruptiveServer,
  halfLeader,
  hungLeaderOutside,
  leasesPassedOn,
  meshWithTails,
  oneLinkCut,
  outdatedVoter,
  restarted,
  star,
  undisturbed,
} from "../../harness/simulated/livenessScenarios.ts";
import { autopilotCluster, converge, leaderOf, verdict } from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

describe("a healthy set of store nodes", () => {
  it("passes on the lease of a dead client, and keeps those of live clients", async () => {
    const { simulation, elections, lateMs } = await leasesPassedOn();
    expect(verdict(simulation)).toBe("nothing violated");
    expect(simulation.history.probes.get("lease failover in the healthy set")).toBe(1);
    expect(elections()).toBe(0);
    expect(lateMs).toBeLessThan(900);
  });

  it.each([
    ["scale-down with spares", true],
    ["hung disk with a spare", false],
  ])("serves again within 20 election timeouts of a %s", async (probe, isScaleDown) => {
    const simulation = await autopilotCluster(5);
    // The voters come first, so they are the ones that stop.
    const choices = { happens: () => isScaleDown, shuffled: <T>(all: readonly T[]) => [...all] };
    const random = { ...simulation.world.random("choices"), ...choices };
    await sim.checkAutopilot(simulation, { ...sim.allNodes(simulation), withinMs: 6_000 }, random);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(simulation.history.probes.get(probe)).toBe(1);
  });
});

describe.each(["raft", "store"] as const)("a healthy set among faulty nodes (%s)", (layer) => {
  it("keeps its leader if one node can send but not receive", async () => {
    const { simulation, elections } = await deafFollower(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(0);
  });

  it.each(["away", "at leader"] as const)("works with one link of three cut, %s", async (where) => {
    const { simulation, elections } = await oneLinkCut(layer, where);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBeLessThanOrEqual(1);
  });

  it("elects a leader in a mesh of three with two leaf nodes", async () => {
    const { simulation, elections } = await meshWithTails(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(1);
  });

  it("keeps a leader inside a mesh of three with two leaf nodes", async () => {
    const { simulation, elections } = await meshWithTails(layer, "inside");
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(0);
  });

  it.each(["send", "hear"] as const)("replaces a leader that can only %s", async (can) => {
    const { simulation, elections, stepsDown } = await halfLeader(layer, can);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(1);
    expect(stepsDown).toBe(true);
  });

  it("takes over once from an outside leader whose disk stalls", async () => {
    const { simulation, elections, old } = await hungLeaderOutside(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(1);
    expect(leaderOf(simulation)).not.toBe(old);
  });

  it("is led by the one node that reaches a quorum", async () => {
    const { simulation, centre, elections } = await star(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(leaderOf(simulation)).toBe(centre);
    expect(elections()).toBe(1);
  });

  it("elects with a voter that missed three terms", async () => {
    const { simulation } = await outdatedVoter(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(simulation.history.probes.get("conflict truncated")).toBeGreaterThan(0);
  });

  it.each(["all", "one"] as const)("recovers after a restart of %s of its nodes", async (who) => {
    const { simulation } = await restarted(layer, who);
    expect(verdict(simulation)).toBe("nothing violated");
  });

  it("is quiescent without requests", async () => {
    const { simulation, elections } = await undisturbed(layer);
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(0);
  });
});

describe("Raft", () => {
  it("keeps its leader if a follower that was cut off returns", async () => {
    const { simulation, elections } = await disruptiveServer("raft");
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(0);
  });

  it("has no leader while the only node that reaches a quorum has an older log", async () => {
    const { simulation, elections, stuck } = await constrainedElection("raft");
    expect(stuck).toEqual({ leader: undefined, elections: 0 });
    expect(verdict(simulation)).toBe("nothing violated");
    expect(elections()).toBe(1);
  });

  it("replaces a leader at the end of a chain of five once", async () => {
    const { simulation, elections, isWritten } = await chainOfFive("raft");
    expect([verdict(simulation), elections, isWritten]).toEqual(["nothing violated", 1, true]);
    await converge(simulation);
  });
});
