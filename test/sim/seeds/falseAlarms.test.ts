/** Runs in which the liveness checks once required more than the cluster guarantees. */
import { namedProfiles, simulate } from "@quorate/sim";
import { expect, it } from "vitest";

it.each([
  ["the leader hands over to a node with the code of a machine", 20_817_196, "churn", "store", 5],
  ["the clock of the leader runs at about half speed", 20_817_504, "crashes", "store", 5],
  ["a disk error hits only a snapshot", 20_817_119, "swarm", "raft", 7],
  ["autopilot may promote a node that is partly cut off", 20_817_270, "swarm", "store", 5],
] as const)("reports no violation if %s", async (_, seed, name, layer, nodes) => {
  const { profile } = namedProfiles[name];
  expect((await simulate({ seed, profile, layer, nodes, durationMs: 8_000 })).violations).toEqual([]);
});
