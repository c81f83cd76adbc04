/**
 * Recognizes an `apply` that returns the next state, as a Redux reducer does, instead of changing its argument.
 *
 * The state of a reducer stays the initial one, so only a command that ends in that state is examined. The verdict
 * depends on nothing but the state and the command, because it decides the result on every node and in every replay.
 */
import { isDeepStrictEqual } from "node:util";
import { isPlainObject } from "@quorate/base";
import { bytesIn, finish, smallImageBytes } from "@quorate/kv/machine";
import { isExhaustion } from "./limitedRun.ts";
import { loadState } from "./savedState.ts";

export const reducerRemedy =
  "Change the state in place, because the return value is only the command's result.";

/** A key or an element that shows whether a result was copied from the state. */
const marker = "quorate:marker";

export class ReducerCheck {
  readonly #pieces: Uint8Array[];
  /** Undefined if it is large or cyclic. A reducer then fails anyway, because its result is invalid. */
  readonly #initial: unknown;

  /** `pieces` is the saved initial state. */
  constructor(pieces: Uint8Array[]) {
    this.#pieces = pieces;
    const initial = bytesIn({ pieces }) > smallImageBytes ? undefined : finish(loadState(pieces));
    this.#initial = hasJson(initial) ? initial : undefined;
  }

  /** Call this after a command. `apply` applies the same command to another state. */
  isNextState(result: unknown, state: unknown, apply: (state: unknown) => unknown): boolean {
    if (result === state || !this.#isChangedCopy(result) || !isSame(state, this.#initial)) return false;
    // The command may have reset the state, or its result may resemble the state by chance.
    const marked = this.#marked();
    try {
      const next = apply(marked);
      if (!this.#isChangedCopy(next) || !isDeepStrictEqual(marked, this.#marked())) return false;
      if (Array.isArray(next)) return next.includes(marker);
      return marker in next || Object.keys(next).every((key) => Object.hasOwn(state as object, key));
    } catch (error) {
      if (isExhaustion(error)) throw error;
      return false;
    }
  }

  /** Returns false for a result that only reports the state, such as `{ ok: false, ...state }`. */
  #isChangedCopy(value: unknown): value is object {
    const initial = this.#initial;
    if (Array.isArray(initial))
      return Array.isArray(value) && value.length >= initial.length && !isSame(value, initial);
    if (!isPlainObject(initial) || !isPlainObject(value)) return false;
    const keys = Object.keys(initial);
    if (keys.length === 0) return !isSame(value, initial);
    return (
      keys.every((key) => Object.hasOwn(value, key)) && keys.some((key) => !isSame(value[key], initial[key]))
    );
  }

  #marked(): unknown {
    const state = finish(loadState(this.#pieces));
    return Array.isArray(state) ? [...state, marker] : { ...(state as object), [marker]: marker };
  }
}

function hasJson(value: unknown): boolean {
  try {
    return JSON.stringify(value) !== undefined;
  } catch {
    return false;
  }
}

/** A key that an object has gained. Without it, each command would list all keys of a large dictionary. */
const gainedKeys = new WeakMap<object, string>();

/** Like `isDeepStrictEqual`, but its cost does not grow with `value`. */
function isSame(value: unknown, initial: unknown): boolean {
  if (Array.isArray(initial) && Array.isArray(value))
    return value.length === initial.length && initial.every((item, at) => isSame(value[at], item));
  if (!isPlainObject(initial) || !isPlainObject(value)) return isDeepStrictEqual(value, initial);
  const isGained = (key: string): boolean => Object.hasOwn(value, key) && !Object.hasOwn(initial, key);
  const known = gainedKeys.get(value);
  if (known !== undefined && isGained(known)) return false;
  if (!Object.keys(initial).every((key) => Object.hasOwn(value, key) && isSame(value[key], initial[key])))
    return false;
  const gained = Object.keys(value).findLast(isGained);
  if (gained !== undefined) gainedKeys.set(value, gained);
  return gained === undefined;
}
