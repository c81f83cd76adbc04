/** The results that the conditions and models of a test may have. Others would let a check pass by mistake. */
import { invalidArgument, isError, isThenable, showValue } from "@quorate/base";

/** Returns the result of a condition. Throws `INVALID_ARGUMENT` for a promise, which would always count as true. */
export function requireSynchronous<T>(result: T, subject: string, remedy: string = ""): T {
  if (!isThenable(result)) return result;
  result.then(undefined, () => {});
  throw invalidArgument(`${subject} returned a promise, but must be synchronous. ${remedy}`.trim());
}

/**
 * Returns the result of a condition. Throws `INVALID_ARGUMENT` unless it is a boolean or undefined. An invariant fails
 * only if it is false, because it may consist of assertions. A condition that a test waits for must be true.
 */
export function verdictOf(result: unknown, subject: string, remedy?: string): boolean | undefined {
  if (result === undefined || typeof result === "boolean") return result;
  requireSynchronous(result, subject, remedy);
  throw invalidArgument(
    `${subject} returned ${mistakenTypeOf(result) ?? showValue(result)}, but must return true or false.`,
  );
}

/** Returns the result of a model's `step`. Throws `INVALID_ARGUMENT` if it looks like a verdict instead of a state. */
export function nextStateOf<S>(result: S | undefined, initial: S): S | undefined {
  const type = mistakenTypeOf(requireSynchronous(result, "The model's step()"));
  if (type === undefined || type === mistakenTypeOf(initial)) return result;
  throw invalidArgument(
    `The model's step() returned ${type}, unlike its initial state. Return the next state, or undefined if the ` +
      "output is illegal. If the type of the state varies, wrap it in an object.",
  );
}

/** Recognizes the results of `ok && next`, `ok ? next : null`, `[ok, next]` and `ok || new Error()`. */
function mistakenTypeOf(value: unknown): string | undefined {
  if (typeof value === "boolean") return "a boolean";
  if (value === null) return "null";
  if (Array.isArray(value)) return "an array";
  return isError(value) ? "an error" : undefined;
}
