import {
  assertLinearizable,
  checkLinearizability,
  type Model,
  type Operation,
  type RegisterInput,
  type RegisterOutput,
  type RegisterState,
  registerModel,
} from "@quorate/sim";
import { describe, expect, it } from "vitest";

type KeyedInput = RegisterInput & { readonly key: string };
type KeyedOperation = Operation<KeyedInput, RegisterOutput>;

const registers: Model<RegisterState, KeyedInput, RegisterOutput> = {
  ...registerModel(),
  objectOf: ({ key }) => key,
};

function put(key: string, value: number, calledAt: number, at: number | undefined): KeyedOperation {
  const end =
    at === undefined
      ? ({ kind: "unknown" } as const)
      : ({ kind: "ok", output: { kind: "done" }, at } as const);
  return { client: `writer of ${value}`, input: { kind: "put", key, value }, calledAt, end };
}

function get(key: string, value: number, calledAt: number, at: number): KeyedOperation {
  const end = { kind: "ok", output: { kind: "value", value }, at } as const;
  return { client: "reader", input: { kind: "get", key }, calledAt, end };
}

/**
 * Overlapping writes and a read of an unwritten value. No order is legal, and there are 2^writes × writes
 * states.
 */
function intractable(key: string, writes: number): KeyedOperation[] {
  const puts = Array.from({ length: writes }, (_, value) => put(key, value, 0, 10));
  return [...puts, get(key, -1, 11, 12)];
}

const mib = 1024 * 1024;

describe("an intractable search", () => {
  it("stops at the memory limit and names the undecided object", () => {
    const before = process.memoryUsage().arrayBuffers;
    const verdict = checkLinearizability(registers, intractable("a", 40), { maxMemoryBytes: 16 * mib });
    const after = process.memoryUsage().arrayBuffers;
    expect(verdict).toMatchObject({ kind: "unknown", reason: "memory", objects: ["a"] });
    expect(verdict.effort.peakMemoryBytes).toBeGreaterThan(4 * mib);
    expect(verdict.effort.peakMemoryBytes).toBeLessThanOrEqual(16 * mib);
    expect(after - before).toBeLessThan(64 * mib);
  });

  it("stops at the step limit", () => {
    const verdict = checkLinearizability(registers, intractable("a", 40), { maxSteps: 10_000 });
    expect(verdict).toMatchObject({ kind: "unknown", reason: "steps", objects: ["a"] });
    expect(verdict.effort.steps).toBe(10_000);
  });

  it("does not hide a violation in another object", () => {
    const keys = Array.from({ length: 8 }, (_, index) => `intractable ${index}`);
    const history = [...keys.flatMap((key) => intractable(key, 40)), put("z", 1, 0, 1), get("z", 2, 2, 3)];
    const verdict = checkLinearizability(registers, history, { maxSteps: 100_000 });
    expect(verdict).toMatchObject({ kind: "illegal", longest: { object: "z" } });
  });

  it("does not hide a violation in another object after running out of memory", () => {
    const chain = Array.from({ length: 3_000 }, (_, index) => put("z", index, 2 * index, 2 * index + 1));
    const history = [...intractable("a", 40), ...chain, get("z", 5, 10_000, 10_001)];
    const verdict = checkLinearizability(registers, history, { maxMemoryBytes: mib });
    expect(verdict).toMatchObject({ kind: "illegal", longest: { object: "z" } });
  });

  it("releases its memory for later objects", () => {
    const keys = Array.from({ length: 50 }, (_, index) => `key ${index}`);
    const history = keys.flatMap((key) =>
      Array.from({ length: 200 }, (_, value) => put(key, value, value, value + 6)),
    );
    const verdict = checkLinearizability(registers, history, { maxMemoryBytes: mib });
    expect(verdict.kind).toBe("linearizable");
    expect(verdict.effort.peakMemoryBytes).toBeLessThan(mib / 4);
  });

  it("makes assertLinearizable throw with advice", () => {
    const undecided = (): void =>
      assertLinearizable(registers, intractable("a", 40), { maxMemoryBytes: mib });
    expect(undecided).toThrow(/Could not decide.*limit on memory.*'a'.*not a pass.*shorter.*maxMemoryBytes/s);
    expect(undecided).toThrow(expect.objectContaining({ code: "TOO_LARGE" }));
  });
});

describe("the search", () => {
  it("stays short despite writes with unknown outcomes", () => {
    const lost = Array.from({ length: 60 }, (_, value) => put("a", 1_000 + value, value, undefined));
    const kept = Array.from({ length: 60 }, (_, value) => put("a", value, 300 + 2 * value, 301 + 2 * value));
    const verdict = checkLinearizability(registers, [...lost, ...kept, get("a", -1, 900, 901)]);
    expect(verdict.kind).toBe("illegal");
    expect(verdict.effort.steps).toBeLessThan(500_000);
  });

  it("takes few steps for a long history of clients that overlap", () => {
    const operations: KeyedOperation[] = [];
    for (let round = 0; round < 5_000; round++) {
      operations.push(put("a", round, 10 * round, 10 * round + 15));
      operations.push(get("a", round, 10 * round + 5, 10 * round + 9));
    }
    const verdict = checkLinearizability(registers, operations);
    expect(verdict.kind).toBe("linearizable");
    expect(verdict.effort.steps).toBeLessThan(100_000);
  });
});
