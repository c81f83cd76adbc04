import { expect, it } from "vitest";
import { joinCluster } from "../../packages/sim-cluster/src/cluster/requests.ts";
import { setHanging } from "../../packages/sim-cluster/src/environment/disk/stores.ts";
import { healthyCluster, reach, verdict } from "../harness/simulated/scenarios.ts";
import * as sim from "../harness/simulated/simulator.ts";

it("accepts a join that times out, and whose bootstrap record becomes durable during the stop", async () => {
  const simulation = await healthyCluster({ seed: 1, nodes: 3, layer: "raft", spares: 1 });
  const { cluster, world } = simulation;
  const joiner = cluster.host("n4");
  const standing = () => joiner.running?.raft.status().standing;
  joinCluster(cluster, joiner, { votes: true, replaces: undefined });
  await reach(simulation, () => standing() === "added");
  setHanging(joiner.diskProfile, true);
  // The record arrives, and then a partition explains the timeout.
  await sim.runFor(simulation, 500);
  for (const { name } of cluster.hosts.slice(0, 3)) world.paths.cut(name, joiner.name, world.scheduler.nowMs);
  await reach(simulation, () => standing() === "closed");
  setHanging(joiner.diskProfile, false);
  await sim.runFor(simulation, 1_000, () => !joiner.isUp);
  expect([joiner.stopReason, joiner.member?.isInitialized]).toEqual([
    expect.stringContaining("TIMED_OUT"),
    true,
  ]);
  expect(verdict(simulation)).toBe("nothing violated");
});
