/** Tests how the reference store compares a node's result with the result of repeating the command. */

import { encodeProposal } from "@quorate/protocol";
import { asIndex, asTerm } from "@quorate/raft";
import { expect, it } from "vitest";
import { ReferenceStore } from "../../packages/sim-cluster/src/workloads/referenceStore.ts";
import { healthyProfile, openSimulation } from "../harness/simulated/simulator.ts";

it.each([
  { existed: false, violations: [] },
  { existed: true, violations: ["state machine safety"] },
])("compares the values of a result, not their order: existed $existed", ({ existed, violations }) => {
  const { history } = openSimulation({ seed: 1, nodes: 1, layer: "store", profile: healthyProfile });
  const command = { kind: "closeSession", session: 7 } as const;
  const data = encodeProposal({ origin: { kind: "anonymous" }, command, timeMs: 1 });
  const entry = { kind: "command", index: asIndex(1), term: asTerm(1), data } as const;
  new ReferenceStore(history).apply(entry, { existed, kind: "sessionClosed" });
  expect(history.violations.map(({ invariant }) => invariant)).toEqual(violations);
});
