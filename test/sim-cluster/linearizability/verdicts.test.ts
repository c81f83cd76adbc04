import {
  assertLinearizable,
  checkLinearizability,
  type Model,
  noResponse,
  type Operation,
  OperationRecorder,
  type RegisterInput,
  type RegisterOutput,
  registerModel,
} from "@quorate/sim";
import { explain } from "@quorate/sim-cluster/linearizability";
import { describe, expect, it } from "vitest";

type RegisterOperation = Operation<RegisterInput, RegisterOutput>;

const register = registerModel();
const done = { kind: "done" } as const;
const get = { kind: "get" } as const;
const value = (seen: number | undefined) => ({ kind: "value", value: seen }) as const;
const put = (written: number) => ({ kind: "put", value: written }) as const;

function completed(
  input: RegisterInput,
  output: RegisterOutput,
  calledAt: number,
  at: number,
): RegisterOperation {
  return { client: "c", input, calledAt, end: { kind: "ok", output, at } };
}

function kindOf(...history: RegisterOperation[]): string {
  return checkLinearizability(register, history).kind;
}

describe("real time", () => {
  it("orders operations that do not overlap", () => {
    expect(kindOf(completed(put(1), done, 0, 1), completed(get, value(undefined), 2, 3))).toBe("illegal");
  });

  it("allows any order of overlapping operations", () => {
    expect(kindOf(completed(get, value(undefined), 1, 3), completed(put(1), done, 0, 2))).toBe(
      "linearizable",
    );
  });

  it("treats operations that share an instant as overlapping", () => {
    expect(kindOf(completed(put(1), done, 0, 1), completed(get, value(undefined), 1, 2))).toBe(
      "linearizable",
    );
  });

  it("does not let a later read return an older value", () => {
    const write = completed(put(1), done, 0, 9);
    const seen = completed(get, value(1), 1, 2);
    expect(kindOf(write, seen, completed(get, value(undefined), 3, 4))).toBe("illegal");
    expect(kindOf(write, seen, completed(get, value(undefined), 2, 4))).toBe("linearizable");
  });

  it("rejects invalid timestamps", () => {
    expect(() => kindOf(completed(get, value(1), 5, 4))).toThrow(/called at 5 and returned at 4/);
    expect(() => kindOf(completed(get, value(1), Number.NaN, 4))).toThrow(/finite/);
    expect(() => kindOf(completed(get, value(1), 0, Number.NaN))).toThrow(/return must not precede/);
  });
});

describe("an unknown outcome", () => {
  const lost: RegisterOperation = { client: "c", input: put(1), calledAt: 0, end: { kind: "unknown" } };

  it("may take effect late or never", () => {
    expect(kindOf(lost, completed(get, value(undefined), 1, 2), completed(get, value(1), 3, 4))).toBe(
      "linearizable",
    );
    expect(kindOf(lost, completed(get, value(undefined), 1, 2))).toBe("linearizable");
    expect(kindOf(lost, completed(get, value(1), 1, 2), completed(get, value(undefined), 3, 4))).toBe(
      "illegal",
    );
  });

  it("cannot take effect before its call, nor twice", () => {
    expect(kindOf(completed(get, value(1), 1, 2), { ...lost, calledAt: 3 })).toBe("illegal");
    const again = [completed(put(2), done, 3, 4), completed(get, value(1), 5, 6)];
    expect(kindOf(lost, ...again)).toBe("linearizable");
    expect(kindOf(lost, completed(get, value(1), 1, 2), ...again)).toBe("illegal");
  });

  it("is legal for a compare-and-set that no longer matches", () => {
    const cas = { kind: "cas", expected: 7, value: 8 } as const;
    const unknownCas: RegisterOperation = { client: "c", input: cas, calledAt: 0, end: { kind: "unknown" } };
    expect(kindOf(unknownCas, completed(put(1), done, 1, 2), completed(get, value(1), 3, 4))).toBe(
      "linearizable",
    );
  });

  it("stays available if another operation can reach the same state", () => {
    const cas = { kind: "cas", expected: undefined, value: 1 } as const;
    const other: RegisterOperation = { client: "d", input: cas, calledAt: 0, end: { kind: "unknown" } };
    const twice = [
      completed(get, value(1), 1, 2),
      completed(put(2), done, 3, 4),
      completed(get, value(1), 5, 6),
    ];
    expect(kindOf(lost, other, ...twice)).toBe("linearizable");
    expect(kindOf(other, lost, ...twice)).toBe("linearizable");
    expect(kindOf(other, other, ...twice)).toBe("illegal");
  });

  it("differs from a definite failure, which cannot take effect", () => {
    expect(kindOf({ ...lost, end: { kind: "failed" } }, completed(get, value(1), 1, 2))).toBe("illegal");
  });
});

describe("a verdict", () => {
  const history = [
    completed(put(1), done, 0, 1),
    completed(put(2), done, 2, 3),
    completed(get, value(1), 4, 5),
    completed(put(3), done, 4, 9),
  ];

  it("reports the longest legal order and the blocked operations", () => {
    const verdict = checkLinearizability(register, history);
    expect(verdict).toMatchObject({
      kind: "illegal",
      longest: { object: "", operations: [history[0], history[1], history[3]] },
      state: { value: 3 },
      blocked: history[2],
      candidates: [history[2]],
    });
  });

  it("is explained in the error message", () => {
    const check = (): void => assertLinearizable(register, history);
    expect(check).toThrow(expect.objectContaining({ code: "INVARIANT_VIOLATED" }));
    expect(check).toThrow(
      /^Not linearizable: .*on this register is legal.*\n.*3 operations:\n {2}\[0\.\.1\] client c: .*value: 1 .*done/,
    );
  });

  it("shows only the end of a long order", () => {
    const long = Array.from({ length: 40 }, (_, index) =>
      completed(put(index), done, 2 * index, 2 * index + 1),
    );
    const verdict = checkLinearizability(register, [...long, completed(get, value(-1), 100, 101)]);
    const text = explain(register, verdict);
    expect(text).toContain("The longest legal order has 40 operations; its last 12:");
    expect(text.split("\n")).toHaveLength(2 + 12 + 2);
  });

  it("is linearizable for an empty history", () => {
    expect(checkLinearizability(register, [])).toMatchObject({
      kind: "linearizable",
      effort: { parts: 0, steps: 0 },
    });
    expect(() => assertLinearizable(register, [])).not.toThrow();
  });
});

describe("a model", () => {
  const broken: Model<number, "next", number> = {
    name: "broken",
    initial: 0,
    step: (state, _input, output) => (output === noResponse ? undefined : state + 1),
    key: (state) => state,
  };

  it("must accept operations without a response", () => {
    const history: Operation<"next", number>[] = [
      { client: "a", input: "next", calledAt: 0, end: { kind: "unknown" } },
      { client: "b", input: "next", calledAt: 1, end: { kind: "ok", output: 1, at: 2 } },
    ];
    expect(() => checkLinearizability({ ...broken, step: () => undefined }, history)).toThrow(
      /"broken" rejected an operation that has no response/,
    );
  });

  it("must not change the state in a read", () => {
    const history: Operation<"next", number>[] = [
      { client: "b", input: "next", calledAt: 1, end: { kind: "ok", output: 1, at: 2 } },
    ];
    expect(() => checkLinearizability({ ...broken, isRead: () => true }, history)).toThrow(
      /changed the state .* reports as a read/,
    );
  });

  it("without versions rejects a history that contains them", () => {
    expect(() => kindOf(completed(put(1), { kind: "done", version: 1 }, 0, 1))).toThrow(/versions: true/);
  });
});

describe("OperationRecorder", () => {
  it("records calls and returns in order, and treats open calls as unknown", () => {
    const recorder = new OperationRecorder<RegisterInput, RegisterOutput>();
    const first = recorder.call("a", put(1));
    const second = recorder.call("b", put(2));
    recorder.call("c", put(3));
    first.ok(done);
    second.failed();
    recorder.call("a", get).ok(value(1));
    expect(recorder.operations()).toEqual([
      { client: "a", input: put(1), calledAt: 1, end: { kind: "ok", output: done, at: 4 } },
      { client: "b", input: put(2), calledAt: 2, end: { kind: "failed" } },
      { client: "c", input: put(3), calledAt: 3, end: { kind: "unknown" } },
      { client: "a", input: get, calledAt: 5, end: { kind: "ok", output: value(1), at: 6 } },
    ]);
    expect(checkLinearizability(register, recorder.operations()).kind).toBe("linearizable");
  });

  it("rejects ending an operation twice", () => {
    const open = new OperationRecorder<RegisterInput, RegisterOutput>().call("a", get);
    open.unknown();
    expect(() => open.ok(value(1))).toThrow(/client a ended twice/);
  });
});
