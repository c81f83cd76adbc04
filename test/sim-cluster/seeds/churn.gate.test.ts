/**
 * The `churn` profile combines membership changes, leadership transfers and snapshots with crashes at each
 * snapshot step. For a longer run, use `quorate sim --profile churn --seed 1..1000`.
 */

import { readSchedule, simulate, writeSchedule } from "@quorate/sim";
import { namedProfiles } from "@quorate/sim-cluster";
import { describe, expect, it } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { fullTag, hasFixedSeeds } from "../../harness/settings.ts";
import { simulateSafely } from "../../harness/simulated/seedRuns.ts";

const { profile } = namedProfiles.churn;
const killedInstalling = "killed while it installs a snapshot";

describe("the churn profile", () => {
  itWithSeeds("has no violation", { count: 8 }, async (seed) => {
    const layer = seed % 2 === 0 ? "raft" : "store";
    const result = await simulateSafely({ seed, nodes: 3, layer, profile, durationMs: 3_000 });
    if (hasFixedSeeds) expect(result.probes.has("fault member")).toBe(true);
  });

  it("crashes a node during snapshot installation, and replays the schedule", {
    tags: [fullTag],
  }, async () => {
    const faults = { member: 3, crashAtSnapshot: 10 };
    const options = { nodes: 3, layer: "raft", durationMs: 6_000, profile: { ...profile, faults } } as const;
    // Any change to the simulator changes which seeds reach this state, so try several.
    let result = await simulateSafely({ seed: 1, ...options });
    for (let seed = 2; seed <= 100 && !result.probes.has(killedInstalling); seed += 1) {
      result = await simulateSafely({ seed, ...options });
    }
    expect([...result.probes.keys()]).toContain(killedInstalling);
    const schedule = readSchedule(writeSchedule(result.schedule));
    expect((await simulate({ schedule })).traceHash).toBe(result.traceHash);
  });
});
