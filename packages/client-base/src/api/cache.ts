import type { Key, KeyValue, RequestOptions } from "./types.ts";

/**
 * `signal` cancels only the wait for the first load. To end the cache, call `close()`. `timeoutMs` applies to each page
 * that the cache loads.
 */
export interface CacheOptions extends RequestOptions {
  /** The cache fails with `TOO_LARGE` if its keys and values exceed this total size. Default: 64 MiB. */
  readonly maxBytes?: number;
  /**
   * Called if the cache cannot follow the store for more than a few seconds, if it fails, or if a listener fails.
   * `cluster.health()` reports the same errors. Default: emit a rate-limited process warning.
   */
  readonly onError?: (error: unknown) => unknown;
}

export interface CacheChange<T> {
  readonly key: string;
  /** The new entry, or undefined if the key was deleted. */
  readonly entry: KeyValue<T> | undefined;
  readonly previous: KeyValue<T> | undefined;
}

/**
 * A local copy of the keys below a prefix. The copy always matches the store as of `revision`. While the cluster is
 * unreachable, `revision` falls behind the store's current revision. After a compaction or a restore, the cache reloads
 * and reports the differences to its `onChange` listeners.
 *
 * The copy can lag behind even this client's own writes. To read those, first await `waitFor()`.
 *
 * All readers share the cached values, so objects and arrays are deeply frozen. Bytes cannot be frozen, so each reader
 * gets a copy. Once the cache has failed or is closed, reads throw instead of returning outdated data.
 */
export interface KeyValueCache<T = unknown> extends Iterable<[string, T]>, AsyncDisposable {
  readonly revision: number;
  /** The number of keys. */
  readonly size: number;
  /** How many times the cache has reloaded because it could not resume its watch. */
  readonly reloads: number;
  /** Returns the value, or undefined for a missing key. Throws `INVALID_ARGUMENT` if the key lacks the prefix. */
  getValue(key: Key): T | undefined;
  /** Like `getValue`, but returns the entry with its revisions, as `kv.get` does. */
  getEntry(key: Key): KeyValue<T> | undefined;
  /** Returns all entries, sorted by key. */
  list(): KeyValue<T>[];
  /** Yields the `[key, value]` pairs of one revision, sorted by key. `new Map(cache)` makes a `Map` of them. */
  [Symbol.iterator](): IterableIterator<[string, T]>;
  /** Returns `Object.fromEntries(cache)`, so that `JSON.stringify(cache)` gives the keys and values. */
  toJSON(): Record<string, T>;
  /**
   * Calls `listener` after each revision or reload that changed the cache. If the listener throws or rejects,
   * the error goes to `onError`. Returns a function that removes the listener.
   *
   * If the listener returns a promise, its next call waits for that promise, and has one change for each key that has
   * changed meanwhile. The cache itself does not wait. A listener that keeps changes waiting for 10 s is reported.
   */
  onChange(listener: (changes: readonly CacheChange<T>[]) => unknown): () => void;
  /**
   * Resolves when the cache has every write that was acknowledged before the call, to any client. This takes up to two
   * small reads. Rejects with `TIMED_OUT` if the timeout elapses first.
   */
  waitFor(options?: RequestOptions): Promise<void>;
  /** Resolves when the cache has reached a revision, such as that of a `put` below its prefix. Sends no request. */
  waitFor(revision: number, options?: RequestOptions): Promise<void>;
  /** Resolves when the cache or its client is closed. Rejects if the cache fails. The rejection need not be handled. */
  readonly closed: Promise<void>;
  /** Stops updating the cache. Idempotent; never rejects. */
  close(): Promise<void>;
}
