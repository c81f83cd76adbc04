import { type CommandKind, commandSpecs } from "@quorate/protocol";
import { expect, it } from "vitest";
import { actionWeights } from "../../../packages/sim-cluster/src/workloads/operation.ts";
import { itWithSeeds } from "../../harness/seeds.ts";
import { fullTag } from "../../harness/settings.ts";
import { Coverage, swarmRun } from "../../harness/simulated/seedRuns.ts";

const coverage = new Coverage(swarmRun);
const further = { tags: [fullTag], timeout: 1_800_000 };

itWithSeeds("five nodes have no violation", { count: 200, inGate: 4 }, coverage.run);

it("checks liveness and convergence in at least 95% of the seeds", further, () => {
  for (const probe of ["checked liveness", "checked convergence"]) {
    expect(coverage.seeds.get(probe)).toBeGreaterThanOrEqual(Math.floor(0.95 * coverage.runs));
  }
});

/** The commands that no seed applies, and why. */
const unsimulated: Partial<Record<CommandKind, string>> = {
  expireSession: "Only a restore applies it, outside the log.",
  skipGracePeriod: "It gives up the exclusion that the runs check after a restore.",
};

it("applies every command that is not listed with a reason", further, async () => {
  const sent = Object.keys(commandSpecs).filter((kind) => !(kind in unsimulated));
  await coverage.expectToReach(
    sent.map((kind) => `command ${kind}`),
    400,
  );
  expect(Object.keys(unsimulated).filter((kind) => coverage.seeds.has(`command ${kind}`))).toEqual([]);
  expect(sent.length).toBeGreaterThanOrEqual(45);
});

it("completes every action of every workload, and reaches the rare states", further, async () => {
  const wanted = [
    ...Object.entries(actionWeights).flatMap(([name, actions]) =>
      Object.keys(actions).map((action) => `completed ${name} ${action}`),
    ),
    "sessions crashed",
    "sessions disconnected",
    "batch retried",
    "batch split by a cancelled call",
    "batch cut off by a leader change",
    "share of a user reached",
    "write denied in the log",
  ];
  await coverage.expectToReach(wanted, 400);
});
