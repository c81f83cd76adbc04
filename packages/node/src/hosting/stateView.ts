/**
 * Shows what code does to the state, by running it on a view. A view differs from plain data, for example in
 * `structuredClone`, so no result comes from it. It is also about a hundred times as slow, so a run that reads much
 * ends early.
 */
import { isDeepStrictEqual, types } from "node:util";

const maxGuardedReads = 500;
/** Copying this many bytes of a typed array counts as one read. */
const bytesPerRead = 1_024;
/** The number of objects in a sample, both from the top of the state and from those that the code read first. */
const sampledObjects = 48;
const sampledItems = 16;
const maxSampledKeys = 256;

const scanningMethods = new Set<string | symbol>([
  Symbol.iterator,
  "values",
  "entries",
  "forEach",
  "filter",
  "map",
  "reduce",
]);

const tooManyReads = new Error("The code has read too much through its view of the state.");

export const changeRefusal = "A query cannot change the state. Copy the data first, as in [...list].sort().";

/** Each function takes back one change. */
export type UndoLog = (() => void)[];

/** `refused` means a change that the view does not allow. */
type ViewOutcome =
  | { readonly kind: "returned" | "refused" | "unfinished" }
  | { readonly kind: "threw"; readonly error: unknown };

/** Serves one run. */
export class StateView {
  readonly #state: object;
  readonly #views = new Map<object, object>();

  constructor(state: unknown) {
    this.#state = state as object;
  }

  /** Without `undo`, refuses every change. With it, lets `code` set and add values, but not remove any. */
  run(code: (state: unknown) => unknown, undo?: UndoLog): ViewOutcome {
    // These variables decide, because the code may catch the errors.
    let reads = 0;
    let isRefused = false;
    const count = (more: number): void => {
      reads += more;
      if (reads > maxGuardedReads) throw tooManyReads;
    };
    const refuse = (): never => {
      isRefused = true;
      throw new TypeError(changeRefusal);
    };
    let outcome: ViewOutcome = { kind: "returned" };
    try {
      code(viewOf(this.#state, this.#views, { count, refuse, undo }));
    } catch (error) {
      outcome = { kind: "threw", error };
    }
    if (isRefused || this.#hasChangedCopy()) return { kind: "refused" };
    return reads > maxGuardedReads ? { kind: "unfinished" } : outcome;
  }

  /** The view of a date or a typed array is a copy, which cannot refuse a change. */
  #hasChangedCopy(): boolean {
    for (const [original, view] of this.#views) {
      if (view === original || types.isProxy(view)) continue;
      if (!isDeepStrictEqual(contentOf(view), contentOf(original))) return true;
    }
    return false;
  }

  /** Takes a sample of the state. The returned function tells whether the state differs from it. */
  sample(): () => boolean {
    const before = this.#takeSample();
    return () => {
      const after = this.#takeSample();
      return after.length !== before.length || after.some((value, at) => !Object.is(value, before[at]));
    };
  }

  #takeSample(): unknown[] {
    const values: unknown[] = [];
    const top = new Set([this.#state]);
    for (const object of top) {
      for (const value of sampleOf(object)) {
        values.push(value);
        if (top.size < sampledObjects && typeof value === "object" && value !== null) top.add(value);
      }
    }
    for (const object of firstOf(this.#views.keys(), sampledObjects)) {
      if (!top.has(object)) values.push(...sampleOf(object));
    }
    return values;
  }
}

function contentOf(value: object): number | Uint8Array {
  if (types.isDate(value)) return value.getTime();
  const { buffer, byteOffset, byteLength } = value as ArrayBufferView;
  return new Uint8Array(buffer, byteOffset, byteLength);
}

/** Objects with so many keys that listing them for each run would be slow. */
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
  if (isCollection(object)) return [object.size, ...firstOf(object.values(), sampledItems)];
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

type Collection = Map<unknown, unknown> | Set<unknown>;

function isCollection(value: unknown): value is Collection {
  return types.isMap(value) || types.isSet(value);
}

/** Sets a property, and returns how to undo that. Returns undefined for a shorter array, a setter and the like. */
function setProperty(object: object, key: string | symbol, value: unknown): (() => void) | undefined {
  const before = Reflect.getOwnPropertyDescriptor(object, key);
  const length = Array.isArray(object) ? object.length : undefined;
  if (before === undefined ? key in object : !before.writable) return undefined;
  if ((key === "length" && length !== undefined && value !== length) || !Reflect.set(object, key, value)) {
    return undefined;
  }
  if (before !== undefined) return () => Reflect.set(object, key, before.value);
  return () => {
    Reflect.deleteProperty(object, key);
    if (length !== undefined) Reflect.set(object, "length", length);
  };
}

/** Calls `set` or `add`, and returns how to undo that. */
function setEntry(collection: Collection, key: unknown, value: unknown): () => void {
  const isNew = !collection.has(key);
  const before = types.isMap(collection) ? collection.get(key) : undefined;
  const set = (to: unknown): unknown =>
    types.isMap(collection) ? collection.set(key, to) : collection.add(key);
  set(value);
  return () => (isNew ? collection.delete(key) : set(before));
}

interface ViewRules {
  count(reads: number): void;
  refuse(): never;
  readonly undo: UndoLog | undefined;
}

/** Returns a deep view. Adds each object that is read to `views`, and reports the reads to `count`. */
function viewOf(state: object, views: Map<object, object>, { count, refuse, undo }: ViewRules): unknown {
  const originals = new Map<unknown, object>();
  const refusals: ProxyHandler<object> = {
    set: (target, key, value) =>
      (undo ?? refuse()).push(setProperty(target, key, stored(value)) ?? refuse()) > 0,
    defineProperty: refuse,
    deleteProperty: refuse,
    setPrototypeOf: refuse,
    preventExtensions: refuse,
  };

  function view(value: unknown): unknown {
    count(1);
    if (typeof value !== "object" || value === null) return value;
    const found = views.get(value) ?? create(value);
    views.set(value, found);
    originals.set(found, value);
    return found;
  }

  /** An object that the code has created is its own view, so that it stays identical when it is read back. */
  function stored(value: unknown): unknown {
    count(1);
    if (typeof value === "object" && value !== null && !originals.has(value)) views.set(value, value);
    return originals.get(value) ?? value;
  }

  function create(value: object): object {
    if (types.isTypedArray(value)) count(value.buffer.byteLength / bytesPerRead);
    if (types.isDate(value) || types.isTypedArray(value)) return structuredClone(value);
    if (isCollection(value)) return new Proxy(value, { ...refusals, get: (_, key) => member(value, key) });
    // If the object is frozen, use a copy as the target. With a frozen target, JavaScript requires the `get` trap to
    // return the original values instead of views.
    const target = !Object.isFrozen(value) ? value : Array.isArray(value) ? [...value] : { ...value };
    return new Proxy(target, {
      ...refusals,
      get(_, key) {
        if (Array.isArray(target)) countScan(target, target.length, key);
        return view(Reflect.get(target, key));
      },
      getOwnPropertyDescriptor(_, key) {
        const descriptor = Reflect.getOwnPropertyDescriptor(target, key);
        return descriptor?.writable ? { ...descriptor, value: view(descriptor.value) } : descriptor;
      },
    });
  }

  /** Stops a long scan before it begins, because a loop that has seen views stays several times slower in V8. */
  function countScan(items: Collection | unknown[], size: number, method: string | symbol): void {
    if (size <= maxGuardedReads || !scanningMethods.has(method)) return;
    for (const item of firstOf(items.values(), sampledObjects)) view(item); // Adds the items to the sample.
    count(size);
  }

  function* viewEach(items: Iterable<unknown>): Iterable<unknown> {
    for (const item of items) yield view(item);
  }

  function member(collection: Collection, key: string | symbol): unknown {
    const method: unknown = Reflect.get(collection, key);
    if (typeof method !== "function" || key === "constructor") return method;
    if (undo !== undefined && (key === "set" || key === "add")) {
      return (name: unknown, value: unknown) => {
        // Each run creates its own object, so the log would not name the key of another run.
        if (typeof name === "object" && name !== null && (originals.get(name) ?? name) === name) refuse();
        undo.push(setEntry(collection, stored(name), stored(value)));
        return view(collection);
      };
    }
    if (/^(set|add|delete|clear|getOrInsert)/.test(String(key))) return refuse;
    countScan(collection, collection.size, key);
    if (key === "forEach") {
      return (fn: (...given: unknown[]) => void, self: unknown) => {
        for (const [name, value] of collection.entries()) {
          fn.call(self, view(value), view(name), view(collection));
        }
      };
    }
    return (argument: unknown) => {
      const result = method.call(collection, originals.get(argument) ?? argument);
      return types.isMapIterator(result) || types.isSetIterator(result) ? viewEach(result) : view(result);
    };
  }

  return view(state);
}
