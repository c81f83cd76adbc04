/** Recognizes an `apply` that returns the next state, as a Redux reducer does, instead of changing its argument. */
import { isDeepStrictEqual } from "node:util";
import { isPlainObject } from "@quorate/base";

export const reducerRemedy =
  "Change the state in place, because the return value is only the command's result.";

export class ReducerError extends TypeError {
  constructor() {
    super(
      `apply() returned a changed copy of the state, and left the state as it was. ${reducerRemedy} ` +
        "If the copy is meant as the result, return { result: copy }.",
    );
  }
}

/**
 * Returns true if `result` is a list with one more item than `state`, or an object with the same fields and types but
 * other values. It may have further fields only if the command names them, as with `{ ...state, [key]: value }`.
 */
export function isChangedCopy(result: unknown, state: unknown, commandOf: () => unknown): boolean {
  if (Array.isArray(state) && Array.isArray(result)) {
    return (
      result.length === state.length + 1 &&
      [result.slice(1), result.slice(0, -1)].some((rest) => isDeepStrictEqual(rest, state))
    );
  }
  if (!isPlainObject(state) || !isPlainObject(result)) return false;
  const keys = Object.keys(state);
  if (!keys.every((key) => Object.hasOwn(result, key) && haveSameType(result[key], state[key]))) return false;
  const gained = Object.keys(result).filter((key) => !Object.hasOwn(state, key));
  if (gained.length === 0) {
    return keys.some((key) => !isDeepStrictEqual(result[key] ?? null, state[key] ?? null));
  }
  const command = commandOf();
  return gained.every((key) => mentions(command, key));
}

function haveSameType(one: unknown, other: unknown): boolean {
  const { toString: typeOf } = Object.prototype;
  return (one ?? null) === null || (other ?? null) === null || typeOf.call(one) === typeOf.call(other);
}

function mentions(value: unknown, key: string): boolean {
  if (typeof value !== "object" || value === null) return String(value) === key;
  return Object.values(value).some((each) => mentions(each, key));
}
