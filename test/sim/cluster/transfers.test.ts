/** Tests what a leadership transfer reports when its target is too slow to take over. */
import { healthyProfile, openSimulation, runFor, runUntilLeader } from "@quorate/sim";
import { expect, it } from "vitest";

it("a transfer fails if another node wins the election that its target started", async () => {
  const simulation = openSimulation({ seed: 1, nodes: 3, layer: "raft", profile: healthyProfile });
  const { cluster } = simulation;
  cluster.startAll();
  const leader = await runUntilLeader(simulation);
  await runFor(simulation, 500);
  const target = cluster.hosts.find((host) => host !== leader)!;
  let outcome: unknown;
  const settle = (value: unknown): void => {
    outcome = value;
  };
  leader.running?.raft.transferLeadership({ target: target.name }).then(settle, settle);
  expect(await runFor(simulation, 100, () => target.member?.state?.role === "candidate")).toBe(true);
  cluster.pause(target);
  await runFor(simulation, 1_000, () => outcome !== undefined);
  expect(outcome).toMatchObject({
    code: "TRANSFER_FAILED",
    message: `The target did not take over. ${cluster.leader()?.name} won the election instead.`,
    retryable: true,
  });
});
