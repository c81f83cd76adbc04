import { type Model, noResponse } from "@quorate/sim-cluster/linearizability";

export type FencedValue = string | number;

export interface FencedState {
  readonly highest: number;
  readonly value: FencedValue | undefined;
}

export type FencedInput =
  | { readonly kind: "write"; readonly token: number; readonly value: FencedValue }
  | { readonly kind: "read" };

export type FencedOutput =
  | { readonly kind: "accepted" }
  | { readonly kind: "rejected" }
  | { readonly kind: "value"; readonly value: FencedValue | undefined };

/**
 * A resource that rejects a write if its fencing token is below the highest accepted token. This keeps a lock
 * safe when its holder pauses past the end of the lease. The resource is initially empty and accepts any
 * positive token.
 */
export function fencedResourceModel(): Model<FencedState, FencedInput, FencedOutput> {
  return {
    name: "fenced resource",
    initial: { highest: 0, value: undefined },
    step(state, input, output) {
      if (input.kind === "read") {
        if (output === noResponse) return state;
        return output.kind === "value" && output.value === state.value ? state : undefined;
      }
      const after = input.token < state.highest ? undefined : { highest: input.token, value: input.value };
      if (output === noResponse) return after ?? state;
      if (output.kind === "rejected") return after === undefined ? state : undefined;
      return output.kind === "accepted" ? after : undefined;
    },
    key: ({ highest, value }) => `${highest} ${JSON.stringify(value)}`,
    isRead: (input) => input.kind === "read",
  };
}
