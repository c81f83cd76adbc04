import { type Model, noResponse } from "@quorate/sim-cluster/linearizability";

export type ListValue = string | number;

export type AppendListInput =
  | { readonly kind: "append"; readonly value: ListValue }
  | { readonly kind: "read" };

export type AppendListOutput =
  /** `length` is the length of the list after the append, if the response included it. */
  | { readonly kind: "appended"; readonly length?: number }
  | { readonly kind: "list"; readonly values: readonly ListValue[] };

/**
 * An append-only list, initially empty. Each read returns all earlier writes in order, so most errors are visible
 * immediately and the linearizability check stays fast (Kingsbury and Alvaro, Elle: Inferring Isolation Anomalies from
 * Experimental Observations, 2020).
 */
export function appendListModel(): Model<readonly ListValue[], AppendListInput, AppendListOutput> {
  return {
    name: "append-only list",
    initial: [],
    step(state, input, output) {
      if (input.kind === "read") {
        if (output === noResponse) return state;
        return output.kind === "list" && isSame(output.values, state) ? state : undefined;
      }
      const after = [...state, input.value];
      if (output === noResponse) return after;
      if (output.kind !== "appended") return undefined;
      return output.length === undefined || output.length === after.length ? after : undefined;
    },
    key: (state) => JSON.stringify(state),
    isRead: (input) => input.kind === "read",
  };
}

function isSame(left: readonly ListValue[], right: readonly ListValue[]): boolean {
  return left.length === right.length && left.every((value, index) => value === right[index]);
}
