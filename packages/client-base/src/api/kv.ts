import type { CompareOperator } from "@quorate/protocol";
import type { CacheOptions, KeyValueCache } from "./cache.ts";
import type { FencedOptions, Key, KeySet, KeyValue, RequestOptions, Value } from "./types.ts";
import type { Watch, WatchEvent, WatchOptions } from "./watch.ts";

export interface ReadOptions extends RequestOptions {
  /**
   * A `linearizable` read (the default) sees every write that was acknowledged before the call. A `local`
   * read returns the state of one node, which may be stale.
   */
  readonly consistency?: "linearizable" | "local";
  /**
   * Reads the store as of this revision. Every node returns the same result. Rejects with `CompactedError`
   * (`COMPACTED`) if the revision is too old, or with `FUTURE_REVISION` if it does not exist yet.
   */
  readonly revision?: number;
}

/** A condition that is present but `undefined` is rejected with `INVALID_ARGUMENT`. */
export interface WriteOptions extends FencedOptions {
  /** Writes only if the key has this `modRevision`. Otherwise rejects with `ConflictError`. */
  readonly ifRevision?: number;
  /** Writes only if the key does not exist. Otherwise rejects with `ConflictError`. */
  readonly ifAbsent?: boolean;
}

export interface PutOptions extends WriteOptions {
  /** Deletes the key when this client's session ends (see `onSessionLost`). Default: false. */
  readonly attached?: boolean;
  /**
   * Deletes the key after this many milliseconds. The TTL must be an integer, from 1 ms to ten years. From cluster
   * version 2, it includes any time in which the cluster is down. Each put replaces the TTL, so a put without `ttlMs`
   * removes the TTL.
   */
  readonly ttlMs?: number | undefined;
}

export type UnconditionalPutOptions = Omit<PutOptions, "ifRevision" | "ifAbsent">;

export interface IncrementOptions extends FencedOptions {
  /** The amount to add: an integer from -10^15 to 10^15. Default: 1. An explicit `undefined` is rejected. */
  readonly by?: number;
  /** The TTL of the key if this call creates it. An existing key keeps its deadline. */
  readonly ttlMs?: number;
}

/**
 * Entries are first filtered, then sorted, and then cut off at the limit. A filter or `sortBy` may examine every key of
 * the range.
 */
export interface ListSelection {
  /**
   * The field to sort by. Default: `key`. Entries with equal values in that field are in ascending key order. Values
   * are sorted by their bytes, except that `kv.list` sorts numbers by size. Only a list that is sorted by key accepts a
   * `cursor`.
   */
  readonly sortBy?: "key" | "version" | "createRevision" | "modRevision" | "value";
  /** Returns only entries whose `modRevision` is at least this positive integer. */
  readonly minModRevision?: number;
  /** Returns only entries whose `modRevision` is at most this positive integer. */
  readonly maxModRevision?: number;
  /** Returns only entries whose `createRevision` is at least this positive integer. */
  readonly minCreateRevision?: number;
  /** Returns only entries whose `createRevision` is at most this positive integer. */
  readonly maxCreateRevision?: number;
}

export interface ListOptions extends ReadOptions, ListSelection {
  /**
   * `list` returns this many entries if they exist. Default: all. For `pages`, it is the maximum size of a page.
   * Default: 1,000.
   */
  readonly limit?: number | undefined;
  /** The `cursor` of the previous page. */
  readonly cursor?: string | undefined;
  readonly order?: "ascending" | "descending";
  readonly keysOnly?: boolean;
}

export type PagesOptions = Omit<ListOptions, "cursor" | "sortBy">;

/**
 * Returns the new value, or undefined to leave the key unchanged. The arguments are undefined for a missing key. An
 * updater that changes `value` in place must also return it, and one that gets bytes must return bytes. Otherwise the
 * call rejects with `INVALID_ARGUMENT`.
 */
export type Updater<T> = (
  value: T | undefined,
  entry: KeyValue<T> | undefined,
) => T | undefined | Promise<T | undefined>;

export interface Updated<T> {
  /** The value that was written. */
  readonly value: T;
  /** The key's new `modRevision`. */
  readonly revision: number;
}

export interface Page<T = unknown> {
  readonly entries: readonly KeyValue<T>[];
  /** Pass this as the `cursor` option to get the next page. Undefined on the last page. */
  readonly cursor: string | undefined;
  /** True if more entries match than this page contains. */
  readonly more: boolean;
  /** The revision at which this page was read. Pass it with `cursor` to read the next page at the same revision. */
  readonly revision: number;
}

export interface KeyValueStore {
  /** Returns the entry, or undefined if the key does not exist. */
  get<T = unknown>(key: Key, options?: ReadOptions): Promise<KeyValue<T> | undefined>;
  /**
   * Returns the milliseconds until the key's TTL ends, like `PTTL` in Redis. Returns undefined if the key does not
   * exist, `Infinity` if it has no TTL, and 0 if it is about to be deleted. A key that is only attached to a session
   * has no TTL. The leader answers. The time can increase after a leader change, because the expiry is then later.
   */
  remainingMs(key: Key, options?: RequestOptions): Promise<number | undefined>;
  /**
   * Creates or replaces a key, and returns the revision of the write.
   *
   * @example
   * ```js
   * import { join } from "quorate";
   *
   * const cluster = await join({ id: "demo" });
   * const { revision } = await cluster.kv.put("config/mail", { retries: 3 });
   * // This write rejects if another client has changed the key in the meantime.
   * await cluster.kv.put("config/mail", { retries: 5 }, { ifRevision: revision });
   *
   * const entry = await cluster.kv.get("config/mail");
   * console.log(entry?.value); // { retries: 5 }
   * await cluster.close();
   * ```
   */
  put(key: Key, value: Value, options?: PutOptions): Promise<{ readonly revision: number }>;
  /**
   * Creates a key that consists of `prefix` and a 20-character suffix, like a sequential node in ZooKeeper.
   * The keys sort in creation order and are never reused. The numbers in the suffixes are not consecutive.
   */
  putSequential(
    prefix: string,
    value: Value,
    options?: UnconditionalPutOptions,
  ): Promise<{ readonly key: string; readonly revision: number }>;
  /**
   * Atomically adds to an integer and returns the sum. A missing key counts as 0. Rejects with
   * `INVALID_ARGUMENT` if the stored value or the sum is not a safe integer.
   */
  increment(key: Key, options?: IncrementOptions): Promise<number>;
  /** Deletes one key, and returns false if it did not exist. To delete all keys with a prefix, use `deleteRange`. */
  delete(key: Key, options?: WriteOptions): Promise<boolean>;
  /**
   * Returns all matching entries, or the first `limit`, at one revision: `kv.list({ prefix: "jobs/" })`. By default,
   * they are sorted by key in byte order. Rejects with `TOO_LARGE` above 250,000 entries or 64 MiB. Use `pages` then.
   */
  list<T = unknown>(keys: KeySet, options?: ListOptions): Promise<Page<T>>;
  /**
   * Yields all pages of a list, read at one revision. An empty list has one empty page. `timeoutMs` applies to
   * each page. Rejects with `CompactedError` if the revision is compacted before the last page is read.
   */
  pages<T = unknown>(keys: KeySet, options?: PagesOptions): AsyncIterable<Page<T>>;
  /**
   * Replaces a value with the result of `updater`, using compare-and-set. After a conflict, `updater` is called again,
   * so it must have no side effects. Rejects with the error that `updater` throws, or with the same errors as `put`.
   * `timeoutMs` covers all attempts, including the time spent in the updater. The key keeps its deadline unless `ttlMs`
   * is set, and its session unless `attached` is set.
   */
  update<T extends Value>(
    key: Key,
    updater: (value: T | undefined, entry: KeyValue<T> | undefined) => T | Promise<T>,
    options?: UnconditionalPutOptions,
  ): Promise<Updated<T>>;
  /** If `updater` returns undefined, the key is unchanged, and the call returns undefined too. */
  update<T extends Value>(
    key: Key,
    updater: Updater<T>,
    options?: UnconditionalPutOptions,
  ): Promise<Updated<T> | undefined>;
  /** Loads the keys that start with `prefix` and keeps them current until the cache is closed. See `KeyValueCache`. */
  cache<T = unknown>(prefix: Key, options?: CacheOptions): Promise<KeyValueCache<T>>;
  /** Returns the number of matching keys. */
  count(keys: KeySet, options?: ReadOptions): Promise<number>;
  /**
   * Deletes the keys atomically, and returns their number. If the range has more than 131,072 keys, the call rejects
   * with `TOO_LARGE` and deletes nothing. Every 256 bytes of a key count as another key.
   *
   * Rejects with `INVALID_ARGUMENT` if the range spans `quorate/` from outside, as `{ prefix: "" }` does without a
   * namespace. The recipes of all namespaces keep their records there.
   */
  deleteRange(keys: KeySet, options?: FencedOptions): Promise<number>;
  /**
   * Runs a transaction. `succeeded` tells which branch ran, and `revision` is the store revision afterwards. If
   * `fence` is stale, neither branch runs.
   *
   * @example
   * ```js
   * import { join } from "quorate";
   *
   * const cluster = await join({ id: "demo" });
   * const { succeeded } = await cluster.kv.txn({
   *   if: [{ key: "users/ada", version: 0 }], // The key does not exist.
   *   then: [{ put: "users/ada", value: { name: "Ada" } }, { increment: "userCount" }],
   * });
   * console.log(succeeded ? "created" : "already exists"); // created
   * await cluster.close();
   * ```
   */
  txn<const Then extends readonly TxnOp[] = [], const Else extends readonly TxnOp[] = []>(
    transaction: Txn<Then, Else>,
    options?: FencedOptions,
  ): Promise<TxnResult<Then, Else>>;
  /**
   * Streams changes to the keys. See `Watch`.
   *
   * @example
   * ```js
   * import { join } from "quorate";
   *
   * const cluster = await join({ id: "demo" });
   * const changes = cluster.kv.watch({ prefix: "config/" });
   * await changes.started(); // The watch delivers every later change.
   * await cluster.kv.put("config/theme", "dark");
   *
   * for await (const event of changes) {
   *   if (event.kind === "put") console.log(event.key, event.entry.value); // config/theme dark
   *   break; // Leaving the loop closes the watch.
   * }
   * await cluster.close();
   * ```
   */
  watch(keys: KeySet, options: WatchOptions & { readonly progress: true }): Watch<WatchEvent>;
  watch(keys: KeySet, options?: WatchOptions): Watch;
}

/** Compares one property of a key. For a missing key, the numeric properties are 0. */
export type TxnKeyCompare = {
  /**
   * For a prefix or range, the comparison must be true for every matching key. If no key matches, the comparison is
   * evaluated as for a missing key.
   */
  readonly key: Key | KeySet;
  /** The comparison operator. Default: `=`. */
  readonly is?: CompareOperator;
} & (
  | { readonly version: number }
  | { readonly createRevision: number }
  | { readonly modRevision: number }
  /** The id of the session that the key is attached to, or 0 for none. */
  | { readonly session: number }
  /**
   * A number is compared with the stored number, and a missing key counts as 0, as in `kv.increment`. For any other
   * value, a missing key satisfies only `!=`. Only numbers, strings and bytes have an order. The transaction rejects
   * with `INVALID_ARGUMENT` if it compares a number with something else, if it orders a string that spells a number,
   * or if it orders a string and stored JSON. For an object or an array, compare `modRevision` instead.
   */
  | { readonly value: string | number | boolean | null | Uint8Array }
);

/** True only if the lease is still held with this term. To reject the transaction otherwise, use `fence` instead. */
export interface TxnHolds {
  readonly holds: { readonly name: Key; readonly term: number; readonly clusterId?: string };
}

export type TxnCompare = TxnKeyCompare | TxnHolds;

export interface TxnPut {
  readonly put: Key;
  readonly value: Value;
  /** Returns the replaced entry as `previous`. */
  readonly prevKv?: boolean;
  /**
   * If the key is attached to a session, it stays attached. If the key is missing, the transaction rejects with
   * `NOT_FOUND`.
   */
  readonly keepSession?: boolean;
  /** Deletes the key when this client's session ends. */
  readonly attached?: boolean;
  /** See `PutOptions.ttlMs`. */
  readonly ttlMs?: number;
}

/**
 * Writes a key again with its current value, for example with a new TTL. Rejects with `NOT_FOUND` if the key is
 * missing.
 */
export interface TxnTouch extends Omit<TxnPut, "value"> {
  readonly keepValue: true;
}

/** See `kv.putSequential`. */
export interface TxnSequentialPut extends Omit<TxnPut, "put" | "prevKv" | "keepSession"> {
  readonly putSequential: string;
}

/** See `kv.increment`. If the increment fails, the whole transaction is rejected. */
export interface TxnIncrement extends Pick<IncrementOptions, "by" | "ttlMs"> {
  readonly increment: Key;
}

/** Deletes a key, or a set of keys under the rules of `kv.deleteRange`. */
export interface TxnDelete {
  readonly delete: Key | KeySet;
  /** Returns the deleted entries as `previous`. The transaction rejects with `TOO_LARGE` above 10,000 keys or 4 MiB. */
  readonly prevKv?: boolean;
}

export interface TxnGet {
  readonly get: Key;
}

export interface TxnList extends ListSelection {
  readonly list: KeySet;
  /** Reads the store as of this revision, without the writes of this transaction. */
  readonly revision?: number;
  /**
   * Also returns the number of keys in the range, counted before any filter is applied. With this option, `limit` may
   * be 0.
   */
  readonly count?: boolean;
  /**
   * The number of entries to return, if they exist. Default: all. The transaction rejects with `TOO_LARGE` if they are
   * more than 10,000, or if it reads more than 1.5 MiB of values.
   */
  readonly limit?: number;
  readonly order?: "ascending" | "descending";
  readonly keysOnly?: boolean;
}

export interface TxnNestedResult {
  readonly succeeded: boolean;
  readonly results: readonly TxnOpResult<TxnOp>[];
}

export type TxnOp =
  | Txn<readonly TxnOp[], readonly TxnOp[]>
  | TxnTouch
  | TxnPut
  | TxnSequentialPut
  | TxnIncrement
  | TxnDelete
  | TxnGet
  | TxnList;

export type TxnOpResult<Op> = Op extends TxnPut | TxnTouch
  ? {
      /** Present if `prevKv` was set and the key existed. */
      readonly previous?: KeyValue;
    }
  : Op extends TxnSequentialPut
    ? { readonly key: string }
    : Op extends TxnIncrement
      ? { readonly value: number }
      : Op extends TxnDelete
        ? {
            /** The number of deleted keys. */
            readonly deleted: number;
            /** Present if `prevKv` was set. */
            readonly previous?: readonly KeyValue[];
          }
        : Op extends TxnGet
          ? { readonly entry: KeyValue | undefined }
          : Op extends TxnList
            ? {
                readonly entries: readonly KeyValue[];
                /** True if more entries match than `limit`. */
                readonly more: boolean;
                /** Present if `count` was set. */
                readonly count?: number;
              }
            : TxnNestedResult;

type TxnResults<Ops extends readonly TxnOp[]> = { readonly [At in keyof Ops]: TxnOpResult<Ops[At]> };

export type TxnResult<Then extends readonly TxnOp[], Else extends readonly TxnOp[]> =
  | { readonly succeeded: true; readonly revision: number; readonly results: TxnResults<Then> }
  | { readonly succeeded: false; readonly revision: number; readonly results: TxnResults<Else> };

/**
 * An atomic if/then/else transaction. All its writes share one revision. Reads see the earlier writes of
 * the transaction. If one operation puts a key, no other operation may put or delete that key. Several operations may
 * delete the same key.
 *
 * A transaction can be an operation of another. Its comparisons then see the store as it was before the outermost
 * transaction started.
 */
export interface Txn<
  Then extends readonly TxnOp[] = readonly TxnOp[],
  Else extends readonly TxnOp[] = readonly TxnOp[],
> {
  /** The comparisons. They are evaluated in order, until one is false. Default: none. */
  readonly if?: readonly TxnCompare[];
  /** The operations that run if all comparisons are true. A branch has at most 128 operations. */
  readonly then?: Then;
  /** The operations that run if a comparison is false. Requires `if`. */
  readonly else?: Else;
}
