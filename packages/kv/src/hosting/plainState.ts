/** Saves, loads and protects the state of an application-defined machine. */
import { types } from "node:util";
import { Deserializer, Serializer } from "node:v8";

const plainClasses: ReadonlySet<unknown> = new Set(["Object", "Array", "Map", "Set", "Date"]);

/** Throws if the state contains anything that would load as something else, because replicas would then differ. */
export function saveState(state: unknown): Uint8Array {
  const objects = new Set<object>();
  const visit = (value: unknown): void => {
    if (typeof value === "object" && value !== null) objects.add(value);
  };
  visit(state);
  if (objects.size === 0)
    throw new TypeError("The state must be an object, because apply changes it in place.");
  for (const object of objects) {
    const name: unknown = Object.getPrototypeOf(object)?.constructor?.name;
    if (types.isTypedArray(object) && name === object[Symbol.toStringTag]) continue;
    if (!plainClasses.has(name)) {
      const what = name === undefined ? "an object without a prototype" : `an instance of ${name}`;
      throw new TypeError(
        `The state contains ${what}. Use plain objects, arrays, Map, Set, Date and typed arrays.`,
      );
    }
    if (types.isMap(object)) for (const key of object.keys()) visit(key);
    for (const value of isCollection(object) ? object.values() : Object.values(object)) visit(value);
  }
  const serializer = new Serializer();
  serializer.writeHeader();
  serializer.writeValue(state);
  return serializer.releaseBuffer();
}

export function loadState(pieces: readonly Uint8Array[]): unknown {
  const deserializer = new Deserializer(Buffer.concat(pieces));
  deserializer.readHeader();
  return deserializer.readValue();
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

/** Returns a deep read-only view. A query runs on one node only, so a change would make that replica differ. */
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
    // A proxy cannot replace the properties of a frozen object.
    const target = !Object.isFrozen(value) ? value : Array.isArray(value) ? [...value] : { ...value };
    return new Proxy(target, { ...refusals, get: (_, key) => view(Reflect.get(target, key)) });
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
