import { type Model, noResponse } from "../model.ts";

export type CounterInput =
  /** `by` defaults to 1. */
  { readonly kind: "increment"; readonly by?: number } | { readonly kind: "read" };

export type CounterOutput =
  /** The value that was read, or the value after an increment. */
  | { readonly kind: "value"; readonly value: number }
  /** An increment took effect, and its response had no value. */
  | { readonly kind: "done" };

/**
 * A counter that starts at 0 and applies each increment exactly once, even if the request is retried. The final value
 * is the sum of all acknowledged increments plus any subset of the increments that have an unknown outcome.
 */
export function sessionCounterModel(): Model<number, CounterInput, CounterOutput> {
  return {
    name: "session counter",
    initial: 0,
    step(state, input, output) {
      const after = input.kind === "read" ? state : state + (input.by ?? 1);
      if (output === noResponse) return after;
      if (output.kind === "done") return input.kind === "increment" ? after : undefined;
      return output.value === after ? after : undefined;
    },
    key: (state) => state,
    isRead: (input) => input.kind === "read",
  };
}
