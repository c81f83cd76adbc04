/** Saves, loads and protects the state of an application-defined machine. */

import { isDeepStrictEqual, types } from "node:util";
import { extendChecksum } from "@quorate/base";
import { encodeObjects, typedArrays } from "./savedState.ts";

/**
 * Serializes the state. Throws if the state contains a value that would be different after it is saved and loaded. With
 * such a value, a node that loads a snapshot would have a different state from the other nodes.
 */
export function saveState(state: unknown): Uint8Array {
  return encodeObjects(survey(state, () => {}));
}

/**
 * Returns a hash of the state that is never 0, and the number of values hashed. Throws like `saveState`. The saved
 * bytes cannot be hashed instead, because they include the parts of a buffer that no typed array shows.
 */
export function hashMachineState(state: unknown): { readonly hash: number; readonly values: number } {
  let [hash, values, text] = [0, 0, ""];
  survey(state, (token) => {
    values += 1;
    if (ArrayBuffer.isView(token)) hash = extendChecksum(hash, token as Uint8Array);
    else text += Object.is(token, -0) ? "-0," : `${typeof token}${token},`;
    if (text.length > 16_384) [hash, text] = [extendChecksum(hash, text), ""];
  });
  return { hash: extendChecksum(hash, text) || 1, values };
}

/** Checks and numbers the objects of the state, breadth first. Passes `emit` a sequence that identifies the state. */
function survey(state: unknown, emit: (token: unknown) => void): Map<object, number> {
  const objects = new Map<object, number>();
  const visit = (value: unknown): void => {
    if (typeof value === "function" || typeof value === "symbol") refuse(`a ${typeof value}`);
    if (typeof value === "object" && value !== null) {
      if (!objects.has(value)) objects.set(value, objects.size);
      emit(`#${objects.get(value)}`);
    } else emit(value);
  };
  visit(state);
  if (objects.size === 0)
    throw new TypeError("The state must be an object, because apply() changes it in place.");
  for (const object of objects.keys()) {
    const name = classOf(object);
    emit(name);
    if (!Object.isExtensible(object)) refuse("a frozen, sealed or non-extensible object");
    if (name === "Object" || name === "Array") visitProperties(object, visit);
    else if (hasProperties(object)) refuse(`a ${name} with properties of its own`);
    else if (isCollection(object)) for (const entry of object.entries()) entry.forEach(visit);
    else emit(types.isDate(object) ? object.getTime() : object);
  }
  return objects;
}

function refuse(what: string): never {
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
  if (typeof type !== "function" || type.prototype !== prototype)
    refuse("an object with a missing or replaced prototype");
  if (type.name !== loaded || !Function.prototype.toString.call(type).includes("[native code]"))
    refuse(`an instance of ${type.name}`);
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
  if (types.isSharedArrayBuffer(buffer) || Reflect.get(buffer, "resizable"))
    refuse("a shared or resizable buffer");
  return name;
}

function visitProperties(object: object, visit: (value: unknown) => void): void {
  const isArray = Array.isArray(object);
  for (const key of Reflect.ownKeys(object)) {
    if (typeof key === "symbol") refuse(`the property ${String(key)}`);
    const { value, writable, enumerable, configurable } = Object.getOwnPropertyDescriptor(object, key) ?? {};
    if (!writable || !((enumerable && configurable) || (isArray && key === "length")))
      refuse(`the accessor, hidden or read-only property ${JSON.stringify(key.slice(0, 80))}`);
    visit(key);
    visit(value);
  }
}

function hasProperties(object: object): boolean {
  // Listing the keys of a typed array would create a string for each element.
  if (types.isTypedArray(object)) return !isDeepStrictEqual(object, object.subarray());
  return Reflect.ownKeys(object).length > 0;
}

type Collection = Map<unknown, unknown> | Set<unknown>;

function isCollection(value: unknown): value is Collection {
  return types.isMap(value) || types.isSet(value);
}

function refuseChange(): never {
  throw new TypeError("A query cannot change the state. Copy the data first, as in [...list].sort().");
}

const refusals: ProxyHandler<object> = {
  set: refuseChange,
  defineProperty: refuseChange,
  deleteProperty: refuseChange,
  setPrototypeOf: refuseChange,
  preventExtensions: refuseChange,
};

/**
 * Returns a deep read-only view. A query runs on one node only. If a query could change the state, that node's state
 * would differ from the state of the other nodes.
 */
export function readOnly(state: unknown): unknown {
  const views = new Map<object, object>();
  const originals = new Map<unknown, object>();

  function view(value: unknown): unknown {
    if (typeof value !== "object" || value === null) return value;
    const found = views.get(value) ?? create(value);
    views.set(value, found);
    originals.set(found, value);
    return found;
  }

  function create(value: object): object {
    if (types.isDate(value) || types.isTypedArray(value)) return structuredClone(value);
    if (isCollection(value)) return new Proxy(value, { ...refusals, get: (_, key) => member(value, key) });
    // If the object is frozen, use a copy as the target. With a frozen target, JavaScript requires the `get` trap to
    // return the original values instead of views.
    const target = !Object.isFrozen(value) ? value : Array.isArray(value) ? [...value] : { ...value };
    return new Proxy(target, {
      ...refusals,
      get: (_, key) => view(Reflect.get(target, key)),
      getOwnPropertyDescriptor(_, key) {
        const descriptor = Reflect.getOwnPropertyDescriptor(target, key);
        return descriptor?.writable ? { ...descriptor, value: view(descriptor.value) } : descriptor;
      },
    });
  }

  function* viewEach(items: Iterable<unknown>): Iterable<unknown> {
    for (const item of items) yield view(item);
  }

  function member(collection: Collection, key: string | symbol): unknown {
    const method: unknown = Reflect.get(collection, key);
    if (typeof method !== "function" || key === "constructor") return method;
    if (/^(set|add|delete|clear|getOrInsert)/.test(String(key))) return refuseChange;
    if (key === "forEach") {
      return (fn: (...given: unknown[]) => void, self: unknown) => {
        for (const [name, value] of collection.entries())
          fn.call(self, view(value), view(name), view(collection));
      };
    }
    return (argument: unknown) => {
      const result = method.call(collection, originals.get(argument) ?? argument);
      return types.isMapIterator(result) || types.isSetIterator(result) ? viewEach(result) : view(result);
    };
  }

  return view(state);
}
