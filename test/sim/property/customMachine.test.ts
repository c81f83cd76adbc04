import { firstViolation, healthyProfile, minimize, type Schedule, simulate } from "@quorate/sim";
import { describe, expect, expectTypeOf, it } from "vitest";
import type { AppliedCommand } from "../../../packages/sim-cluster/src/machineUnderTest.ts";
import { Counter, type Increment } from "./machines.ts";

const starts: string[] = [];
const machine = {
  machine({ disk, node, start }: { disk: Map<string, unknown>; node: string; start: number }) {
    starts.push(`${node}.${start}: ${disk.size}`);
    disk.set("here", true);
    return new Counter();
  },
  state: (counter: Counter) => counter.value,
};

const schedule: Schedule = {
  version: 1,
  seed: 1,
  nodes: 1,
  layer: "raft",
  profile: healthyProfile,
  durationMs: 500,
  faults: [],
  operations: [{ atMs: 300, operation: { kind: "command", client: 0, command: { by: 2 }, timeoutMs: 100 } }],
};

describe("a custom state machine", () => {
  it("keeps its disk across a restart and loses it in a wipe", async () => {
    starts.splice(0);
    const faults = [
      { atMs: 1_000, fault: { kind: "crash", node: "n1", silent: true, forMs: 100 } },
      { atMs: 1_000, fault: { kind: "wipe", node: "n2", forMs: 100 } },
    ] as const;
    const faulty = { ...schedule, nodes: 3, durationMs: 2_000, checksLiveness: false, faults };
    expect((await simulate({ schedule: faulty, machine })).violations).toEqual([]);
    expect(starts.toSorted()).toEqual(["n1.1: 0", "n1.2: 1", "n2.1: 0", "n2.2: 0", "n3.1: 0"]);
  });

  it("cannot run on the store layer", async () => {
    await expect(simulate({ seed: 1, nodes: 3, layer: "store", machine })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
    });
  });

  it("cannot run without commands", async () => {
    await expect(simulate({ seed: 1, nodes: 3, machine })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringMatching(
        /^simulate cannot generate commands for a custom state machine\. Pass a schedule/,
      ),
    });
    const { operations: _, ...drawn } = schedule;
    await expect(simulate({ schedule: drawn, machine })).rejects.toThrow(/cannot generate commands/);
    const stateless = { machine: () => new Counter() } as unknown as typeof machine;
    await expect(simulate({ schedule, machine: stateless })).rejects.toThrow(
      /^machine\.state must be a function, but has type undefined/,
    );
  });

  it("keeps its command type throughout the API", async () => {
    const typed = {
      ...machine,
      invariant: (counter: Counter, { commands }: { readonly commands: readonly Increment[] }) =>
        commands.reduce((total, { by }) => total + by, 0) === counter.value,
    };
    expectTypeOf(typed.invariant).not.toExtend<
      (counter: Counter, applied: AppliedCommand<unknown, unknown>) => boolean
    >();
    expect((await simulate({ schedule, machine: typed })).violations).toEqual([]);
  });

  it("can be used to minimize a schedule", async () => {
    const [operation] = schedule.operations ?? [];
    if (operation === undefined) throw new Error("there is no operation");
    const twice = { ...schedule, operations: [operation, { ...operation, atMs: 350 }] };
    const failing = { ...machine, invariant: ({ value }: Counter) => value < 2 };
    const small = await minimize(twice, (candidate) => firstViolation(candidate, failing), { maxSeeds: 1 });
    expect(small?.schedule.operations).toHaveLength(1);
    expect(small?.violation.invariant).toBe("machine invariant");
  });

  it("is required for a schedule with commands", async () => {
    await expect(simulate({ schedule })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
    const { stats, violations } = await simulate({ schedule, machine });
    expect(stats.acknowledged).toBe(1);
    expect(violations).toEqual([]);
  });
});
