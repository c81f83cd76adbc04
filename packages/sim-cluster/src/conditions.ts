import { invalidArgument, isThenable } from "@quorate/base";

/** Returns the result of a condition. Throws `INVALID_ARGUMENT` for a promise, which would always count as true. */
export function requireSynchronous<T>(result: T, subject: string, remedy: string = ""): T {
  if (!isThenable(result)) return result;
  result.then(undefined, () => {});
  throw invalidArgument(`${subject} returned a promise, but must be synchronous. ${remedy}`.trim());
}

/** Returns whether a condition holds. Throws `INVALID_ARGUMENT` for an array, which is truthy even if it is empty. */
export function holds(result: unknown, subject: string, remedy?: string): boolean {
  if (Array.isArray(result)) {
    throw invalidArgument(`${subject} returned an array, but must return true or false.`);
  }
  return Boolean(requireSynchronous(result, subject, remedy));
}
