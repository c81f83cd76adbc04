/**
 * Lists the content of a machine's state, and refuses any value that would be different after it is saved and loaded.
 * With such a value, a node that loads a snapshot would have a different state from the other nodes.
 */

import { inspect, isDeepStrictEqual, types } from "node:util";

/** The typed arrays that every supported version of Node.js has. */
export const typedArrays: Record<
  string,
  new (
    buffer: ArrayBuffer,
    offset: number,
    length: number,
  ) => object
> = {
  Int8Array,
  Int16Array,
  Int32Array,
  BigInt64Array,
  Float32Array,
  Float64Array,
  Uint8Array,
  Uint8ClampedArray,
  Uint16Array,
  Uint32Array,
  BigUint64Array,
};

/** Checks the object apart from its content, and returns the name of its class. */
export function plainClassOf(object: object): string {
  const name = classOf(object);
  if (!Object.isExtensible(object)) refuse("a frozen, sealed or non-extensible object");
  if (name !== "Object" && name !== "Array" && hasProperties(object)) {
    refuse(`a ${name} with properties of its own`);
  }
  return name;
}

export function refuse(what: string): never {
  throw new TypeError(
    `The state contains ${what}, which would not survive a snapshot unchanged. Use plain objects, arrays, Map, Set, Date and typed arrays.`,
  );
}

/** The names of the built-in prototypes seen so far. They are recognized by name, because each realm has its own. */
const builtInNames = new WeakMap<object, string>();

/** Returns the name of the object's class, which must be the class that the object has after it is loaded. */
function classOf(object: object): string {
  if (types.isProxy(object)) refuse("a Proxy");
  const prototype = Object.getPrototypeOf(object);
  const loaded = loadedClassOf(object);
  if (builtInNames.get(prototype) === loaded) return loaded;
  // Assigning to the key `__proto__` replaces an object's prototype. The new prototype inherits `constructor` from
  // `Object.prototype`, so the constructor's name alone does not identify a plain object.
  const type = prototype?.constructor;
  if (typeof type !== "function" || type.prototype !== prototype) {
    refuse("an object with a missing or replaced prototype");
  }
  if (type.name !== loaded || !Function.prototype.toString.call(type).includes("[native code]")) {
    refuse(`an instance of ${type.name}`);
  }
  builtInNames.set(prototype, loaded);
  return loaded;
}

function loadedClassOf(object: object): string {
  if (Array.isArray(object)) return "Array";
  if (types.isMap(object)) return "Map";
  if (types.isSet(object)) return "Set";
  if (types.isDate(object)) return "Date";
  if (!types.isTypedArray(object)) return "Object";
  const { buffer, [Symbol.toStringTag]: name } = object;
  if (!Object.hasOwn(typedArrays, name)) refuse(`a ${name}`);
  if (types.isSharedArrayBuffer(buffer) || Reflect.get(buffer, "resizable")) {
    refuse("a shared or resizable buffer");
  }
  return name;
}

/** Returns the value of an own property, which must be an ordinary one. */
export function plainProperty(object: object, key: PropertyKey): unknown {
  if (typeof key === "symbol") refuse(`the property ${String(key)}`);
  const { value, writable, enumerable, configurable } = Object.getOwnPropertyDescriptor(object, key) ?? {};
  if (!writable || !((enumerable && configurable) || (key === "length" && Array.isArray(object)))) {
    refuse(`the accessor, hidden or read-only property ${JSON.stringify(String(key).slice(0, 80))}`);
  }
  return value;
}

/** The keys of a shorter array are listed at once. */
const longArrayLength = 256;
/** An array with more holes for each element is not searched index by index. */
const maxHolesPerElement = 16;

/** Lists the own keys of an array after the first `from`, which must be the indexes below `from`. */
export function* remainingKeys(array: readonly unknown[], from: number): Iterable<string | symbol> {
  let listed = from;
  if (array.length >= longArrayLength && hasOnlyElements(array)) {
    let at = from;
    for (; at < array.length && at < (listed + longArrayLength) * maxHolesPerElement; at += 1) {
      if (!Object.hasOwn(array, at)) continue;
      listed += 1;
      yield String(at);
    }
    if (at === array.length) return yield "length";
  }
  yield* Reflect.ownKeys(array).slice(listed);
}

/** Only `inspect` lists the other keys of an array without creating a string for each index. */
function hasOnlyElements(array: readonly unknown[]): boolean {
  const options = { maxArrayLength: 0, showHidden: true, depth: 0, customInspect: false, colors: false };
  return /^\[\s+\.{3} \d+ more items,\s+\[length\]: \d+\s+\]$/.test(inspect(array, options));
}

function hasProperties(object: object): boolean {
  // Listing the keys of a typed array would create a string for each element.
  if (types.isTypedArray(object)) return !isDeepStrictEqual(object, object.subarray());
  return Reflect.ownKeys(object).length > 0;
}
