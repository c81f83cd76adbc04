import { checkLinearizability, type Model } from "@quorate/sim";
import { checkSafety, checkService } from "@quorate/sim/property";
import fc from "fast-check";
import { defineMachine } from "quorate";
import { describe, expect, it } from "vitest";
import { Counter, increments } from "./property/machines.ts";
import { inWorld } from "./service/inWorld.ts";

type Check = (condition: () => never) => Promise<unknown>;

const machine = defineMachine({ name: "m", initial: () => ({ n: 0 }), apply: (state) => ++state.n });
const short = { runs: 2, nodes: 1, maxFaults: 0, durationMs: 600 };
const service = (kind: string): Check => {
  const options = {
    replica() {},
    replicas: 1,
    runs: 1,
    maxFaults: 0,
    durationMs: 100,
    timeline: false,
  } as const;
  return (c) => checkService({ ...options, sometimes: { runs: () => true }, [kind]: { c } });
};

const invariants: Record<string, Check> = {
  "world.always": (condition) =>
    inWorld((world) => {
      world.always("c", condition);
      return world.sleep(100);
    }),
  "the invariant of a definition": (invariant) =>
    checkSafety({ ...short, machine, commands: fc.nat(), invariant }),
  "the invariant of a state machine": (invariant) =>
    checkSafety({
      ...short,
      machine: () => new Counter(),
      state: ({ value }) => value,
      commands: increments,
      invariant: async () => invariant(),
    }),
  always: service("always"),
};

const goals: Record<string, Check> = {
  "world.until": (condition) => inWorld((world) => world.until(condition)),
  eventually: service("eventually"),
  sometimes: service("sometimes"),
  "an asynchronous sometimes": (condition) => service("sometimes")((async () => condition()) as never),
};

it.each(Object.entries({ ...invariants, ...goals }))(
  "%s refuses a result that is no boolean",
  async (_, check) => {
    for (const [result, shown] of [
      ["overdrawn", '"overdrawn"'],
      [new Error("overdrawn"), "an error"],
      [[false], "an array"],
      [0, "0"],
      [null, "null"],
    ]) {
      await expect(check(() => result as never)).rejects.toMatchObject({
        code: "INVALID_ARGUMENT",
        message: expect.stringContaining(`returned ${shown}, but must return true or false.`),
      });
    }
  },
);

it.each(Object.entries(invariants))("%s may consist of assertions", async (_, check) => {
  await check(() => undefined as never);
  await expect(check(() => false as never)).rejects.toMatchObject({ code: "INVARIANT_VIOLATED" });
});

it("world.until keeps waiting if its condition returns nothing", () =>
  inWorld(async (world) => {
    await world.until(() => (world.nowMs > 1_000 || undefined) as boolean);
    expect(world.nowMs).toBeGreaterThan(1_000);
  }));

describe("a model", () => {
  const history = [{ client: "a", input: 1, calledAt: 0, end: { kind: "ok", at: 1, output: 1 } }] as const;
  const check = (model: Partial<Model<unknown, number, number>>) =>
    checkLinearizability({ name: "m", initial: 0, key: String, step: () => 1, ...model }, history).kind;

  it.each([false, true, null, [false, 0], new Error("illegal")].map((result) => [result]))(
    "may return %o only if its initial state has that type",
    (result) => {
      expect(() => check({ step: () => result })).toThrow(/step\(\) returned .*, unlike its initial state/);
      expect(check({ initial: result, step: () => result })).toBe("linearizable");
    },
  );

  it("must have a key for each state", () => {
    expect(() => check({ key: (() => {}) as never })).toThrow("key() that returned nothing");
  });
});
