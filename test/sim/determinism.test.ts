import { readSchedule, simulate, writeSchedule } from "@quorate/sim";
import { afterEach, describe, expect, it } from "vitest";
import { seedOptions } from "./harness/seedRuns.ts";

const productCode = /\/packages\/(raft|storage|transport|client|kv|sim)\//;
const restores: (() => void)[] = [];

afterEach(() => {
  for (const restore of restores.splice(0)) restore();
});

/** Records calls from product code, and ignores calls from the test runner. */
function trap(owner: object, name: string, calls: string[]): void {
  const real = Reflect.get(owner, name) as (...given: unknown[]) => unknown;
  const spy = function (this: unknown, ...given: unknown[]): unknown {
    const callers = (new Error("where").stack ?? "").split("\n").slice(2);
    const culprit = callers.find((line) => productCode.test(line));
    if (culprit !== undefined) calls.push(`${name}${culprit}`);
    return Reflect.apply(real, this, given);
  };
  Reflect.set(owner, name, spy);
  restores.push(() => Reflect.set(owner, name, real));
}

describe("a simulation", () => {
  it("never uses real time or real randomness", async () => {
    const calls: string[] = [];
    for (const name of ["setTimeout", "setInterval", "setImmediate"]) trap(globalThis, name, calls);
    trap(process, "nextTick", calls);
    trap(Date, "now", calls);
    trap(Math, "random", calls);
    trap(performance, "now", calls);
    trap(crypto, "getRandomValues", calls);
    trap(crypto, "randomUUID", calls);
    trap(AbortSignal, "timeout", calls);
    const result = await simulate({ ...seedOptions(3), durationMs: 2_000 });
    expect(result.violations).toEqual([]);
    expect(calls).toEqual([]);
  });

  it("would be caught if it used real randomness", () => {
    const calls: string[] = [];
    trap(Math, "random", calls);
    const generated = new Function(
      "Math",
      "return Math.random();\n//# sourceURL=/packages/kv/src/careless.js",
    );
    generated(Math);
    expect(calls).toHaveLength(1);
  });

  it("has the same trace for the same seed, and a different trace for another", async () => {
    const [one, again, other] = [
      await simulate({ ...seedOptions(3), durationMs: 1_000 }),
      await simulate({ ...seedOptions(3), durationMs: 1_000 }),
      await simulate({ ...seedOptions(5), durationMs: 1_000 }),
    ];
    expect(again.traceHash).toBe(one.traceHash);
    expect(other.traceHash).not.toBe(one.traceHash);
  });

  it.each([6, 8, 9, 12, 17])("replays identically from its schedule file, seed %i", async (seed) => {
    const generated = await simulate({ ...seedOptions(seed), durationMs: 2_000 });
    expect(generated.schedule.faults.length).toBeGreaterThan(0);
    expect(generated.schedule.operations?.length).toBeGreaterThan(0);
    const replayed = await simulate({ schedule: readSchedule(writeSchedule(generated.schedule)) });
    expect(replayed.traceHash).toBe(generated.traceHash);
    expect(replayed.schedule).toEqual(generated.schedule);
  });
});
