/** For each model: random inputs, a reference implementation, and random outputs that are usually wrong. */

import { unreachable } from "@quorate/base";
import {
  type AppendListInput,
  type AppendListOutput,
  appendListModel,
  type ListValue,
} from "@quorate/jepsen-lite/models/appendList";
import {
  type FencedInput,
  type FencedOutput,
  type FencedState,
  fencedResourceModel,
} from "@quorate/jepsen-lite/models/fencedResource";
import {
  type KeyValueInput,
  type KeyValueOutput,
  keyValueModel,
  type Model,
  type RegisterInput,
  type RegisterOutput,
  type RegisterState,
  registerModel,
} from "@quorate/sim";
import {
  type CounterInput,
  type CounterOutput,
  sessionCounterModel,
} from "@quorate/sim-cluster/linearizability";
import fc from "fast-check";
import type { KeyValueState } from "../../../packages/sim-cluster/src/linearizability/models/keyValue.ts";
import type { RegisterValue } from "../../../packages/sim-cluster/src/linearizability/models/register.ts";

export interface Subject<S, I, O> {
  readonly model: Model<S, I, O>;
  readonly inputs: fc.Arbitrary<I>;
  readonly outputs: fc.Arbitrary<O>;
  /** Returns the correct output in this state. */
  respond(state: S, input: I): O;
}

const smallValue = fc.integer({ min: 0, max: 2 });
const smallVersion = fc.integer({ min: 0, max: 3 });

const registerInputs: fc.Arbitrary<RegisterInput> = fc.oneof(
  fc.record({ kind: fc.constant("get" as const) }),
  fc.record({ kind: fc.constant("put" as const), value: smallValue }),
  fc.record({ kind: fc.constant("put" as const), value: smallValue, ifVersion: smallVersion }),
  fc.record({ kind: fc.constant("delete" as const) }),
  fc.record({
    kind: fc.constant("cas" as const),
    expected: fc.option(smallValue, { nil: undefined }),
    value: smallValue,
  }),
);

const registerOutputs: fc.Arbitrary<RegisterOutput> = fc.oneof(
  fc.record({ kind: fc.constant("value" as const), value: fc.option(smallValue, { nil: undefined }) }),
  fc.record({ kind: fc.constant("value" as const), value: smallValue, version: smallVersion }),
  fc.record({ kind: fc.constant("done" as const) }),
  fc.record({ kind: fc.constant("done" as const), version: smallVersion }),
  fc.record({ kind: fc.constant("refused" as const) }),
);

function respondRegister({ value, version }: RegisterState, input: RegisterInput): RegisterOutput {
  switch (input.kind) {
    case "get":
      return { kind: "value", value, version };
    case "delete":
      return { kind: "done" };
    case "cas":
      return value === input.expected ? { kind: "done" } : { kind: "refused" };
    case "put":
      if (input.ifVersion !== undefined && input.ifVersion !== version) return { kind: "refused" };
      return { kind: "done", version: version + 1 };
    default:
      return unreachable(input);
  }
}

export const versionedRegister: Subject<RegisterState, RegisterInput, RegisterOutput> = {
  model: registerModel({ versions: true }),
  inputs: registerInputs,
  outputs: registerOutputs,
  respond: respondRegister,
};

/** Has few states and many paths to them, which stresses the caches. */
export const plainRegister: Subject<RegisterState, RegisterInput, RegisterOutput> = {
  model: registerModel({ initial: 0 }),
  inputs: registerInputs.filter((input) => input.kind !== "put" || input.ifVersion === undefined),
  outputs: registerOutputs.filter((output) => !("version" in output)),
  respond(state, input) {
    if (input.kind === "get") return { kind: "value", value: state.value };
    return input.kind === "put" ? { kind: "done" } : respondRegister(state, input);
  },
};

export const appendList: Subject<readonly ListValue[], AppendListInput, AppendListOutput> = {
  model: appendListModel(),
  inputs: fc.oneof(
    fc.record({ kind: fc.constant("append" as const), value: smallValue }),
    fc.record({ kind: fc.constant("read" as const) }),
  ),
  outputs: fc.oneof(
    fc.record({ kind: fc.constant("appended" as const), length: smallVersion }),
    fc.record({ kind: fc.constant("list" as const), values: fc.array(smallValue, { maxLength: 3 }) }),
  ),
  respond: (state, input) =>
    input.kind === "read" ? { kind: "list", values: state } : { kind: "appended", length: state.length + 1 },
};

export const sessionCounter: Subject<number, CounterInput, CounterOutput> = {
  model: sessionCounterModel(),
  inputs: fc.oneof(
    fc.record({ kind: fc.constant("increment" as const) }),
    fc.record({ kind: fc.constant("increment" as const), by: smallValue }),
    fc.record({ kind: fc.constant("read" as const) }),
  ),
  outputs: fc.oneof(
    fc.record({ kind: fc.constant("done" as const) }),
    fc.record({ kind: fc.constant("value" as const), value: fc.integer({ min: 0, max: 5 }) }),
  ),
  respond(state, input) {
    if (input.kind === "read") return { kind: "value", value: state };
    return input.by === undefined ? { kind: "done" } : { kind: "value", value: state + input.by };
  },
};

const token = fc.integer({ min: 1, max: 4 });

export const fencedResource: Subject<FencedState, FencedInput, FencedOutput> = {
  model: fencedResourceModel(),
  inputs: fc.oneof(
    fc.record({ kind: fc.constant("write" as const), token, value: smallValue }),
    fc.record({ kind: fc.constant("read" as const) }),
  ),
  outputs: fc.oneof(
    fc.record({ kind: fc.constantFrom("accepted" as const, "rejected" as const) }),
    fc.record({ kind: fc.constant("value" as const), value: fc.option(smallValue, { nil: undefined }) }),
  ),
  respond(state, input) {
    if (input.kind === "read") return { kind: "value", value: state.value };
    return { kind: input.token < state.highest ? "rejected" : "accepted" };
  },
};

const key = fc.constantFrom("x", "y");
const keyedInputs = fc.tuple(registerInputs, key).map(([input, name]) => ({ ...input, key: name }));

function respondKeyValue(state: KeyValueState, input: KeyValueInput): KeyValueOutput {
  if (input.kind !== "list") {
    return respondRegister(state.get(input.key) ?? { value: undefined, version: 0 }, input);
  }
  const pairs = [...state].map(([name, { value }]) => [name, value as RegisterValue] as const);
  return { kind: "pairs", pairs };
}

/** Searched key by key, unless the history contains a list. */
export const keyValue: Subject<KeyValueState, KeyValueInput, KeyValueOutput> = {
  model: keyValueModel(),
  inputs: fc.oneof(
    { weight: 15, arbitrary: keyedInputs },
    { weight: 1, arbitrary: fc.record({ kind: fc.constant("list" as const) }) },
  ),
  outputs: fc.oneof(
    { weight: 6, arbitrary: registerOutputs },
    {
      weight: 1,
      arbitrary: fc.record({
        kind: fc.constant("pairs" as const),
        pairs: fc.uniqueArray(fc.tuple(key, smallValue), { selector: ([name]) => name, maxLength: 2 }),
      }),
    },
  ),
  respond: respondKeyValue,
};
