import type { Format } from "@quorate/protocol";

/** UTF-8 text or raw bytes, 1 to 4,096 bytes long. Text with a lone surrogate is rejected. */
export type Key = string | Uint8Array;

/**
 * A single key, a prefix, or a range. `to` is exclusive. If `from` or `to` is omitted, the range is open at that end.
 *
 * A bare string is rejected with `INVALID_ARGUMENT`, because it could mean either a key or a prefix. So is a string
 * prefix that ends in `*`, because it is not a pattern. To match the asterisk itself, pass bytes.
 */
export type KeySet =
  | { readonly key: Key }
  | { readonly prefix: Key }
  | { readonly from: Key; readonly to?: Key }
  | { readonly to: Key };

export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [key: string]: Json | undefined }
  | DataObject;

/**
 * Lets `Json` accept interface types, which have no index signature. Excludes functions, promises, maps, sets and
 * dates. The properties are checked at run time.
 */
type DataObject = object & {
  readonly [Symbol.toStringTag]?: never;
  readonly [Symbol.hasInstance]?: never;
  readonly toJSON?: never;
};

/**
 * A `Uint8Array` is stored as bytes and read as a `Buffer`. A string is stored as text, and everything else as JSON.
 * The limit is 1.5 MiB. The value is copied when the call is made.
 *
 * Properties that are `undefined` are omitted. Anything else that would not read back unchanged, such as `NaN`, a
 * `Date`, a `Map` or a class instance, is rejected with `INVALID_ARGUMENT`. The error names the field.
 */
export type Value = Uint8Array | Json;

export interface RequestOptions {
  /** Cancels the call with `ABORTED`. If a write was already sent, its outcome is unknown. */
  readonly signal?: AbortSignal | undefined;
  /**
   * Timeout for the call, including retries. Default: the client's `requestTimeoutMs`. The default is different if the
   * call is fenced by one of this client's leases. Such a call keeps trying while the lease is valid, and rejects with
   * `LeaseLostError` if the lease is lost.
   */
  readonly timeoutMs?: number | undefined;
}

/** A lease, or its name and term. A shard and a `Sequencer` have this shape too. */
export interface Fence {
  readonly name: string;
  readonly term: number;
  /** The cluster that granted the lease. Default: the cluster that the client uses. */
  readonly clusterId?: string;
}

export interface FencedOptions extends RequestOptions {
  /**
   * Writes only if this lease is still held with this term. Otherwise rejects with `StaleTermError`. An explicit
   * `undefined` is rejected with `INVALID_ARGUMENT`.
   *
   * Default: the lease of the `run()`, `lead()`, `once()`, shard or scheduled run that has started the write through
   * this client. Pass `false` for a write that must succeed after that lease is lost.
   */
  readonly fence?: Fence | false;
}

export interface LimitOptions extends RequestOptions {
  /** Maximum number of results. Default: all. */
  readonly limit?: number | undefined;
}

/** A stored entry. `T` is the type that the caller expects; it is not checked. */
export interface KeyValue<T = unknown> {
  /** The key as text. Invalid UTF-8 is replaced with U+FFFD; `keyBytes` has the exact bytes. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /** A `Buffer`, a string or parsed JSON, depending on `format`. Undefined with `keysOnly`. */
  readonly value: T;
  /** The stored form of the value, as a `Buffer`. */
  readonly bytes: Uint8Array;
  readonly format: Format;
  /** The revision that created the key. */
  readonly createRevision: number;
  /** The revision of the latest write to the key. */
  readonly modRevision: number;
  /** The number of writes to the key since it was created. */
  readonly version: number;
  /** The session that the key is attached to, or null. */
  readonly session: number | null;
}
