/** Makes results throw if they are read as those of other libraries would be. */
import { invalidArgument } from "@quorate/base";
import type { KeyValue } from "../api/types.ts";

/**
 * Makes an entry throw if it is used as a number or a string. Redis clients return bare values, and in JavaScript
 * `(await kv.get(key)) > limit` would otherwise always be false.
 */
export function refusingConversion<Entry extends KeyValue | undefined>(entry: Entry): Entry {
  return entry && Object.defineProperty(entry, Symbol.toPrimitive, { value: refuseConversion });
}

function refuseConversion(): never {
  throw invalidArgument("This result is an entry, not a number or a string. Read its `value` property.");
}

/** Makes each entry throw if it is used as a pair. Otherwise `Object.fromEntries(page.entries)` loses every key. */
export function refusingPairs<Entry extends KeyValue>(entries: Entry[]): Entry[] {
  for (const entry of entries) Object.defineProperty(entry, 0, { get: refusePair });
  return entries;
}

function refusePair(): never {
  throw invalidArgument(
    "An entry is an object, not a [key, value] pair. Convert it with entries.map(({ key, value }) => [key, value]).",
  );
}

/**
 * Returns a function that makes an object throw if one of the `habits` is read. These are names that other libraries
 * use, and that would otherwise be undefined without an error. Each maps to the name that `subject` has instead.
 */
export function refusingNames(
  subject: string,
  habits: Readonly<Record<string, string>>,
): <T extends object>(target: T) => T {
  const descriptors = Object.entries(habits).map(([habit, name]) => {
    const get = (): never => {
      throw invalidArgument(`${subject} has no \`${habit}\`. Read \`${name}\` instead.`);
    };
    return { habit, descriptor: { get } };
  });
  return (target) => {
    for (const { habit, descriptor } of descriptors) Object.defineProperty(target, habit, descriptor);
    return target;
  };
}

export const refusingEventNames: <T extends object>(event: T) => T = refusingNames("A watch event", {
  type: "kind",
  value: "entry.value",
});
