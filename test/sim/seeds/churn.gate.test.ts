/**
 * The `churn` profile combines membership changes, leadership transfers and snapshots with crashes at each
 * snapshot step. For a longer run, use `quorate sim --profile churn --seeds 1..1000`.
 */
import { namedProfiles, readSchedule, simulate, writeSchedule } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { report } from "../../harness/simulated/seedRuns.ts";

const { profile } = namedProfiles.churn;
const killedInstalling = "killed while it installs a snapshot";

describe("the churn profile", () => {
  for (let seed = 1; seed <= 8; seed += 1) {
    const layer = seed % 2 === 0 ? "raft" : "store";
    it(`seed ${seed} has no violation, layer ${layer}`, { timeout: 120_000 }, async () => {
      const result = await simulate({ seed, nodes: 3, layer, profile, durationMs: 3_000 });
      if (result.violations.length > 0) expect.fail(report(result, "churn"));
      expect(result.probes.has("fault member")).toBe(true);
    });
  }

  it("crashes a node during snapshot installation, and replays the schedule", {
    timeout: 120_000,
  }, async () => {
    const faults = { member: 3, crashAtSnapshot: 10 };
    const options = { nodes: 3, layer: "raft", durationMs: 6_000, profile: { ...profile, faults } } as const;
    // Any change to the simulator changes which seeds reach this state, so try several.
    let result = await simulate({ seed: 1, ...options });
    for (let seed = 2; seed <= 6 && !result.probes.has(killedInstalling); seed += 1) {
      result = await simulate({ seed, ...options });
    }
    if (result.violations.length > 0) expect.fail(report(result, "churn"));
    expect([...result.probes.keys()]).toContain(killedInstalling);
    const schedule = readSchedule(writeSchedule(result.schedule));
    expect((await simulate({ schedule })).traceHash).toBe(result.traceHash);
  });
});
