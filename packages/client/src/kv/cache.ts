/**
 * Implements `kv.cache`. The cache lists the keys at one revision, and then watches them from the next revision. If the
 * watch cannot resume, the cache lists the keys again.
 *
 * The cache has no `get`, because a user of `Map` would expect the value, and a user of `kv.get` the entry. One of them
 * would read a flag wrongly without an error.
 */

import {
  AbortScope,
  errorCode,
  invalidArgument,
  isRecord,
  onAbort,
  QuorateError,
  requireFunction,
  showValue,
  Wakeup,
} from "@quorate/base";
import type {
  CacheChange,
  CacheOptions,
  Key,
  KeyValue,
  KeyValueCache,
  KeyValueStore,
  RequestOptions,
} from "@quorate/client-base";
import {
  copyKey,
  deepFreeze,
  formatKey,
  keyBytes,
  prefixBytes,
  refusingConversion,
  refusingPairs,
} from "@quorate/client-base/internal";
import { type ByteString, byteStringOf, textOfByteString } from "@quorate/protocol";
import type { SupervisedTask, Supervisor, TaskOptions } from "@quorate/recipes/internal";
import { asPartOf, enclosingWorks } from "../enclosingWork.ts";
import { checkOptions } from "../options.ts";
import { type RequestPorts, runCall } from "../rpc/retry.ts";
import { CacheListener } from "./cacheListener.ts";

type CachePorts = RequestPorts & { readonly kv: KeyValueStore; readonly startTask: Supervisor["start"] };
/** Maps each changed key to its new entry, or to undefined if the key was deleted. */
type Updates<T> = Map<ByteString, KeyValue<T> | undefined>;

const defaultMaxBytes = 64 * 1024 * 1024;

export class Cache<T> implements KeyValueCache<T> {
  revision = 0;
  reloads = 0;
  readonly closed: Promise<void>;
  readonly #loaded: Promise<void>;
  readonly #ports: CachePorts;
  readonly #prefix: Key;
  readonly #prefixBytes: ByteString;
  readonly #maxBytes: number;
  readonly #request: RequestOptions;
  readonly #entries: Map<ByteString, KeyValue<T>> = new Map();
  readonly #listeners: Set<CacheListener<T>> = new Set();
  readonly #changed: Wakeup = new Wakeup();
  /** After the cache has ended, reads and `waitFor` throw the abort reason of this controller. */
  readonly #end: AbortController = new AbortController();
  #bytes = 0;
  #task: SupervisedTask | undefined;

  /** Resolves when the first load is complete. */
  static async open<T>(ports: CachePorts, prefix: Key, options: CacheOptions): Promise<KeyValueCache<T>> {
    const cache = new Cache<T>(ports, prefix, options);
    await cache.#loaded;
    return cache;
  }

  private constructor(ports: CachePorts, prefix: Key, options: CacheOptions) {
    const { maxBytes = defaultMaxBytes, signal, onError, ...request } = options;
    this.#ports = ports;
    this.#prefix = copyKey(prefix);
    this.#prefixBytes = prefixBytes(prefix);
    this.#maxBytes = maxBytes;
    this.#request = { ...request, signal: this.#end.signal };
    const abort = (): void =>
      this.#end.abort(new QuorateError("ABORTED", "The cache was aborted.", { cause: signal?.reason }));
    if (signal?.aborted) abort();
    const name = textOfByteString(this.#prefixBytes);
    const task = { recipe: "cache", name, onError, signal: this.#end.signal, isPassive: true };
    // The first load is a task too, because it can wait through an outage.
    this.#loaded = ports
      .startTask({ ...task, isAwaited: true }, () => this.#load())
      .done.finally(onAbort(signal, abort));
    this.closed = this.#loaded
      .then(() => this.#supervise(task))
      .catch((error: unknown) => this.#finish(error));
    // Prevent an unhandled rejection. An application need not await `closed`, because reads throw the same error.
    void Promise.allSettled([this.closed]);
  }

  get size(): number {
    this.#end.signal.throwIfAborted();
    return this.#entries.size;
  }

  getValue(key: Key): T | undefined {
    const entry = this.#find(key);
    return entry && valueFor(entry);
  }

  getEntry(key: Key): KeyValue<T> | undefined {
    const entry = this.#find(key);
    return entry && refusingConversion(copyOf(entry));
  }

  list(...given: readonly unknown[]): KeyValue<T>[] {
    // Ignoring a prefix, as `kv.list` takes one, could show one customer the keys of all others.
    if (given.length > 0) {
      throw invalidArgument(
        "cache.list() takes no arguments. Filter its result, or open a cache with a longer prefix.",
      );
    }
    return refusingPairs(this.#sorted().map(copyOf));
  }

  [Symbol.iterator](): IterableIterator<[string, T]> {
    const pairs = this.#sorted().map((entry): [string, T] => [entry.key, valueFor(entry)]);
    return pairs.values();
  }

  toJSON(): Record<string, T> {
    return Object.fromEntries(this);
  }

  onChange(listener: (changes: readonly CacheChange<T>[]) => unknown): () => void {
    requireFunction(listener, "The listener");
    const works = enclosingWorks();
    const added = new CacheListener<T>((changes) =>
      asPartOf(works, () => listener(changes.map(copyOfChange))),
    );
    this.#listeners.add(added);
    return () => {
      this.#listeners.delete(added);
      added.remove();
    };
  }

  async waitFor(first?: number | RequestOptions, second: RequestOptions = {}): Promise<void> {
    const revision = isRecord(first) ? undefined : (first as number | undefined);
    const options = isRecord(first) ? (first as RequestOptions) : second;
    if (revision !== undefined && !Number.isSafeInteger(revision)) {
      throw invalidArgument(`revision is ${showValue(revision)}; it must be an integer.`);
    }
    const { signal } = this.#end;
    await runCall(this.#ports, checkOptions("cache.waitFor", options), async (call) => {
      signal.throwIfAborted();
      const isReached =
        revision === undefined
          ? await this.#currentTest(() => ({ signal: options.signal, timeoutMs: call.remainingMs }))
          : () => this.revision >= revision;
      while (!isReached() && !signal.aborted && call.ended === undefined) await this.#changed.wait(call);
      signal.throwIfAborted();
      if (!isReached()) throw this.#ports.retrier.ended(call, false);
    });
  }

  /**
   * Returns a test of whether the cache has all writes so far. The store's revision alone would be slow, because the
   * cache hears of writes to other keys only now and then. A cache that has the newest put can lack only deletes.
   */
  async #currentTest(request: () => RequestOptions): Promise<() => boolean> {
    const { kv } = this.#ports;
    const keys = { prefix: this.#prefix };
    const newest = { sortBy: "modRevision", order: "descending", limit: 1, keysOnly: true } as const;
    // The filter lets the node search its recent changes instead of the whole prefix.
    const known = this.revision;
    const { entries, revision } = await kv.list(keys, { ...newest, minModRevision: known + 1, ...request() });
    if (this.revision >= revision) return () => true;
    const count = await kv.count(keys, { revision, ...request() }).catch((error: unknown) => {
      // The revision alone is slower, but as correct.
      if (errorCode(error) !== "COMPACTED") throw error;
    });
    const putRevision = entries[0]?.modRevision ?? known;
    return () => this.revision >= revision || (this.revision >= putRevision && this.#entries.size === count);
  }

  async close(): Promise<void> {
    this.#end.abort(new QuorateError("CLOSED", "The cache was closed."));
    await Promise.allSettled([this.closed]);
    await this.#task?.close(0);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #find(key: Key): KeyValue<T> | undefined {
    this.#end.signal.throwIfAborted();
    const bytes = keyBytes(key, "key");
    if (bytes.startsWith(this.#prefixBytes)) return this.#entries.get(bytes);
    throw invalidArgument(
      `The key ${formatKey(bytes)} is outside the cache of ${formatKey(this.#prefixBytes)}. Include the prefix.`,
    );
  }

  #sorted(): KeyValue<T>[] {
    this.#end.signal.throwIfAborted();
    return [...this.#entries].sort(([a], [b]) => (a < b ? -1 : 1)).map(([, entry]) => entry);
  }

  #finish(error: unknown): void {
    this.#end.abort(error);
    this.#entries.clear();
    for (const listener of this.#listeners) listener.remove();
    this.#changed.wake();
    const reason: unknown = this.#end.signal.reason;
    if (!(reason instanceof QuorateError) || reason.code !== "CLOSED") throw reason;
  }

  /** A cache that has failed stays a problem of the client until it is closed. */
  #supervise(options: TaskOptions<never>): Promise<void> {
    const { task, done } = this.#ports.startTask<never>(options, (started) => this.#follow(started));
    this.#task = task;
    return done.then(() => this.#finish(new QuorateError("CLOSED", "The client was closed.")));
  }

  async #follow(task: SupervisedTask): Promise<void> {
    using scope = new AbortScope(task.stopping, this.#ports.calls.closing);
    let isCurrent = true;
    await task.repeat(async (recovered) => {
      if (!isCurrent) {
        await this.#load();
        this.reloads += 1;
      }
      isCurrent = false;
      await this.#watch(task, recovered);
    }, scope.signal);
  }

  async #load(): Promise<void> {
    const updates: Updates<T> = new Map([...this.#entries.keys()].map((key) => [key, undefined]));
    let revision = 0;
    let bytes = 0;
    for await (const page of this.#ports.kv.pages<T>({ prefix: this.#prefix }, this.#request)) {
      revision = page.revision;
      for (const entry of page.entries) {
        updates.set(byteStringOf(entry.keyBytes), entry);
        bytes += sizeOf(entry);
      }
      this.#requireSpace(bytes);
    }
    this.#apply(updates, revision);
  }

  async #watch(task: SupervisedTask, onStart: () => void): Promise<void> {
    const updates: Updates<T> = new Map();
    const options = { from: this.revision + 1, progress: true, signal: this.#end.signal } as const;
    await using watch = this.#ports.kv.watch({ prefix: this.#prefix }, options);
    task.follow(watch);
    // A watch that the nodes refuse keeps trying in silence, for example at a limit.
    await watch.started();
    onStart();
    for await (const event of watch) {
      if (event.kind !== "progress") {
        updates.set(
          byteStringOf(event.keyBytes),
          event.kind === "put" ? (event.entry as KeyValue<T>) : undefined,
        );
        // Wait for the last event of the revision, so that readers never see a partial transaction.
        if (!event.last) continue;
      }
      this.#apply(updates, event.revision);
      updates.clear();
    }
  }

  #apply(updates: Updates<T>, revision: number): void {
    this.#end.signal.throwIfAborted();
    const changes = new Map<ByteString, CacheChange<T>>();
    for (const [key, entry] of updates) {
      const previous = this.#entries.get(key);
      const either = entry ?? previous;
      if (either === undefined || isSame(entry, previous)) continue;
      if (entry?.format === "json") deepFreeze(entry.value);
      if (entry === undefined) this.#entries.delete(key);
      else this.#entries.set(key, entry);
      this.#bytes += sizeOf(entry) - sizeOf(previous);
      changes.set(key, { key: either.key, entry, previous });
    }
    this.revision = revision;
    this.#requireSpace(this.#bytes);
    this.#changed.wake();
    if (changes.size === 0 || this.#task === undefined) return;
    for (const listener of [...this.#listeners]) listener.notify(changes, this.#task);
  }

  #requireSpace(bytes: number): void {
    if (bytes <= this.#maxBytes) return;
    throw new QuorateError(
      "TOO_LARGE",
      `The cache of ${formatKey(this.#prefixBytes)} exceeds ${this.#maxBytes} bytes. Use a longer prefix or raise maxBytes.`,
    );
  }
}

/** Returns the value for one reader. Bytes are copied, because they cannot be frozen. */
function valueFor<T>({ format, value, bytes }: KeyValue<T>): T {
  return format === "bytes" ? (Buffer.from(bytes) as T) : value;
}

function copyOf<T>(entry: KeyValue<T>): KeyValue<T> {
  return {
    ...entry,
    keyBytes: new Uint8Array(entry.keyBytes),
    value: valueFor(entry),
    bytes: Buffer.from(entry.bytes),
  };
}

function copyOfChange<T>({ key, entry, previous }: CacheChange<T>): CacheChange<T> {
  return { key, entry: entry && copyOf(entry), previous: previous && copyOf(previous) };
}

function sizeOf(entry: KeyValue | undefined): number {
  return entry === undefined ? 0 : entry.keyBytes.length + entry.bytes.length;
}

/** Compares the values as well as the revisions, because a new cluster can reuse a revision for a different value. */
function isSame(a: KeyValue | undefined, b: KeyValue | undefined): boolean {
  if (a === undefined || b === undefined) return false;
  return a.modRevision === b.modRevision && a.format === b.format && Buffer.compare(a.bytes, b.bytes) === 0;
}
