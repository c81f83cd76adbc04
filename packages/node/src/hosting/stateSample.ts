/** Samples a state that is too large to hash around a query. A change outside the sample is found by `MachineRun`. */
import { types } from "node:util";

const sampledObjects = 48;
const sampledItems = 16;
const maxSampledKeys = 256;

/** Lists values from the objects at the top of the state. */
export function sampleState(state: unknown): unknown[] {
  const values: unknown[] = [];
  const top = new Set([state as object]);
  for (const object of top) {
    for (const value of sampleOf(object)) {
      values.push(value);
      if (top.size < sampledObjects && typeof value === "object" && value !== null) top.add(value);
    }
  }
  return values;
}

export function hasSample(state: unknown, sample: readonly unknown[]): boolean {
  const now = sampleState(state);
  return now.length === sample.length && now.every((value, at) => Object.is(value, sample[at]));
}

/** Objects with so many keys that listing them for each query would be slow. */
const dictionaries = new WeakSet<object>();

/** Calls no getter, because a getter may return a new object each time. */
function sampleOf(object: object): unknown[] {
  if (types.isProxy(object) || dictionaries.has(object)) return [];
  const own = (key: PropertyKey): unknown => Object.getOwnPropertyDescriptor(object, key)?.value;
  if (Array.isArray(object) || types.isTypedArray(object)) {
    const { length } = object;
    const values = [length, own(length - 1)];
    for (let at = 0; at < length; at += Math.ceil(length / sampledItems)) values.push(own(at));
    return values;
  }
  if (types.isMap(object) || types.isSet(object))
    return [object.size, ...firstOf(object.values(), sampledItems)];
  if (types.isDate(object)) return [object.getTime()];
  const keys = Object.keys(object);
  if (keys.length <= maxSampledKeys) return [keys.length, ...keys.map(own)];
  dictionaries.add(object);
  return [];
}

function firstOf<T>(items: Iterable<T>, count: number): T[] {
  const first: T[] = [];
  for (const item of items) if (first.push(item) === count) break;
  return first;
}
