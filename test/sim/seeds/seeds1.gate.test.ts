import { type CommandKind, commandSpecs } from "@quorate/protocol";
import { expect, it } from "vitest";
import { actionWeights } from "../../../packages/sim/src/workload/operation.ts";
import { runSeeds } from "../../harness/simulated/seedRuns.ts";

const probes = runSeeds(1, 100);

/** The commands that no seed applies, and why. */
const unsimulated: Partial<Record<CommandKind, string>> = {
  expireSession: "Only a restore applies it, outside the log.",
  raiseVersion: "There is only one version. cluster/rollingUpgrade.test.ts simulates a second one.",
  skipGracePeriod: "It gives up the exclusion that the runs check after a restore.",
};

it("applies every command that is not listed with a reason", () => {
  const missing = Object.keys(commandSpecs).filter((kind) => !probes.has(`command ${kind}`));
  expect(missing.sort(), "Send a new command in a workload, or list it.").toEqual(Object.keys(unsimulated));
  expect(Object.keys(commandSpecs).length - missing.length).toBeGreaterThanOrEqual(45);
});

it("completes every action of every workload, and reaches the rare states", () => {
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
  expect(wanted.filter((probe) => !probes.has(probe))).toEqual([]);
});
