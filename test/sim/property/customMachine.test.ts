import {
  assertNoViolation,
  firstViolation,
  healthyProfile,
  minimize,
  openSimulation,
  partition,
  runFor,
  runUntil,
  runUntilLeader,
  type Schedule,
  send,
  simulate,
  stateOf,
} from "@quorate/sim";
import { describe, expect, expectTypeOf, it } from "vitest";
import type { AppliedCommand } from "../../../packages/sim/src/machine/machineUnderTest.ts";
import { Counter, type Increment } from "./machines.ts";

const starts: string[] = [];
const machine = {
  machine({ disk, node, start }: { disk: Map<string, unknown>; node: string; start: number }) {
    starts.push(`${node}${start}: ${disk.size}`);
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
    const simulation = openSimulation({ seed: 1, nodes: 3, profile: healthyProfile, machine });
    const { cluster, nemesis } = simulation;
    cluster.startAll();
    await runFor(simulation, 1_000);
    nemesis.inject({ kind: "crash", node: "a", silent: true, whenWriting: false, forMs: 100 });
    nemesis.inject({ kind: "wipe", node: "b", forMs: 100 });
    await runFor(simulation, 1_000);
    expect(starts.toSorted()).toEqual(["a1: 0", "a2: 1", "b1: 0", "b2: 0", "c1: 0"]);
    expect(simulation.history.violations).toEqual([]);
  });

  it("cannot run on the store layer", async () => {
    await expect(simulate({ seed: 1, nodes: 3, layer: "store", machine })).rejects.toMatchObject({
      code: "INVALID_OPTIONS",
    });
  });

  it("cannot run without commands", async () => {
    await expect(simulate({ seed: 1, nodes: 3, machine })).rejects.toMatchObject({
      code: "INVALID_OPTIONS",
      message: expect.stringMatching(
        /^simulate cannot generate commands for a custom state machine\. Pass a schedule/,
      ),
    });
    const { operations: _, ...drawn } = schedule;
    await expect(simulate({ schedule: drawn, machine })).rejects.toThrow(/cannot generate commands/);
    const { workload, cluster } = openSimulation({ seed: 1, nodes: 1, machine });
    const [host] = cluster.hosts;
    if (host === undefined) throw new Error("there is no node");
    await expect(workload.write(host, 100)).rejects.toThrow(/Use send\(simulation, command\)/);
    const stateless = { machine: () => new Counter() } as unknown as typeof machine;
    expect(() => openSimulation({ seed: 1, nodes: 1, machine: stateless })).toThrow(
      /^machine\.state must be a function, but is undefined/,
    );
  });

  it("returns results from send and exposes its state", async () => {
    const simulation = openSimulation({ seed: 1, nodes: 3, profile: healthyProfile, machine });
    simulation.cluster.startAll();
    const leader = await runUntilLeader(simulation);
    const sum: number = await runUntil(simulation, send(simulation, { by: 2 }));
    expect(sum).toBe(2);
    const both = Promise.all([send(simulation, { by: 3 }), send(simulation, { by: 4 }, { client: 1 })]);
    expect((await runUntil(simulation, both)).toSorted()).toContain(9);
    expect(stateOf(simulation, leader.name)).toBe(9);
    await runFor(simulation, 500);
    expect(["a", "b", "c"].map((node) => stateOf(simulation, node))).toEqual([9, 9, 9]);
    partition(simulation, ["a"], ["b"], ["c"]);
    const lost = runUntil(simulation, send(simulation, { by: 1 }, { timeoutMs: 50 }));
    await expect(lost).rejects.toMatchObject({ code: "TIMED_OUT", outcome: "unknown" });
    simulation.cluster.crash(leader, true);
    expect(stateOf(simulation, leader.name)).toBeUndefined();
    assertNoViolation(simulation);
    const bare = openSimulation({ seed: 1, nodes: 1 });
    expect(() => stateOf(bare as unknown as typeof simulation, "a")).toThrow(
      /stateOf requires a custom state machine/,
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
    expectTypeOf(send<Increment, Counter>)
      .parameter(1)
      .toEqualTypeOf<Increment>();
    expectTypeOf(send<Increment, Counter>).returns.resolves.toEqualTypeOf<number>();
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
    await expect(simulate({ schedule })).rejects.toMatchObject({ code: "INVALID_OPTIONS" });
    const { stats, violations } = await simulate({ schedule, machine });
    expect(stats.acknowledged).toBe(1);
    expect(violations).toEqual([]);
  });
});
