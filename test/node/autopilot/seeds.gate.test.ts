/**
 * The `autopilot` profile concentrates the faults of a deployment, which the default profile mixes with all others.
 * For a longer run, use `quorate sim --profile autopilot --nodes 5 --seed 1..1000`.
 */

import {
  type Fault,
  healthyProfile,
  readSchedule,
  type Schedule,
  type SimulationResult,
  simulate,
  writeSchedule,
} from "@quorate/sim";
import { namedProfiles } from "@quorate/sim-cluster";
import { describe, expect, it } from "vitest";
import type { AutopilotProfile } from "../../../packages/sim-cluster/src/cluster/deployment.ts";
import { scheduleVersion } from "../../../packages/sim-cluster/src/schedule/schedule.ts";
import { itWithSeeds } from "../../harness/seeds.ts";
import { simulateSafely } from "../../harness/simulated/seedRuns.ts";
import { expectWarnings } from "../../harness/warnings.ts";

describe("the autopilot profile", () => {
  const { profile } = namedProfiles.autopilot;
  itWithSeeds("has no violation", { count: 10, inGate: 3 }, (seed) =>
    simulateSafely({ seed, nodes: 5, profile, durationMs: seed % 2 === 0 ? 4_000 : 8_000 }),
  );
});

const timing = { deadAfterMs: 1_500, replaceAfterMs: 300, stableAfterMs: 300 };

/** Runs a schedule in which three nodes are listed, and expects no violation. */
async function run(
  given: Pick<Schedule, "seed" | "nodes" | "durationMs" | "faults">,
  changes: Partial<AutopilotProfile> = {},
): Promise<SimulationResult> {
  const autopilot = { listed: 3, aloneForMs: 0, maxSpares: 2, ...timing, ...changes };
  const profile = { ...healthyProfile, meanOperationGapMs: 200, smallRevisions: false, autopilot };
  const result = await simulate({
    schedule: { version: scheduleVersion, layer: "store", profile, ...given },
  });
  expect(result.violations).toEqual([]);
  return result;
}

/** Injects one fault after 4 s into five nodes. */
function suffer(fault: Fault, changes?: Partial<AutopilotProfile>): Promise<SimulationResult> {
  return run({ seed: 1, nodes: 5, durationMs: 8_000, faults: [{ atMs: 4_000, fault }] }, changes);
}

const replacement = { silent: false, unreachableMs: 0, isolatedMs: 0, forMs: 1_000 };

describe("a second cluster", { timeout: 120_000 }, () => {
  it.each([2_000, 60_000])(
    "does not form if a node that was alone for %d ms is removed, wiped and cut off",
    async (aloneForMs) => {
      const fault = {
        kind: "replaceHost",
        node: "n1",
        removes: true,
        ...replacement,
        isolatedMs: 2_500,
      } as const;
      const { probes } = await suffer(fault, { aloneForMs });
      expect(probes.has("second cluster")).toBe(false);
      expect(probes.has("removed node wiped")).toBe(aloneForMs === 2_000);
    },
  );

  it.each([0, 3_000])(
    "does not form beside spares if the addresses work after %d ms",
    async (unreachableMs) => {
      const nodes = ["n1", "n2", "n3"];
      const { probes } = await suffer({
        kind: "loseVoters",
        nodes,
        ...replacement,
        silent: true,
        unreachableMs,
      });
      expect([...probes.keys()]).toContain("lost quorum reported");
    },
  );

  it("has higher tokens if the listed nodes are wiped and cut off, and the run can be replayed", async () => {
    expectWarnings(/^QUORATE_OTHER_CLUSTER/);
    const { probes, schedule, traceHash } = await suffer({
      kind: "loseVoters",
      nodes: ["n1", "n2", "n3"],
      ...replacement,
      isolatedMs: 2_500,
    });
    expect([...probes.keys()]).toContain("second cluster has higher tokens");
    expect((await simulate({ schedule: readSchedule(writeSchedule(schedule)) })).traceHash).toBe(traceHash);
  });
});
