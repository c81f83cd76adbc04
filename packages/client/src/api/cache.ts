import type { Key, KeyValue, RequestOptions } from "./types.ts";

/** If `signal` aborts, the cache fails with `ABORTED`. `timeoutMs` applies to each page that the cache loads. */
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
 * Once the cache has failed or is closed, `get` and `entries` throw instead of returning outdated data.
 */
export interface KeyValueCache<T = unknown> extends AsyncDisposable {
  readonly revision: number;
  /** The number of keys. */
  readonly size: number;
  /** How many times the cache has reloaded because it could not resume its watch. */
  readonly reloads: number;
  /**
   * Returns the entry for a key, whose value is in `entry.value`. Throws `INVALID_ARGUMENT` unless the key includes the
   * prefix. Do not modify the entry, because all callers receive the same object.
   */
  get(key: Key): KeyValue<T> | undefined;
  /** Returns all entries, sorted by key. */
  entries(): KeyValue<T>[];
  /**
   * Calls `listener` after each revision or reload that changed the cache. If the listener throws or rejects,
   * the error goes to `onError`. Returns a function that removes the listener.
   */
  onChange(listener: (changes: readonly CacheChange<T>[]) => unknown): () => void;
  /**
   * Resolves when the cache has reached a revision, such as that of your own write. Rejects with `TIMED_OUT` if the
   * timeout elapses first.
   */
  waitFor(revision: number, options?: RequestOptions): Promise<void>;
  /** Resolves when the cache or its client is closed. Rejects if the cache fails. The rejection need not be handled. */
  readonly closed: Promise<void>;
  /** Stops updating the cache. Idempotent; never rejects. */
  close(): Promise<void>;
}
