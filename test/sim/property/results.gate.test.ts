import assert from "node:assert/strict";
import type { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { defineMachine, type MachineQueries } from "@quorate/client";
import { simulate } from "@quorate/sim";
import { checkSafety } from "@quorate/sim/property";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { expectWarnings } from "../../harness/warnings.ts";
import { Counter, failureOf, increments } from "./machines.ts";

const counter = {
  machine: () => new Counter(),
  state: ({ value }: Counter) => value,
  commands: increments,
  maxCommands: 10,
};

describe("the faults of checkSafety", () => {
  it("are counted by kind", async () => {
    let restarts = 0;
    const machine = ({ start }: { start: number }): Counter => {
      if (start > 1) restarts += 1;
      return new Counter();
    };
    const { faultsByKind } = await checkSafety({ ...counter, machine, faults: ["wipe"], nodes: 5, runs: 4 });
    expect(restarts).toBeGreaterThan(0);
    expect(faultsByKind).toEqual({ wipe: restarts });
  });

  it.each([
    [{ faults: ["crash", "wipe"] }, "wipe (needs 4 nodes)"],
    [{ faults: ["partition", "clog"], nodes: 1 }, "partition, clog"],
    [{ faults: ["pause"], maxFaults: 0 }, "pause"],
  ] as const)("must each occur with %j", (options, missing) =>
    expect(checkSafety({ ...counter, ...options, runs: 4 })).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringContaining(
        `never occurred in 4 runs, so they were not tested: ${missing}. Raise`,
      ),
    }),
  );

  it("need not occur in a replay", async () => {
    expect(await checkSafety({ ...counter, faults: ["wipe"], path: "1", runs: 2 })).toMatchObject({
      faultsByKind: {},
    });
  });
});

describe("the queries of a definition", () => {
  const check = (queries: MachineQueries<number[]>, queryArguments: Record<string, unknown[]> = {}) => {
    const apply = (list: number[], score: number): number => list.push(score);
    const machine = defineMachine({ name: "m", initial: (): number[] => [], apply, queries });
    return checkSafety({ machine, queryArguments, commands: fc.nat(9), runs: 3, maxCommands: 10, nodes: 1 });
  };
  let calls = 0;

  it.each<[string, MachineQueries<number[]>[string], RegExp]>([
    ["sorts in place", (list) => list.sort(), /q\(\) changes the state/],
    ["changes and restores the state", (list) => list.push(list.pop() ?? 0), /changes the state/],
    [
      "changes the state out of the guard's sight",
      (list) => structuredClone(list) && list.pop(),
      /changes the/,
    ],
    ["lacks its argument", (list, count: number) => list.reverse().slice(0, count), /changes the state/],
    ["reads the clock", () => Date.now() > 0, /q\(\) calls Date.now/],
    ["counts its calls", () => ++calls, /q\(\) gives \d+, and then \d+/],
    ["has a typo", (list) => list.map((score) => Object(score).valeu.length), /q\(\) fails: Cannot read/],
    ["returns a Set", (list) => new Set(list), /q\(\) fails: .*Set/],
  ])("fail if one %s", async (_, q, message) => {
    const { violation, schedule } = await failureOf(check({ q }));
    expect(violation).toMatchObject({
      invariant: "machine queries",
      message: expect.stringMatching(message),
    });
    // Sorting or reversing needs two items.
    expect(schedule.operations?.length).toBeLessThanOrEqual(2);
  });

  it("get each listed argument", async () => {
    const q = (list: number[], order: string): number[] => (order === "down" ? list.reverse() : list);
    expect(await check({ q }, { q: ["up"] })).toMatchObject({ untestedQueries: [] });
    const { message } = await failureOf(check({ q }, { q: ["up", "down"] }));
    expect(message).toContain("the query q('down') changes the state");
    await expect(check({ q }, { p: [1] })).rejects.toThrow('queryArguments has "p", which is no query.');
    await expect(check({ q }, { q: [] })).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("are reported as untested if they lack an argument or always throw", async () => {
    expectWarnings(/^QUORATE_UNTESTED_QUERIES: .* not tested: at, never\./);
    const { untestedQueries } = await check({
      size: (list) => list.length,
      at: (list, at: number) => list[at],
      never: (list) => list[1_000] ?? assert.fail("too short"),
      sometimes: (list) => list[1] ?? assert.fail("too short"),
    });
    expect(untestedQueries).toEqual(["at", "never"]);
  });
});

describe("a counterexample", () => {
  const listed = (message: string): string[] =>
    [...message.matchAll(/ applies (.*) as entry/g)].map(([, command]) => String(command));

  /** An expiry during a dispute refunds the buyer, but leaves the hold. */
  const steps = ["hold", "dispute", "expire", "resolve", "capture"];
  const escrow = defineMachine({
    name: "escrow",
    initial: () => ({ refunded: 0, captured: 0, held: 0, status: "none" }),
    apply(state, { step, amount }: { step: string; amount: number }) {
      const move = `${state.status} ${step}`;
      if (move === "none hold") {
        Object.assign(state, { status: "held", held: amount, refunded: 0, captured: 0 });
      }
      if (move === "held dispute") state.status = "disputed";
      if (move === "disputed resolve") state.status = "held";
      if (move === "disputed expire") state.refunded = state.held;
      if (move === "held expire") Object.assign(state, { status: "none", refunded: state.held });
      if (move === "held capture") Object.assign(state, { status: "none", captured: state.held });
    },
  });
  const options = {
    machine: escrow,
    nodes: 2,
    maxFaults: 0,
    // fast-check cannot shrink the result of `map` without its context.
    commands: fc
      .tuple(fc.constantFrom(...steps), fc.integer({ min: 1, max: 1_000 }))
      .map(([step, amount]) => ({ step, amount })),
    invariant: ({ captured, held, refunded }: ReturnType<typeof escrow.initial>) =>
      captured + refunded <= held,
  };

  it("that needs no fault is shrunk with one more run, and can be replayed", async () => {
    let starts = 0;
    const error = await failureOf(
      checkSafety({
        ...options,
        invariant(state, { node, commands }) {
          if (node === "n2" && commands.length === 1) starts += 1;
          return options.invariant(state);
        },
      }),
    );
    const { path, runs, seed } = error.counterexample;
    expect(listed(error.message)).toEqual(steps.map((step) => `{ step: '${step}', amount: 1 }`));
    expect(error.counterexample).toMatchObject({
      isSmallest: true,
      isRepeatable: true,
      schedule: { faults: [] },
    });
    // One run confirms the smallest case, and one checks that it repeats.
    expect(starts).toBeLessThanOrEqual(runs + 2);
    expect((await failureOf(checkSafety({ ...options, seed, path }))).schedule).toEqual(error.schedule);
    const { violations } = await simulate({ schedule: error.schedule, machine: options });
    expect(violations[0]).toEqual(error.violation);
  });

  it("lists the commands in the order of the log, also if it is not shrunk", async () => {
    let log: readonly unknown[] = [];
    const error = await failureOf(
      checkSafety({
        ...counter,
        commands: fc.noBias(fc.nat()).map((id) => ({ by: 1, id })),
        invariant(_, { commands }) {
          if (commands.length === 5) log = commands;
          return commands.length < 5;
        },
        durationMs: 150,
        maxFaults: 0,
        maxAttempts: 0,
      }),
    );
    const sent = error.schedule.operations?.map(({ operation }) => Reflect.get(operation, "command"));
    expect(sent?.filter((command) => log.includes(command))).not.toEqual(log);
    expect(listed(error.message)).toEqual(log.map((command) => `{ by: 1, id: ${Object(command).id} }`));
    expect(error.message.match(/which is not applied/g) ?? []).toHaveLength(Number(sent?.length) - 5);
  });

  it("lists a restore", async () => {
    class Lossy extends Counter {
      snapshot = (): string => "0";
      async restore(source: Readable): Promise<void> {
        this.value = Number(await text(source));
      }
    }
    const { message } = await failureOf(
      checkSafety({ ...counter, machine: () => new Lossy(), maxAttempts: 0 }),
    );
    expect(message).toMatch(
      / applies .*ms {2}n\d restores the snapshot of entry \d+\n +\d+ ms {2}the violation/s,
    );
  });

  it("of an asynchronous machine is shrunk in a cluster, where its timers take no time", async () => {
    const invariant = async ({ value }: Counter): Promise<boolean> => sleep(60_000, value < 1);
    const { schedule } = await failureOf(checkSafety({ ...counter, invariant, nodes: 1, maxAttempts: 30 }));
    expect(schedule.operations).toHaveLength(1);
  });

  it("is shrunk in a cluster if the commands alone pass", async () => {
    const invariant = ({ value }: Counter, { node }: { node: string }): boolean => node === "n1" || value < 1;
    const error = await failureOf(checkSafety({ ...counter, invariant, maxAttempts: 20 }));
    expect(error.counterexample).toMatchObject({ isRepeatable: true });
    expect(error.violation.message).toMatch(/^n[23], after/);
  });
});
