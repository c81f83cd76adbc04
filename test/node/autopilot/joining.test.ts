/** Joining and removal on simulated nodes, and which exits the simulator accepts. */

import { describe, expect, it, vi } from "vitest";
import { wipeDirectory } from "../../../packages/sim-cluster/src/cluster/damage.ts";
import { changeMembers, joinCluster } from "../../../packages/sim-cluster/src/cluster/requests.ts";
import {
  followerOf,
  healthyCluster,
  idleCluster,
  isolate,
  leaderOf,
} from "../../harness/simulated/scenarios.ts";
import * as sim from "../../harness/simulated/simulator.ts";

const plan = { votes: true, replaces: undefined };

async function start(layer: "raft" | "store") {
  const simulation = await healthyCluster({ seed: 1, nodes: 3, layer, spares: 1 });
  const { cluster, history } = simulation;
  const leader = leaderOf(simulation);
  await sim.runFor(simulation, 200);
  const follower = followerOf(simulation);
  const becomesVoter = (host: sim.SimulatedHost): Promise<boolean> =>
    sim.runFor(simulation, 10_000, () =>
      history.configuration!.configuration.voters.some(({ id }) => id === host.member?.member),
    );
  return { simulation, cluster, history, leader, follower, becomesVoter };
}

describe("a wiped node", () => {
  it("joins at the first attempt right after the members refused it", async () => {
    for (const name of ["n1", "n2", "n3"]) {
      const { simulation, cluster, becomesVoter } = await start("store");
      const host = cluster.host(name);
      wipeDirectory(cluster, host, "bootstrap");
      cluster.start(host);
      await sim.runFor(simulation, 200);
      joinCluster(cluster, host, plan);
      expect(await becomesVoter(host)).toBe(true);
      expect(host.starts).toBe(3);
    }
  });

  it("joins at the first attempt while connections from before a power loss still look open", async () => {
    const { cluster, follower, becomesVoter } = await start("store");
    cluster.crash(follower, true);
    wipeDirectory(cluster, follower, plan);
    cluster.start(follower);
    expect(await becomesVoter(follower)).toBe(true);
    expect(follower.starts).toBe(2);
  });

  it("stops reporting a refusal once the peer accepts it", async () => {
    const { simulation, cluster, leader, follower } = await start("raft");
    const id = follower.member!.member;
    wipeDirectory(cluster, follower, "bootstrap");
    cluster.start(follower);
    await sim.runFor(simulation, 200);
    const status = (): string => JSON.stringify(follower.running!.raft.status());
    expect(status()).toContain("REFUSED_BY_PEER");
    const by = { id: follower.member!.member, address: follower.address };
    changeMembers(cluster, leader, [{ kind: "replace", id, by }]);
    await sim.runFor(simulation, 1_000);
    expect(status()).not.toContain("REFUSED_BY_PEER");
  });
});

describe("the simulator", () => {
  it("restarts a node whose join timed out in a partition", async () => {
    const { simulation, cluster, becomesVoter } = await start("raft");
    const joiner = cluster.host("n4");
    isolate(simulation, "n4");
    joinCluster(cluster, joiner, plan);
    expect(await sim.runFor(simulation, 5_000, () => joiner.starts === 2)).toBe(true);
    simulation.nemesis.heal();
    expect(await becomesVoter(joiner)).toBe(true);
  });

  it("fails the run if a join times out without a known fault", async () => {
    const { simulation, cluster, history } = await start("raft");
    isolate(simulation, "n4");
    vi.spyOn(simulation.world.paths, "isIntact").mockReturnValue(true);
    joinCluster(cluster, cluster.host("n4"), plan);
    await sim.runFor(simulation, 5_000);
    expect(history.violations).toMatchObject([{ invariant: "no unexpected stop" }]);
  });

  it("waits for a node to stop that was removed while it was down, and lets it join again", async () => {
    const { simulation, cluster, leader, follower, becomesVoter } = await start("store");
    cluster.crash(follower, false);
    changeMembers(cluster, leader, [{ kind: "remove", id: follower.member!.member }]);
    await sim.runFor(simulation, 4_000);
    await sim.checkConvergence(simulation);
    expect(follower.stopReason).toMatch(/^REMOVED/);
    wipeDirectory(cluster, follower, plan);
    cluster.start(follower);
    expect(await becomesVoter(follower)).toBe(true);
  });

  it.each([
    ["n1", []],
    ["n2", ["stable leader"]],
  ])("accepts a failed bootstrap only if its coordinator was wiped (wiped: %s)", async (wiped, expected) => {
    const simulation = idleCluster({ seed: 1, nodes: 3, layer: "raft" });
    const { cluster, history, world } = simulation;
    isolate(simulation, "n3");
    cluster.startAll();
    await sim.runFor(simulation, 500);
    wipeDirectory(cluster, cluster.host(wiped));
    // A partition that never heals stands in for a bug that prevents the bootstrap.
    vi.spyOn(world.paths, "heal").mockReturnValue();
    await sim.checkConvergence(simulation);
    expect(history.violations.map(({ invariant }) => invariant)).toEqual(expected);
  });
});
