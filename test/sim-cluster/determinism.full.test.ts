import { systemClock, systemRandom } from "@quorate/base";
import { readSchedule, simulate, writeSchedule } from "@quorate/sim";
import { beforeEach, describe, expect, it, vi } from "vitest";
import { workloadNames } from "../../packages/sim-cluster/src/workloads/operation.ts";
import { seedOptions } from "../harness/simulated/seedRuns.ts";

/** The calls from product code. The traps are set before the imports, because the product saves these functions. */
const { calls, trap } = vi.hoisted(() => {
  const calls = new Set<string>();
  const timers = ["setTimeout", "setInterval", "setImmediate"];
  const trap = (owner: object, ...names: string[]): void => {
    for (const name of names) {
      const apply = (real: () => unknown, self: unknown, given: unknown[]): unknown => {
        const callers = new Error("where").stack?.match(
          /\/packages\/[\w-]+\/src\/(?!nodejs\/runtime\/globals)[^)\n]+/g,
        );
        // The simulator's event loop uses setImmediate to wait for promise callbacks.
        const isDrain =
          name === "setImmediate" && callers?.[0].includes("/sim-cluster/src/environment/world");
        // The time limit of a hosted machine is real, because its code takes no virtual time.
        const isLimit = name === "now" && callers?.[0].includes("/machineCode/runner.ts");
        if (callers && !isDrain && !isLimit) calls.add(`${name} at ${callers.join(", ")}`);
        return Reflect.apply(real, self, given);
      };
      Reflect.set(owner, name, new Proxy(Reflect.get(owner, name), { apply }));
    }
  };
  trap(globalThis, ...timers);
  trap(process.getBuiltinModule("timers"), ...timers);
  trap(process.getBuiltinModule("crypto"), "randomBytes", "randomFillSync", "randomInt", "randomUUID");
  trap(Date, "now");
  trap(Math, "random");
  trap(performance, "now");
  trap(crypto, "getRandomValues", "randomUUID");
  trap(AbortSignal, "timeout");
  process.getBuiltinModule("module").syncBuiltinESMExports();
  return { calls, trap };
});
// The event loop calls its saved copy after every event, where a trap would be slow.
trap(process, "nextTick");

describe("a simulation", () => {
  const profile = {
    workloads: workloadNames,
    leaseClients: 2,
    faultsDuringBootstrap: false,
    meanFaultGapMs: 500,
  };
  const clock = systemClock();
  beforeEach(() => calls.clear());

  it("never uses real time or real randomness", async () => {
    const result = await simulate({ ...seedOptions(3), durationMs: 2_000, profile });
    expect(result.violations).toEqual([]);
    expect([...calls]).toEqual([]);
  });

  it.each([
    ["now", () => clock.nowMs()],
    ["setTimeout", () => clock.after(1, () => {})],
    ["setImmediate", () => clock.defer(() => {})],
    ["randomFillSync", () => systemRandom().uint32()],
  ])("would be caught if it called %s through a system port", (name, use) => {
    use();
    expect([...calls].join()).toContain(`${name} at /packages/base/`);
  });

  it("has the same trace for the same seed, and a different trace for another", async () => {
    const one = await simulate({ ...seedOptions(3), durationMs: 1_000 });
    const again = await simulate({ ...seedOptions(3), durationMs: 1_000 });
    const other = await simulate({ ...seedOptions(5), durationMs: 1_000 });
    expect(again.traceHash).toBe(one.traceHash);
    expect(other.traceHash).not.toBe(one.traceHash);
  });

  it.each([6, 8, 9, 12, 17])("replays identically from its schedule file, seed %i", async (seed) => {
    const generated = await simulate({ ...seedOptions(seed), durationMs: 2_000, profile });
    expect(generated.schedule.faults.length).toBeGreaterThan(0);
    expect(generated.schedule.operations?.length).toBeGreaterThan(0);
    const replayed = await simulate({ schedule: readSchedule(writeSchedule(generated.schedule)) });
    expect(replayed.traceHash).toBe(generated.traceHash);
    expect(replayed.schedule).toEqual(generated.schedule);
  });
});
