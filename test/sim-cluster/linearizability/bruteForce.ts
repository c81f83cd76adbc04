/**
 * A brute-force checker for very short histories. It shares only the model with the real checker, and does
 * not assume that models accept every operation without a response.
 */
import { type Model, noResponse, type Operation } from "@quorate/sim";

/** Returns true if all completed operations and some subset of the unknown ones have a legal real-time order. */
export function somePermutationIsLegal<S, I, O>(
  model: Model<S, I, O>,
  history: readonly Operation<I, O>[],
): boolean {
  const happened = history.filter(({ end }) => end.kind !== "failed");
  return canFinish(model, model.initial, happened);
}

function canFinish<S, I, O>(model: Model<S, I, O>, state: S, left: readonly Operation<I, O>[]): boolean {
  if (left.every(({ end }) => end.kind === "unknown")) return true;
  return left.some((operation) => {
    if (left.some((other) => endsBefore(other, operation))) return false;
    const output = operation.end.kind === "ok" ? operation.end.output : noResponse;
    const next = model.step(state, operation.input, output);
    return (
      next !== undefined &&
      canFinish(
        model,
        next,
        left.filter((other) => other !== operation),
      )
    );
  });
}

export function endsBefore(left: Operation<unknown, unknown>, right: Operation<unknown, unknown>): boolean {
  return left.end.kind === "ok" && left.end.at < right.calledAt;
}
