import { readSchedule, type Schedule, simulate, writeSchedule } from "@quorate/sim";
import { schedules } from "@quorate/sim/property";
import { faultKinds } from "@quorate/sim-cluster";
import fc, { type Arbitrary } from "fast-check";
import { describe, expect, it } from "vitest";
import { healthyLink } from "../../../packages/sim-cluster/src/environment/network/paths.ts";
import { hasFixedSeeds } from "../../harness/settings.ts";
import { increments } from "./machines.ts";

/** Returns the smallest value that satisfies the predicate. */
function smallestOf<T>(arbitrary: Arbitrary<T>, predicate: (value: T) => boolean = () => true): T {
  const { counterexample } = fc.check(
    fc.property(arbitrary, (value) => !predicate(value)),
    { numRuns: 1_000 },
  );
  if (counterexample === null) throw new Error("no generated value satisfies the predicate");
  return counterexample[0];
}

const commanded = schedules({ nodes: [1, 3, 5], commands: increments });

describe("schedule arbitraries", () => {
  it("shrink to empty schedules", () => {
    expect(smallestOf(schedules({ nodes: [3, 5] }))).toMatchObject({
      nodes: 3,
      profile: { link: healthyLink },
    });
    expect(smallestOf(commanded)).toMatchObject({ nodes: 1, randomFaults: [], operations: [] });
  });

  it("keep only the events that a failure needs", () => {
    const isNeeded = ({ randomFaults: faults = [], nodes, operations = [] }: Schedule): boolean =>
      nodes > 1 && faults.some(({ kind }) => kind === "partition") && operations.length > 2;
    const { randomFaults: faults = [], nodes, operations } = smallestOf(commanded, isNeeded);
    expect({ nodes, faults: faults.length, operations: operations?.length }).toEqual({
      nodes: 3,
      faults: 1,
      operations: 3,
    });
  });

  it("generate valid schedules that cover every fault kind without autopilot", () => {
    const drawn = fc.sample(commanded, { seed: 7, numRuns: 300 });
    const kinds = new Set<string>(
      drawn.flatMap(({ randomFaults = [] }) => randomFaults.map(({ kind }) => kind)),
    );
    expect(Object.keys(faultKinds).filter((kind) => !kinds.has(kind))).toEqual([
      "scaleDown",
      "replaceHost",
      "loseVoters",
    ]);
    for (const schedule of drawn) expect(readSchedule(writeSchedule(schedule))).toEqual(schedule);
  });

  it("exercise the store without a violation", async () => {
    const events: number[] = [];
    await fc.assert(
      fc.asyncProperty(schedules({ nodes: [3, 5], durationMs: 500 }), async (schedule) => {
        const result = await simulate({ schedule });
        events.push(result.events);
        expect(result.violations).toEqual([]);
      }),
      { numRuns: 3 },
    );
    if (hasFixedSeeds) expect(Math.min(...events)).toBeGreaterThan(100);
  });
});
