import { appendListModel } from "@quorate/jepsen-lite/models/appendList";
import { fencedResourceModel } from "@quorate/jepsen-lite/models/fencedResource";
import { keyValueModel, type Model, type NoResponse, noResponse, registerModel } from "@quorate/sim";
import { sessionCounterModel } from "@quorate/sim-cluster/linearizability";
import { describe, expect, it } from "vitest";

/** Returns the final state, or `undefined` if any step is illegal. */
function run<S, I, O>(model: Model<S, I, O>, ...steps: (readonly [I, O | NoResponse])[]): S | undefined {
  let state: S | undefined = model.initial;
  for (const [input, output] of steps) {
    if (state === undefined) return undefined;
    state = model.step(state, input, output);
  }
  return state;
}

const done = { kind: "done" } as const;
const refused = { kind: "refused" } as const;

describe("the register", () => {
  const model = registerModel({ versions: true });
  const put = (value: number) => [{ kind: "put", value }, done] as const;

  it("restarts versions after a delete", () => {
    expect(run(model, put(1), put(2))).toEqual({ value: 2, version: 2 });
    expect(run(model, put(1), [{ kind: "delete" }, done])).toEqual(model.initial);
    expect(run(model, put(1), [{ kind: "delete" }, done], put(3))).toEqual({ value: 3, version: 1 });
  });

  it("accepts a conditional put only at the expected version", () => {
    const onOne = { kind: "put", value: 9, ifVersion: 1 } as const;
    expect(run(model, put(1), [onOne, { kind: "done", version: 2 }])).toEqual({ value: 9, version: 2 });
    expect(run(model, put(1), [onOne, refused])).toBeUndefined();
    expect(run(model, [onOne, refused])).toEqual(model.initial);
    expect(run(model, [onOne, done])).toBeUndefined();
    expect(run(model, [onOne, noResponse])).toEqual(model.initial);
  });

  it("compares and sets", () => {
    const cas = { kind: "cas", expected: undefined, value: 5 } as const;
    expect(run(model, [cas, done])).toEqual({ value: 5, version: 1 });
    expect(run(model, put(1), [cas, done])).toBeUndefined();
    expect(run(model, put(1), [cas, refused])).toEqual({ value: 1, version: 1 });
  });

  it("checks the version of a read if the response has one", () => {
    const read = (value: number, version?: number) =>
      [{ kind: "get" }, { kind: "value", value, ...(version === undefined ? {} : { version }) }] as const;
    expect(run(model, put(1), read(1), read(1, 1))).toBeDefined();
    expect(run(model, put(1), read(1, 2))).toBeUndefined();
    expect(run(model, put(1), read(2))).toBeUndefined();
  });

  it("distinguishes the number 1 from the string 1", () => {
    expect(model.key({ value: 1, version: 1 })).not.toBe(model.key({ value: "1", version: 1 }));
    expect(model.key({ value: null, version: 1 })).not.toBe(model.key({ value: undefined, version: 1 }));
  });
});

describe("the fenced resource", () => {
  const model = fencedResourceModel();
  const write = (token: number, kind: "accepted" | "rejected") =>
    [{ kind: "write", token, value: `by ${token}` }, { kind }] as const;

  it("accepts only non-decreasing tokens", () => {
    expect(run(model, write(1, "accepted"), write(1, "accepted"), write(3, "accepted"))?.value).toBe("by 3");
    expect(run(model, write(3, "accepted"), write(2, "accepted"))).toBeUndefined();
    expect(run(model, write(3, "accepted"), write(2, "rejected"))?.value).toBe("by 3");
    expect(run(model, write(3, "accepted"), write(4, "rejected"))).toBeUndefined();
  });
});

describe("the list", () => {
  const model = appendListModel();
  const append = (value: number, length: number) =>
    [
      { kind: "append", value },
      { kind: "appended", length },
    ] as const;

  it("is read in the order of its appends", () => {
    const read = (...values: number[]) => [{ kind: "read" }, { kind: "list", values }] as const;
    expect(run(model, append(1, 1), append(2, 2), read(1, 2))).toEqual([1, 2]);
    expect(run(model, append(1, 1), append(2, 2), read(2, 1))).toBeUndefined();
    expect(run(model, append(1, 1), read())).toBeUndefined();
    expect(run(model, append(1, 2))).toBeUndefined();
  });
});

describe("the session counter", () => {
  const model = sessionCounterModel();

  it("counts each increment once, including those without a response", () => {
    const read = (value: number) => [{ kind: "read" }, { kind: "value", value }] as const;
    const lost = [{ kind: "increment" }, noResponse] as const;
    expect(
      run(model, [{ kind: "increment" }, done], lost, [{ kind: "increment", by: 3 }, done], read(5)),
    ).toBe(5);
    expect(run(model, [{ kind: "increment" }, done], read(2))).toBeUndefined();
    expect(run(model, [{ kind: "increment" }, { kind: "value", value: 2 }])).toBeUndefined();
  });
});

describe("the key-value store", () => {
  const model = keyValueModel();
  const put = (key: string, value: number) => [{ kind: "put", key, value }, done] as const;

  it("lists exactly the stored pairs", () => {
    const list = (...pairs: [string, number][]) => [{ kind: "list" }, { kind: "pairs", pairs }] as const;
    expect(run(model, put("a", 1), put("b", 2), list(["b", 2], ["a", 1]))).toBeDefined();
    expect(run(model, put("a", 1), put("b", 2), list(["a", 1]))).toBeUndefined();
    expect(run(model, put("a", 1), list(["a", 1], ["a", 1]))).toBeUndefined();
    expect(run(model, put("a", 1), [{ kind: "delete", key: "a" }, done], list())).toBeDefined();
  });

  it("has equal keys for equal states, regardless of write order", () => {
    const one = run(model, put("a", 1), put("b", 2));
    const other = run(model, put("b", 2), put("a", 1));
    expect(one && model.key(one)).toBe(other && model.key(other));
  });

  it("is split by key, except for list", () => {
    expect(model.objectOf?.({ kind: "get", key: "a" })).toBe("a");
    expect(model.objectOf?.({ kind: "list" })).toBeUndefined();
  });
});
