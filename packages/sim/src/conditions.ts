import { invalidOptions } from "@quorate/base";

export function isThenable(value: unknown): value is PromiseLike<unknown> {
  return typeof (value as PromiseLike<unknown> | undefined)?.then === "function";
}

/** Returns the result of a condition. Throws `INVALID_OPTIONS` for a promise, which would always count as true. */
export function requireSynchronous<T>(result: T, subject: string, remedy: string = ""): T {
  if (!isThenable(result)) return result;
  result.then(undefined, () => {});
  throw invalidOptions(`${subject} returned a promise, but must be synchronous. ${remedy}`.trim());
}
