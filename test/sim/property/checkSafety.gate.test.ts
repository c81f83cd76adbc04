import { defineMachine } from "@quorate/client";
import { readSchedule, simulate, writeSchedule } from "@quorate/sim";
import { checkSafety, type SafetyOptions } from "@quorate/sim/property";
import fc from "fast-check";
import { describe, expect, it } from "vitest";
import { sizeOf } from "../../../packages/sim-cluster/src/schedule/schedule.ts";
import {
  Counter,
  counterModel,
  failureOf,
  increments,
  RestoredCounter,
  requests,
  SessionCounter,
} from "./machines.ts";

const restored = {
  machine: ({ disk }: { readonly disk: Map<string, unknown> }) => new RestoredCounter(disk),
  state: (counter: RestoredCounter) => counter.value,
  commands: increments,
  maxCommands: 20,
};

const correct = {
  machine: () => new Counter(),
  state: (counter: Counter) => counter.value,
  commands: increments,
  maxCommands: 20,
};

function counting(amount: (by: number) => number): SafetyOptions<{ readonly by: number }, Counter> {
  return { ...correct, machine: () => new Counter(amount) };
}

const unchanged = {
  code: "INVALID_ARGUMENT",
  message: expect.stringMatching(/^None of \d+ commands changed/),
};

describe("checkSafety", () => {
  it("finds a counter that counts its log twice, and shrinks it to a command and a crash", async () => {
    const error = await failureOf(checkSafety({ ...restored, seed: 2 }));
    const { path } = error.counterexample;
    expect(error.violation.invariant).toBe("replica equality");
    expect(error.schedule.operations?.map(({ operation }) => operation)).toEqual([
      expect.objectContaining({ kind: "command", command: { by: 1 } }),
    ]);
    expect(error.schedule.faults.map(({ fault }) => fault.kind)).toEqual([expect.stringMatching(/^crash/)]);
    // fast-check generates multiples of 10, so a smaller duration comes from `minimize`.
    expect(error.schedule.faults[0]?.fault.forMs).toBeLessThan(10);
    expect(error.message).toMatch(
      /^"replica equality" is violated: n\d starts with the state 1, but n\d started with 0\. /,
    );
    expect(error.message).toMatch(/^ +\d+ ms {2}n\d applies \{ by: 1 \} as entry \d+$/m);
    expect(error.message).toContain(`checkSafety({ ...options, seed: 2, path: "${path}" })`);
    expect(error).toMatchObject({ code: "INVARIANT_VIOLATED", outcome: "none" });

    const replayed = await failureOf(checkSafety({ ...restored, seed: 2, path }));
    expect(replayed.schedule).toEqual(error.schedule);
    expect(replayed.counterexample).toMatchObject({ path, isReplay: true });
    const schedule = readSchedule(writeSchedule(error.schedule));
    const { violations } = await simulate({ schedule, machine: restored });
    expect(violations[0]).toEqual(error.violation);
  });

  it("finds the same counterexample for the same seed", async () => {
    const search = { ...restored, seed: 1, maxAttempts: 10 };
    const one = await failureOf(checkSafety(search));
    const again = await failureOf(checkSafety(search));
    expect(again.message).toBe(one.message);
  });

  it("passes a correct counter and reports acknowledged commands", async () => {
    const report = await checkSafety({ ...correct, model: counterModel, nodes: [1, 3], runs: 15 });
    expect(report.runs).toBe(15);
    expect(report.acknowledged).toBeGreaterThan(30);
  });

  it.each([
    ["Date.now", () => Date.now()],
    ["new Date", () => new Date().getFullYear()],
    ["Math.random", () => Math.random()],
    ["performance.now", () => performance.now()],
    ["crypto.randomUUID", () => crypto.randomUUID().length],
  ])("detects a machine that calls %s", async (name, call) => {
    const error = await failureOf(checkSafety(counting((by) => (by > 0 ? by + 0 * call() : 0))));
    expect(error.violation).toMatchObject({
      invariant: "determinism",
      message: expect.stringContaining(`calls ${name} while it applies entry`),
    });
    expect(sizeOf(error.schedule)).toBe(1);
    expect(call()).toBeGreaterThan(0);
  });

  it("allows a date constructed from the entry", async () => {
    const dated = counting((by) => (by > 0 ? new Date(by).getTime() : 0));
    expect(await checkSafety({ ...dated, runs: 3 })).toMatchObject({ runs: 3 });
  });

  it("detects a retry that the machine fails to deduplicate", async () => {
    const forgetful = {
      machine: () => new SessionCounter(1),
      state: (counter: SessionCounter) => counter.value,
      commands: requests(),
      maxCommands: 20,
      model: counterModel,
      retries: 3,
      seed: 2,
      maxAttempts: 80,
    };
    const error = await failureOf(checkSafety(forgetful));
    expect(error.violation.invariant).toBe("linearizability");
    expect(sizeOf(error.schedule)).toBeLessThanOrEqual(6);
    expect(error.message).toMatch(
      /ms {2}client \d resends \{ id: \d+, by: \d \} to n\d after an unknown outcome/,
    );
    expect(error.message).toMatch(/applies (\{.*\}) as entry [\s\S]* applies \1 as entry/);
    expect(error.message).not.toContain("null prototype");
    const report = await checkSafety({ ...forgetful, machine: () => new SessionCounter(1_000), runs: 5 });
    expect(report.runs).toBe(5);
  });

  it("reports an invariant that returns false or throws", async () => {
    const even = { ...correct, invariant: ({ value }: Counter) => value % 2 === 0 };
    const odd = await failureOf(checkSafety(even));
    expect(odd.violation.invariant).toBe("machine invariant");
    expect(odd.schedule.operations).toMatchObject([{ operation: { command: { by: 1 } } }]);
    const thrown = await failureOf(
      checkSafety({
        ...correct,
        invariant(counter, { commands }) {
          const sum = commands.reduce((total, { by }) => total + by, 0);
          if (counter.value !== sum) throw new Error("the sum is wrong");
          if (commands.length === 3) throw new Error("three at once");
        },
      }),
    );
    expect(thrown.violation.message).toMatch(/: three at once$/);
    expect(sizeOf(thrown.schedule)).toBe(3);
  });

  it("reports a failure that does not reproduce", async () => {
    let applied = 0;
    const outside = counting((by) => {
      applied += 1;
      return applied === 30 ? by + 1 : by;
    });
    const error = await failureOf(checkSafety({ ...outside, maxAttempts: 5 }));
    expect(error.counterexample.isRepeatable).toBe(false);
    expect(error.message).toContain("the machine shares state between runs");
  });

  it("reports a machine that throws", async () => {
    const broken = counting((by) => {
      if (by === 5) throw new Error("no fives");
      return by;
    });
    const error = await failureOf(checkSafety({ ...broken, maxAttempts: 60 }));
    expect(error.violation.invariant).toBe("no unexpected stop");
    expect(error.violation.message).toMatch(
      /^on n\d, apply\(\) of entry \d+ \(\{ by: 5 \}\) throws: no fives$/,
    );
    expect(error.cause).toBe(error.violation.cause);
    expect((error.cause as Error).stack).toContain(import.meta.filename);
    expect(error.schedule.operations).toMatchObject([{ operation: { command: { by: 5 } } }]);
  });

  it("fails if no command succeeded", async () => {
    const search = checkSafety({ ...correct, runs: 3, maxCommands: 0 });
    await expect(search).rejects.toMatchObject({ code: "INVALID_ARGUMENT" });
  });

  it("fails if no command changed the state", async () => {
    await expect(checkSafety({ ...counting(() => 0), runs: 3 })).rejects.toMatchObject(unchanged);
  });

  it.each([
    [{ nodes: 8 }, /^nodes must be an integer from 1 to 7, but is 8\.$/],
    [{ nodes: [] }, /^nodes must be/],
    [{ runs: 0 }, /^runs must be/],
    [{ seed: -1 }, /^seed must be/],
    [{ faults: ["scaleDown" as const] }, /^faults\[0\] must be one of crash, .*, but is "scaleDown"\.$/],
    [{ commands: [1, 2] as never }, /^commands must be a fast-check arbitrary/],
    [{ state: 5 as never }, /^state must be a function/],
    [{ retrys: 5 } as object, /^Unknown option retrys for this call: the closest match is retries\.$/],
    [{ path: "3:99999" }, /^The path 3:99999 matches no run\. Use it with the seed and options/],
    [{ path: "0:0:0:0:0" }, /^The path 0:0:0:0:0 matches no run/],
    [{ path: "8:1/2" }, /^path must be colon-separated numbers/],
  ])("rejects invalid options: %o", async (wrong, message) => {
    const search = checkSafety({ ...correct, ...wrong });
    await expect(search).rejects.toMatchObject({
      code: "INVALID_ARGUMENT",
      message: expect.stringMatching(message),
    });
  });

  it("rethrows errors from encode and model", async () => {
    const encode = (): never => {
      throw new Error("no encoding");
    };
    await expect(checkSafety({ ...correct, encode })).rejects.toThrow("no encoding");
    const model = {
      ...counterModel,
      step: (): never => {
        throw new Error("no model");
      },
    };
    await expect(checkSafety({ ...correct, model })).rejects.toThrow("no model");
  });

  it("stops on abort, with the smallest counterexample so far", async () => {
    const search = checkSafety({ ...correct, signal: AbortSignal.abort() });
    await expect(search).rejects.toMatchObject({ code: "ABORTED" });
    const controller = new AbortController();
    const stopped = counting((by) => {
      controller.abort();
      return by + Math.random();
    });
    const error = await failureOf(checkSafety({ ...stopped, signal: controller.signal }));
    expect(error.counterexample).toMatchObject({ attempts: 0, isSmallest: false });
    expect(error.message).toContain("possibly not the smallest");
  });

  it("respects maxAttempts", async () => {
    const { counterexample } = await failureOf(checkSafety({ ...restored, maxAttempts: 2 }));
    expect(counterexample).toMatchObject({ attempts: 2, isSmallest: false });
  });

  it("supports a custom command encoding", async () => {
    const bytes = {
      machine: () => new Counter(),
      state: (counter: Counter) => counter.value,
      commands: fc.bigInt({ min: 1n, max: 9n }),
      maxCommands: 20,
      encode: (by: bigint) => new TextEncoder().encode(JSON.stringify({ by: Number(by) })),
    };
    expect((await checkSafety({ ...bytes, runs: 5 })).acknowledged).toBeGreaterThan(0);
    const error = await failureOf(checkSafety({ ...bytes, invariant: ({ value }) => value < 3 }));
    expect(error.message).toMatch(/applies [12]n[\s\S]*applies [12]n|applies 3n/);
  });
});

describe("a machine definition", () => {
  const shared = { n: 0 };
  it.each<[string, (state: unknown[]) => unknown, RegExp]>([
    ["randomness", (state) => state.push(Math.random()), /Math.random/],
    ["a class instance in the state", (state) => state.push(new URL("ws://a")), /instance of URL/],
    [
      "an identity that snapshots lose",
      (state) => state.includes(shared) || state.push(shared),
      /replica equality/,
    ],
    ["an invalid result", (state) => state.push(1) && new Map(), /apply\(\) of .* throws/],
    ["an asynchronous apply", (state) => Promise.resolve(state.push(1)), /synchronous|promise/i],
    ["a reducer", (state) => [...state, 1], /Change the state in place/],
    ["a broken invariant", (state) => state.push("bad"), /machine invariant/],
  ])("fails the check because of %s", async (_what, apply, message) => {
    const machine = defineMachine({ name: "m", initial: (): unknown[] => [], apply });
    const invariant = (state: unknown[]): boolean => !state.includes("bad");
    await expect(
      checkSafety({ machine, invariant, commands: fc.nat(), maxCommands: 20, maxAttempts: 0 }),
    ).rejects.toThrow(message);
  });

  it("undoes a command that throws, and gives the invariant its message", async () => {
    const machine = defineMachine({
      name: "m",
      initial: (): number[] => [],
      apply(state, value: number) {
        state.push(value);
        if (value % 2 === 1) throw new Error("Odd.");
      },
    });
    await checkSafety({
      machine,
      commands: fc.nat(9),
      invariant(state, { command, result }) {
        expect(result).toEqual(command % 2 === 1 ? { error: "Odd." } : undefined);
        return state.every((value) => value % 2 === 0);
      },
      runs: 3,
      maxCommands: 20,
    });
  });

  const seats = defineMachine({
    name: "seats",
    initial: () => new Set<number>(),
    apply(taken, { kind, seat }: { kind?: string; seat: number }) {
      if (kind === "cancel") return taken.delete(seat);
      if (kind !== "book" || taken.has(seat) || taken.size > 25) return false;
      return taken.add(seat).has(seat);
    },
  });
  const commands = fc.record({ kind: fc.constantFrom("book", "cancel"), seat: fc.nat(99) });

  it("fails the check if commands generates arrays, which apply ignores", async () => {
    const search = checkSafety({
      machine: seats,
      commands: fc.array(commands) as never,
      runs: 3,
      maxCommands: 20,
    });
    await expect(search).rejects.toMatchObject(unchanged);
  });

  it.each([1, 2, 3, 4, 5])(
    "exceeds a capacity of 25 in the default runs (seed %i)",
    { tags: ["full"] },
    async (seed) => {
      const invariant = (taken: Set<number>): boolean => taken.size <= 25;
      const error = await failureOf(
        checkSafety({ machine: seats, commands, invariant, seed, maxAttempts: 0 }),
      );
      expect(error.violation.invariant).toBe("machine invariant");
    },
  );
});

it("raises no false alarm if data loss meets membership changes", async () => {
  const faults = ["wipe", "rot", "olderDisk", "foreignDisk", "member"] as const;
  const counter = {
    machine: () => new Counter(),
    state: ({ value }: Counter) => value,
    commands: increments,
    maxCommands: 20,
  };
  const report = await checkSafety({ ...counter, faults, nodes: [3, 5], runs: 160, maxFaults: 15 });
  expect(report).toMatchObject({ runs: 160 });
});
