/**
 * Keeps queries from changing the state. A query runs on one node only, so a change would make that node differ from
 * the others.
 *
 * A query first runs on a read-only view, which refuses every change. Its result comes from a second run on the state
 * itself, because a view differs from plain data, for example in `structuredClone`. The first run ends early if the
 * query throws, or if it reads much, because a view is about a hundred times as slow. A sample of the state is then
 * compared around the second run. A change outside the sample is found when the next image is taken (see `MachineRun`).
 */
import { isDeepStrictEqual, types } from "node:util";

const maxGuardedReads = 500;
/** Copying this many bytes of a typed array counts as one read. */
const bytesPerRead = 1_024;
/** The number of objects in a sample, both from the top of the state and from those that the query read first. */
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

const tooManyReads = new Error("The query has read too much through its read-only view.");

/** Guards one call of a query. */
export class QueryGuard {
  readonly #state: object;
  readonly #views = new Map<object, object>();
  #sample: readonly unknown[] | undefined;

  constructor(state: unknown) {
    this.#state = state as object;
  }

  /** Whether the query ran on the state itself without having completed on the view. */
  get isLifted(): boolean {
    return this.#sample !== undefined;
  }

  /** Calls `query` twice. Unless `isTrusted`, a query that does not complete on the view is refused. */
  run<T>(query: (state: unknown) => T, isTrusted: boolean): T {
    if (!this.#completesOnView(query)) {
      if (!isTrusted) throw new TypeError(changeRefusal);
      this.#sample = this.#takeSample();
    }
    return query(this.#state);
  }

  /** Throws if the query tries to change the state. */
  #completesOnView(query: (state: unknown) => unknown): boolean {
    // These variables decide, because the query may catch the errors.
    let reads = 0;
    let isRefused = false;
    let isComplete = true;
    const count = (more: number): void => {
      reads += more;
      if (reads > maxGuardedReads) throw tooManyReads;
    };
    const refuse = (): never => {
      isRefused = true;
      throw new TypeError(changeRefusal);
    };
    try {
      query(readOnly(this.#state, this.#views, count, refuse));
    } catch {
      // If the view is not the cause, the second run throws the same error.
      isComplete = false;
    }
    if (isRefused || this.#hasChangedCopy()) refuse();
    return isComplete && reads <= maxGuardedReads;
  }

  /** The view of a date or a typed array is a copy, which cannot refuse a change. */
  #hasChangedCopy(): boolean {
    for (const [original, view] of this.#views) {
      if (!types.isProxy(view) && !isDeepStrictEqual(contentOf(view), contentOf(original))) return true;
    }
    return false;
  }

  /** Call this even if `run` threw or was terminated. */
  findsChange(): boolean {
    const before = this.#sample;
    if (before === undefined) return false;
    const after = this.#takeSample();
    return after.length !== before.length || after.some((value, at) => !Object.is(value, before[at]));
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

export const changeRefusal = "A query cannot change the state. Copy the data first, as in [...list].sort().";

/** Returns a deep read-only view. Adds each object that is read to `views`, and reports the reads to `count`. */
function readOnly(
  state: object,
  views: Map<object, object>,
  count: (reads: number) => void,
  refuse: () => never,
): unknown {
  const originals = new Map<unknown, object>();
  const handler: ProxyHandler<object> = {
    get: (target, key) => (isCollection(target) ? member(target, key) : property(target, key)),
    getOwnPropertyDescriptor(target, key) {
      const descriptor = Reflect.getOwnPropertyDescriptor(target, key);
      return descriptor?.writable ? { ...descriptor, value: view(descriptor.value) } : descriptor;
    },
    set: refuse,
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

  function create(value: object): object {
    if (types.isTypedArray(value)) count(value.buffer.byteLength / bytesPerRead);
    if (types.isDate(value) || types.isTypedArray(value)) return structuredClone(value);
    if (isCollection(value)) return new Proxy(value, handler);
    // If the object is frozen, use a copy as the target. With a frozen target, JavaScript requires the `get` trap to
    // return the original values instead of views.
    const target = !Object.isFrozen(value) ? value : Array.isArray(value) ? [...value] : { ...value };
    return new Proxy(target, handler);
  }

  function property(target: object, key: string | symbol): unknown {
    if (Array.isArray(target)) countScan(target, target.length, key);
    return view(Reflect.get(target, key));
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
