/** Tests what a leadership transfer reports when its target is too slow to take over. */
import { expect, it } from "vitest";
import { followerOf, healthyCluster, leaderOf } from "../../harness/simulated/scenarios.ts";
import { runFor } from "../../harness/simulated/simulator.ts";

it("a transfer fails if another node wins the election that its target started", async () => {
  const simulation = await healthyCluster({ seed: 1, nodes: 3, layer: "raft" });
  const target = followerOf(simulation);
  let failure: unknown;
  leaderOf(simulation)
    .running!.raft.transferLeadership({ target: target.name })
    .catch((error: unknown) => {
      failure = error;
    });
  await runFor(simulation, 100, () => target.running?.raft.status().role === "candidate");
  simulation.cluster.pause(target);
  await runFor(simulation, 1_000, () => failure !== undefined);
  expect(failure).toMatchObject({
    code: "TRANSFER_FAILED",
    message: `The target did not take over. ${leaderOf(simulation).name} won the election instead.`,
    retryable: true,
  });
});
