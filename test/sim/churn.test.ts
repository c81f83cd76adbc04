/**
 * The profile `churn`: membership, transfers and snapshots of every size at once, and crashes at each step of a
 * snapshot. A thousand of its seeds: `quorate sim --profile churn --seeds 1..1000`.
 */
import { namedProfiles, readSchedule, simulate, writeSchedule } from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { report } from "./seedRuns.ts";

const { profile } = namedProfiles.churn;
const killedInstalling = "killed while it installs a snapshot";

describe("members, leaders and snapshots that come and go at once", () => {
  for (let seed = 1; seed <= 8; seed += 1) {
    const layer = seed % 2 === 0 ? "raft" : "store";
    it(`seed ${seed} breaks nothing, layer ${layer}`, { timeout: 120_000 }, async () => {
      const result = await simulate({ seed, nodes: 3, layer, profile, durationMs: 3_000 });
      if (result.violations.length > 0) expect.fail(report(result, "churn"));
      expect(result.marks.has("fault member")).toBe(true);
    });
  }

  it("die while they install a snapshot, and the schedule of it replays", { timeout: 120_000 }, async () => {
    const faults = { member: 3, crashAtSnapshot: 10 };
    const options = { nodes: 3, layer: "raft", durationMs: 6_000, profile: { ...profile, faults } } as const;
    // Which seeds come to it changes with every draw: the first of a few that does.
    let result = await simulate({ seed: 1, ...options });
    for (let seed = 2; seed <= 6 && !result.marks.has(killedInstalling); seed += 1) {
      result = await simulate({ seed, ...options });
    }
    if (result.violations.length > 0) expect.fail(report(result, "churn"));
    expect([...result.marks.keys()]).toContain(killedInstalling);
    const schedule = readSchedule(writeSchedule(result.schedule));
    expect((await simulate({ schedule })).traceHash).toBe(result.traceHash);
  });
});
