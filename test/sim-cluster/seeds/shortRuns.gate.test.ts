/** Runs the `raft` layer under every fault. The runs are short, so they cover far more seeds than the other files. */

import {
  healthyProfile,
  minimize,
  readSchedule,
  type SimulationOptions,
  type SimulationResult,
  simulate,
  writeSchedule,
} from "@quorate/sim";
import { describe, expect, it } from "vitest";
import { itWithSeeds } from "../../harness/seeds.ts";
import { fullTag } from "../../harness/settings.ts";
import { Coverage, simulateSafely } from "../../harness/simulated/seedRuns.ts";
import { createRandom } from "../../harness/simulated/simulator.ts";

const durationMs = 1_000;

/** Only every tenth seed runs the liveness phase, which takes longer than the fault phase. */
function options(seed: number): SimulationOptions {
  const nodes = [3, 5, 5, 5, 7][seed % 5] as number;
  return { seed, nodes, layer: "raft", durationMs, checksLiveness: seed % 10 === 0 };
}

/** Every hundredth seed also checks determinism. */
async function shortRun(seed: number): Promise<SimulationResult> {
  const result = await simulateSafely(options(seed));
  if (seed % 100 === 1) expect((await simulate(options(seed))).traceHash).toBe(result.traceHash);
  return result;
}

describe("the raft layer under every fault", () => {
  const coverage = new Coverage(shortRun);

  itWithSeeds("has no violation", { count: 300, inGate: 30 }, coverage.run);

  itWithSeeds("has no violation with limits of a few bytes", { count: 30, inGate: 6 }, (seed) => {
    const random = createRandom(seed, "limits");
    const limits = {
      maxAppendBytes: random.between(1, 40),
      maxInflightBytes: random.between(1, 200),
      maxUncommittedBytes: random.between(1, 400),
    };
    return simulateSafely({ ...options(seed), checksLiveness: true, profile: { options: limits } });
  });

  it("reaches every required probe", { tags: [fullTag] }, async () => {
    const wanted = [
      "conflict truncated",
      "crash with a write in flight",
      "data loss detected",
      "fast failover",
      "leader crashed",
      "leader paused",
      "read by a follower",
      "read by a leader",
      "write in flight survived the crash",
      "write in flight was lost",
    ];
    await coverage.expectToReach(wanted, 1_000);
  });
});

describe("a run of the raft layer", () => {
  it.each([3, 14, 27])("replays identically from its schedule file, seed %i", async (seed) => {
    const generated = await simulate({ ...options(seed), durationMs: 3_000 });
    expect(generated.schedule.faults.length).toBeGreaterThan(0);
    expect(generated.stats.acknowledged).toBeGreaterThan(0);
    expect(generated.stats.reads).toBeGreaterThan(0);
    const replayed = await simulate({ schedule: readSchedule(writeSchedule(generated.schedule)) });
    expect(replayed.traceHash).toBe(generated.traceHash);
    expect(replayed.schedule).toEqual(generated.schedule);
  });

  it("is not affected by a trace listener", async () => {
    const lines: string[] = [];
    const quiet = await simulate(options(3));
    const watched = await simulate({ ...options(3), onLine: (line) => lines.push(line), keptLines: 1 });
    expect(watched.traceHash).toBe(quiet.traceHash);
    expect(lines.length).toBeGreaterThan(200);
  });

  it("never generates a fault that needs autopilot", async () => {
    const { schedule } = await simulate({ ...options(1), profile: { faults: { scaleDown: 1, crash: 1 } } });
    expect(schedule.profile.faults).toEqual({ crash: 1 });
  });

  it.each([
    [0.001, true],
    [0, false],
  ])("with lateReplay %d delivers frames from before a restart: %s", async (lateReplay, expected) => {
    const lines: string[] = [];
    const link = { ...healthyProfile.link, lateReplay };
    const profile = { ...healthyProfile, link, faults: { crashAll: 1 }, meanFaultGapMs: 500 };
    const onLine = (line: string): number => lines.push(line);
    const result = await simulate({ ...options(1), durationMs: 3_000, profile, onLine });
    expect(result.violations).toEqual([]);
    expect(lines.some((line) => line.includes("sent before the restart"))).toBe(expected);
  });

  it("can be minimized", async () => {
    let run = await simulate({ ...options(1), durationMs: 2_000 });
    for (let seed = 2; seed < 50 && !run.probes.has("leader crashed"); seed += 1) {
      run = await simulate({ ...options(seed), durationMs: 2_000 });
    }
    const small = await minimize(
      run.schedule,
      async (tried) => {
        const { probes } = await simulate({ schedule: tried });
        return probes.has("leader crashed")
          ? { invariant: "liveness", atMs: 60_000, message: "the leader crashed" }
          : undefined;
      },
      { maxRuns: 200 },
    );
    expect(small?.schedule.layer).toBe("raft");
    expect(small?.schedule.faults).toHaveLength(1);
  });
});
