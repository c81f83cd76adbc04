import { parseValue, withMethods } from "@quorate/base/options";

/** The value that a model receives as the output of an operation whose outcome is unknown. */
export const noResponse: unique symbol = Symbol("unanswered");
export type NoResponse = typeof noResponse;

/**
 * The specification of a sequential object with states `S`, inputs `I` and outputs `O`. Inputs and outputs
 * are plain data. A model must be pure: it must not mutate a state, read a clock or use randomness.
 *
 * `step` must always accept `noResponse`: apply the operation if the state allows it, and otherwise return the state
 * unchanged. This rule also covers an operation that never ran, because the checker can place that operation last,
 * where it affects no other operation. A model that rejects `noResponse` would make valid histories appear illegal, so
 * the checker throws an error for such a model.
 */
export interface Model<S, I, O> {
  /** The name used in error messages. */
  readonly name: string;
  readonly initial: S;
  /**
   * Returns the next state, or `undefined` if `input` cannot produce `output` in `state`. A boolean, `null`, an array
   * or an error is refused, unless `initial` is one too.
   */
  step(state: S, input: I, output: O | NoResponse): S | undefined;
  /** Returns a value that identifies `state`. Two states must have the same value if and only if they are equal. */
  key(state: S): string | number;
  /** Returns true if `input` never changes any state. The search tries fewer orders for such operations. */
  isRead?(input: I): boolean;
  /**
   * Returns the name of the independent object that `input` accesses. Each object is searched separately, because
   * linearizability is compositional (Herlihy and Wing, Linearizability, 1990, theorem 1). Return `undefined` if the
   * input accesses several objects. The whole history is then checked in a single search.
   */
  objectOf?(input: I): string | undefined;
}

export function requireModel(model: unknown): void {
  parseValue(withMethods("step", "key"), model, "The model");
}
