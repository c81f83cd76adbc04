import type { HealthCheck, Json, Lease, LeaseCheck, RequestOptions } from "@quorate/client-base";

export interface GroupMember<Data = unknown> {
  /** Unique within the group. An id that was chosen at random is also unique among all groups. */
  readonly id: string;
  /** The fencing token of the registration. It increases each time a member registers with this id. */
  readonly term: number;
  /** Undefined if the member has no data. The type is not checked at run time. */
  readonly data: Data;
}

/**
 * `signal` and `timeoutMs` limit only the wait for the first registration. By default, there is no limit. To remove the
 * member afterwards, call `leave()`.
 */
export interface GroupJoinOptions<Data = Json> extends RequestOptions {
  /**
   * The member's id. It has at most 240 bytes and must not contain `#`. If the id is in use, `join` waits until it is
   * free. Default: a random id.
   */
  readonly id?: string;
  /** JSON of at most 64 KiB, such as the member's address. */
  readonly data?: Data;
  /** The member is registered only while this check passes. */
  readonly healthCheck?: HealthCheck;
  /** A human-readable name for this process, at most 256 bytes. Default: `HOST/PID`. */
  readonly holder?: string;
  /** Called if the member's lease expires or the member cannot register. Default: emit a process warning. */
  readonly onError?: (error: unknown) => unknown;
}

/**
 * A member's registration in a group. After a lost session or a failed health check, the member is registered again
 * as soon as possible. A healthy member stays listed while it waits for its lease again. The registration prevents the
 * Node.js process from exiting.
 */
export interface Registration<Data = Json> extends AsyncDisposable {
  /** Unique within the group. `lease.name` also includes the group and its namespace. */
  readonly id: string;
  /** The lease of the latest registration. */
  readonly lease: Lease;
  /** The fencing token of `lease`. */
  readonly term: number;
  /** The abort signal of `lease`. */
  readonly signal: AbortSignal;
  /** Throws `LeaseLostError` while the member does not hold its lease. */
  check(): LeaseCheck;
  /** Replaces the data. If the member is not registered, the next registration publishes the new value. */
  update(data: Data, options?: RequestOptions): Promise<void>;
  /**
   * Leaves the group and waits for the cluster to confirm. If the call fails, the removal continues in the background.
   * Idempotent.
   */
  leave(options?: RequestOptions): Promise<void>;
  /** Resolves when the member has left. Errors are retried, and are reported to `onError` and in `cluster.health()`. */
  readonly closed: Promise<void>;
}

export interface GroupWatchOptions {
  readonly signal?: AbortSignal;
  /** Called if the list cannot be kept up to date. By default, this becomes a process warning. */
  readonly onError?: (error: unknown) => unknown;
}

/** The live instances of a service. A member that dies is removed within its client's `sessionTtlMs`. */
export interface Group<Data = Json> {
  readonly name: string;
  /** Resolves when the member is registered for the first time. */
  join(options?: GroupJoinOptions<Data>): Promise<Registration<Data>>;
  /** Returns the members, sorted by id. The read is linearizable. */
  members(options?: RequestOptions): Promise<readonly GroupMember<Data>[]>;
  /**
   * Yields the members now and after each change, until `signal` aborts. Rapid changes may be coalesced. The lists
   * share each member's `data`, so it is deeply frozen.
   */
  watch(options?: GroupWatchOptions): AsyncIterable<readonly GroupMember<Data>[]>;
}
