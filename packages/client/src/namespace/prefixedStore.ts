/**
 * The key-value store of a namespace. It adds a prefix to the keys in arguments and removes the prefix from the keys in
 * results.
 */
import { types } from "node:util";
import { invalidArgument, propertiesOf } from "@quorate/base";
import type {
  Key,
  KeySet,
  KeyValue,
  KeyValueStore,
  Page,
  UnconditionalPutOptions,
  Updater,
  Value,
  Watch,
  WatchEvent,
  WatchOptions,
} from "@quorate/client-base";
import {
  exposeStall,
  keyBytes,
  mapAsync,
  refusePattern,
  refusingConversion,
  refusingEventNames,
  refusingPairs,
  stallOf,
} from "@quorate/client-base/internal";
import {
  byteStringOf,
  bytesOf,
  maxTransactionDepth,
  maxTransactionParts,
  prefixRange,
  recipeRoot,
  textOfByteString,
} from "@quorate/protocol";
import { type NamespacePorts, openCache } from "../kv/store.ts";
import { refusingChains } from "../kv/transaction.ts";

const recipeKind = new RegExp(`^${recipeRoot}[^/]+/`);

/**
 * Adds and removes a namespace prefix. The methods return invalid arguments unchanged, so that the underlying call
 * rejects those arguments with its usual error.
 */
export class KeyPrefix {
  readonly #text: string;
  readonly #bytes: Uint8Array;
  /** The first key after the namespace. */
  readonly #end: Uint8Array;

  constructor(text: string) {
    this.#text = text;
    refusePattern(text);
    const { from, to } = prefixRange(keyBytes(text, "namespace prefix"));
    this.#bytes = bytesOf(from);
    this.#end = bytesOf(to);
  }

  /** Adds the prefix to a key or name. An empty key or name is invalid, so it is returned unchanged. */
  add<K extends Key>(key: K): K {
    return key?.length === 0 ? key : this.addToBound(key);
  }

  addToBound<K extends Key>(key: K): K {
    if (typeof key === "string") return (this.#text + key) as K;
    return types.isUint8Array(key) ? (Buffer.concat([this.#bytes, key]) as Key as K) : key;
  }

  addToSet<Keys extends KeySet | Key>(keys: Keys): Keys {
    if (typeof keys !== "object" || keys === null || types.isUint8Array(keys)) {
      return this.add(keys as Key) as Keys;
    }
    const bounded = mapFields(keys, ["prefix", "from"], (bound: Key) => this.addToBound(bound));
    const prefixed = mapFields(bounded, ["key", "to"], (key: Key) => this.add(key));
    // An open range ends with the namespace.
    const given: object = keys;
    if ("from" in given && !("to" in given)) return Object.assign(prefixed, { to: this.#end });
    return "to" in given && !("from" in given) ? Object.assign(prefixed, { from: this.#text }) : prefixed;
  }

  remove<Item extends Pick<KeyValue, "key" | "keyBytes"> | undefined>(item: Item): Item {
    if (item === undefined) return item;
    const rest = item.keyBytes.slice(this.#bytes.length);
    return { ...item, key: textOfByteString(byteStringOf(rest)), keyBytes: rest };
  }

  removeFromName(name: string): string {
    return name.slice(this.#text.length);
  }

  /** True for the `name` of a handle or a lease of this namespace. A recipe's lease is named as its records are. */
  #isFull(name: string): boolean {
    return name.startsWith(this.#text) || name.replace(recipeKind, "").startsWith(this.#text);
  }

  /** Throws if `name` is a full name. With a second prefix, it would silently stand for something else. */
  relative<Name>(name: Name): Name {
    if (typeof name !== "string" || !this.#isFull(name)) return name;
    const own = name.startsWith(this.#text)
      ? `Pass ${JSON.stringify(this.removeFromName(name))}, or make`
      : "Make";
    throw invalidArgument(
      `The name ${JSON.stringify(name)} already includes the namespace ${JSON.stringify(this.#text)}, as the name of ` +
        `a lease or another handle does. ${own} the call on the cluster, which takes full names.`,
    );
  }

  /** Throws if `fence` may have a relative name, as a result of `lease.get()` has. A lease or a sequencer does not. */
  requireFull(fence: unknown): void {
    const { name, clusterId, mode } = propertiesOf(fence);
    if (typeof name !== "string" || clusterId !== undefined || mode !== undefined || this.#isFull(name)) {
      return;
    }
    throw invalidArgument(
      `The name of a fence includes its namespace, but ${JSON.stringify(name)} is outside of ${JSON.stringify(this.#text)}. ` +
        "Pass the lease itself or its parsed sequencer. If the name comes from this namespace, you can also pass " +
        `{ name: ${JSON.stringify(this.#text + name)}, term }.`,
    );
  }
}

/**
 * Returns a copy of `value` with `map` applied to the fields listed in `names`. The copy keeps the prototype of
 * `value`, because the store also reads inherited fields.
 */
function mapFields<T>(value: T, names: readonly string[], map: (field: never) => unknown): T {
  if (typeof value !== "object" || value === null) return value;
  const present = names.filter((name) => name in value);
  const mapped = present.map((name) => [name, map(Reflect.get(value, name) as never)]);
  return Object.setPrototypeOf({ ...value, ...Object.fromEntries(mapped) }, Object.getPrototypeOf(value));
}

export function prefixedStore(ports: NamespacePorts, root: KeyValueStore, prefix: KeyPrefix): KeyValueStore {
  const pageOf = <T>(page: Page<T>): Page<T> => removeFromResult(prefix, page);
  const fenced = <Options>(options: Options): Options => {
    prefix.requireFull(propertiesOf(options).fence);
    return options;
  };
  const kv: KeyValueStore = {
    get: async (key, options) => refusingConversion(prefix.remove(await root.get(prefix.add(key), options))),
    remainingMs: (key, options) => root.remainingMs(prefix.add(key), options),
    put: async (key, value, options) => root.put(prefix.add(key), value, fenced(options)),
    putSequential: async (start, value, options) =>
      removeFromResult(prefix, await root.putSequential(prefix.addToBound(start), value, fenced(options))),
    increment: async (key, options) => root.increment(prefix.add(key), fenced(options)),
    delete: async (key, options) => root.delete(prefix.add(key), fenced(options)),
    list: async (keys, options) => pageOf(await root.list(prefix.addToSet(keys), options)),
    pages: (keys, options) => mapAsync(root.pages<never>(prefix.addToSet(keys), options), pageOf),
    count: (keys, options) => root.count(prefix.addToSet(keys), options),
    deleteRange: async (keys, options) => root.deleteRange(prefix.addToSet(keys), fenced(options)),
    txn: refusingChains(async (transaction, options) =>
      removeFromResult(prefix, await root.txn(addToPart(prefix, transaction), fenced(options))),
    ),
    watch: ((keys: KeySet, options?: WatchOptions) =>
      prefixedWatch(root.watch(prefix.addToSet(keys), options), prefix)) as KeyValueStore["watch"],
    update: (async (key: Key, updater: Updater<Value>, options?: UnconditionalPutOptions) =>
      root.update<Value>(
        prefix.add(key),
        typeof updater === "function" ? (value, entry) => updater(value, prefix.remove(entry)) : updater,
        fenced(options),
      )) as KeyValueStore["update"],
    cache: (start, options) => openCache(ports, kv, start, options),
  };
  return kv;
}

const keyFields = ["key", "put", "increment", "get", "delete", "list"];

/** Prefixes the keys of a transaction, a compare or an operation. */
function addToPart<Part>(prefix: KeyPrefix, part: Part, size = { parts: 0 }, depth = 0): Part {
  if (Array.isArray(part)) size.parts += part.length;
  // Stop early, because the transaction may be circular or huge. The store rejects it for the same limits.
  if (depth > maxTransactionDepth || size.parts > maxTransactionParts) return part;
  if (Array.isArray(part)) return part.map((each) => addToPart(prefix, each, size, depth)) as Part;
  prefix.requireFull(propertiesOf(part).holds);
  const withKeys = mapFields(part, keyFields, (keys: KeySet) => prefix.addToSet(keys));
  const withPrefixes = mapFields(withKeys, ["putSequential"], (key: Key) => prefix.addToBound(key));
  return mapFields(withPrefixes, ["if", "then", "else"], (nested) =>
    addToPart(prefix, nested, size, depth + 1),
  );
}

function removeFromResult<Result>(prefix: KeyPrefix, result: Result): Result {
  const remove = (entry: KeyValue): KeyValue => prefix.remove(entry);
  const named = mapFields(result, ["key"], (key: string) => prefix.removeFromName(key));
  const withEntries = mapFields(named, ["entry", "entries", "previous"], (found: KeyValue | KeyValue[]) =>
    Array.isArray(found) ? refusingPairs(found.map(remove)) : remove(found),
  );
  return mapFields(withEntries, ["results"], (results: object[]) =>
    results.map((each) => removeFromResult(prefix, each)),
  );
}

function prefixedWatch(root: Watch<WatchEvent>, prefix: KeyPrefix): Watch<WatchEvent> {
  const events = mapAsync(root, (event) =>
    event.kind === "progress"
      ? event
      : refusingEventNames(
          mapFields(prefix.remove(event), ["entry", "previous"], (entry: KeyValue) => prefix.remove(entry)),
        ),
  );
  const watch: Watch<WatchEvent> = {
    next: () => events.next(),
    started: (options) => root.started(options),
    return: () => root.return(),
    [Symbol.asyncIterator]: () => watch,
    [Symbol.asyncDispose]: () => root[Symbol.asyncDispose](),
  };
  exposeStall(watch, () => stallOf(root));
  return watch;
}
