import { type Model, type NoResponse, noResponse } from "../model.ts";

/**
 * `token` is undefined if the response to the `acquire` operation was lost. The real token is then at least
 * `highestToken`.
 */
export interface LockHolder {
  readonly owner: string;
  readonly token: number | undefined;
}

export interface LockState {
  /** The highest token known to have been granted. */
  readonly highestToken: number;
  readonly holder: LockHolder | undefined;
}

export type LockInput =
  | { readonly kind: "acquire"; readonly owner: string }
  | { readonly kind: "keepAlive"; readonly owner: string; readonly token: number }
  | { readonly kind: "release"; readonly owner: string; readonly token: number }
  /** The lease of `owner` expired according to the lock service's clock. */
  | { readonly kind: "expire"; readonly owner: string };

export type LockOutput =
  | { readonly kind: "granted"; readonly token: number }
  /** The lock was already held, possibly by the same owner. */
  | { readonly kind: "held" }
  | { readonly kind: "done" }
  /** The client that sent a `keepAlive` or `release` does not hold the lock with the given token. */
  | { readonly kind: "notHolder" };

/**
 * A lock with expiring leases, initially free. Tokens are positive integers that increase with each grant.
 *
 * In the history, represent each expiry as an `expire` operation with the outcome `unknown`. Set its call time to the
 * earliest time at which the lease can expire. The model then reports a violation if two grants have no release or
 * expiry between them. See `fencedResourceModel` for how a resource uses the token.
 */
export function lockModel(): Model<LockState, LockInput, LockOutput> {
  return {
    name: "lock",
    initial: { highestToken: 0, holder: undefined },
    step(state, input, output) {
      if (input.kind === "acquire") return acquire(state, input.owner, output);
      if (input.kind === "expire") return expire(state, input.owner, output);
      const mayHold = holds(state, input.owner, input.token);
      if (output === noResponse) return mayHold && input.kind === "release" ? freed(state) : state;
      if (output.kind === "notHolder") {
        return mayHold && state.holder?.token !== undefined ? undefined : state;
      }
      if (output.kind !== "done" || !mayHold) return undefined;
      const holder = input.kind === "keepAlive" ? { owner: input.owner, token: input.token } : undefined;
      return { highestToken: input.token, holder };
    },
    key: ({ highestToken, holder }) => `${highestToken} ${holder?.token ?? "?"} ${holder?.owner ?? ""}`,
  };
}

function acquire(state: LockState, owner: string, output: LockOutput | NoResponse): LockState | undefined {
  if (output === noResponse) {
    return state.holder === undefined
      ? { highestToken: state.highestToken + 1, holder: { owner, token: undefined } }
      : state;
  }
  if (output.kind === "held") return state.holder === undefined ? undefined : state;
  if (output.kind !== "granted" || state.holder !== undefined || output.token <= state.highestToken) {
    return undefined;
  }
  return { highestToken: output.token, holder: { owner, token: output.token } };
}

function expire(state: LockState, owner: string, output: LockOutput | NoResponse): LockState | undefined {
  if (output !== noResponse && output.kind !== "done") return undefined;
  return state.holder?.owner === owner ? freed(state) : state;
}

function holds({ highestToken, holder }: LockState, owner: string, token: number): boolean {
  if (holder?.owner !== owner) return false;
  return holder.token === undefined ? token >= highestToken : token === holder.token;
}

function freed(state: LockState): LockState {
  return { highestToken: state.highestToken, holder: undefined };
}
