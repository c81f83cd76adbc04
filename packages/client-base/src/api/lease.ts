/**
 * The lease API.
 *
 * A lease lives as long as its session, which the client renews. The holder measures its deadline from when it sent the
 * last confirmed renewal. The cluster starts counting the TTL later, after it has received that renewal. The holder's
 * deadline therefore passes before the cluster can grant the lease again. To prevent side effects after the deadline,
 * call `check()` before each side effect and have the resource verify the lease term.
 */

import type { GrantEnd } from "@quorate/protocol";
import type { Key, LimitOptions, RequestOptions, Value } from "./types.ts";

/** `jeopardy` means that renewals are failing or the lease is being revoked. `lost` and `released` are final. */
export type LeaseStatus = "held" | "jeopardy" | "lost" | "released";

export interface LeaseCheck {
  /** The time of the check, on a monotonic clock with an arbitrary origin. */
  readonly nowMs: number;
  /** Time from `nowMs` until the deadline. */
  readonly remainingMs: number;
}

/** A periodic check that runs in the application's process, with thresholds as in Consul. */
export interface HealthCheck {
  /** The check fails if it returns false, throws or exceeds `timeoutMs`. On a timeout, `signal` aborts. */
  readonly check: (signal: AbortSignal) => unknown;
  /** Time between checks. Default: 5,000. */
  readonly intervalMs?: number;
  /** Default: `intervalMs`. */
  readonly timeoutMs?: number;
  /** The number of consecutive failures that end the lease or registration. Default: 3. */
  readonly failures?: number;
  /** How many consecutive checks must pass before the lease is acquired or the member is registered. Default: 1. */
  readonly successes?: number;
}

export interface LeaseOptions extends RequestOptions {
  /**
   * How long the lease survives without a renewal. Default: the client's `sessionTtlMs`. If the TTL differs from
   * `sessionTtlMs`, the client opens a dedicated session, which is a separate session for this lease alone.
   *
   * The TTL does not limit how long the lease is held, because the client renews it until it is released. To hold it
   * for at most `ttlMs`, also set `renewIntervalMs: Infinity`. Closing the client still releases it.
   *
   * With `Infinity`, the lease never expires, even if the process dies. Only the holder or a forced break can end such
   * a lease.
   */
  readonly ttlMs?: number | undefined;
  /** A human-readable name for the holder, at most 256 bytes. Default: the host name and process id, as `HOST/PID`. */
  readonly holder?: string | undefined;
  /** Data that any client can read while the lease is held. At most 64 KiB. */
  readonly data?: Value | undefined;
  /**
   * An integer. Waiters with higher priority are served first. Waiters with equal priority are served in arrival order.
   * Default: 0.
   */
  readonly priority?: number;
  /**
   * While the call waits, aborts the `handoverSignal` of each holder whose priority is not higher. `tryAcquire` rejects
   * this option, because it does not wait. Default: false.
   */
  readonly requestHandover?: boolean;
  /**
   * Takes the lease from a holder with a lower priority. That holder has up to one TTL to finish, and then loses the
   * lease with reason `preempted`. Requires `priority`, and `tryAcquire` rejects it. Default: false.
   */
  readonly preempt?: boolean;
  /** How long the lease stays unavailable after it is lost without a release. Default: 0. */
  readonly lockDelayMs?: number;
  /**
   * `acquire` waits until this check passes, and `tryAcquire` returns undefined if the check fails. If the check keeps
   * failing after the grant, the holder loses the lease with reason `unhealthy`. The next waiter gets the lease only
   * after the TTL has passed. This option opens a dedicated session.
   */
  readonly healthCheck?: HealthCheck | undefined;
  /** Renewals stop if this much time passes without a call to `progress()`. This option opens a dedicated session. */
  readonly progressMs?: number;
  /**
   * Time between renewals. Default: a quarter of the TTL. If this option is `Infinity`, only `renew()` and `ensure()`
   * renew the held lease. A lease with an infinite TTL is renewed at least every 15 s.
   */
  readonly renewIntervalMs?: number;
  /**
   * The maximum time for which the lease stays valid, measured from when the last confirmed renewal was sent. By
   * default, only the TTL limits this time.
   */
  readonly renewDeadlineMs?: number;
}

export interface AcquireOptions extends LeaseOptions {
  /**
   * Requests a shared lease with at most this many holders, from 1 to 1,024. Each holder has its own term. Shared
   * and exclusive requests wait in one queue and never hold the lease together. By default, a lease is exclusive.
   *
   * Callers may use different capacities. A request is granted only if there are fewer holders than its own capacity.
   * Rejects with `INVALID_ARGUMENT` if combined with several names, `lockDelayMs`, `preempt` or `requestHandover`.
   */
  readonly capacity?: number;
}

export type LeaseMode = "exclusive" | "shared";

/**
 * A lease that this client holds and renews. If it is garbage-collected while it is held, and its `signal` was never
 * read, the client emits the process warning `QUORATE_LEASE_FORGOTTEN`. The lease stays held.
 */
export interface Lease extends AsyncDisposable {
  /**
   * The first of `names`. It includes the namespace, so it identifies the lease in its cluster, also after a restore.
   * A lock, an election and a semaphore with the same name use the same lease.
   */
  readonly name: string;
  readonly names: readonly string[];
  /**
   * The fencing token: an integer below 2^53 that increases with every grant of the name, also after a restore. Compare
   * it only with terms of the same name. Not the Raft term.
   */
  readonly term: number;
  /** The cluster that granted the lease. A write with this lease as its fence is never sent to another cluster. */
  readonly clusterId: string;
  readonly status: LeaseStatus;
  readonly mode: LeaseMode;
  /**
   * Aborts with a `LeaseLostError` when the lease is lost or released. If the lease is not renewed, the signal aborts
   * just before the deadline. A blocked event loop delays the signal, so also call `check()`.
   */
  readonly signal: AbortSignal;
  /** Aborts when a handover is requested or the lease is being revoked. Finish the work and release the lease. */
  readonly handoverSignal: AbortSignal;
  /** Throws `LeaseLostError` if the lease is no longer held. Call it before each side effect. */
  check(): LeaseCheck;
  /** Returns the time until the deadline, or 0 if the lease is no longer held. */
  remainingMs(): number;
  /** Reports that the work is making progress. See `progressMs`. To publish a percentage, use `proclaim()`. */
  progress(): void;
  /**
   * Calls `fn` each time the lease enters jeopardy, and returns a function that removes the listener. If `fn`
   * throws or rejects, the error becomes a process warning (`QUORATE_CALLBACK_FAILED`) and the lease is not
   * affected.
   */
  onJeopardy(fn: () => unknown): () => void;
  /** Like `onJeopardy`, but calls `fn` each time a renewal ends the jeopardy. A lost lease is never safe again. */
  onSafe(fn: () => unknown): () => void;
  /** Replaces the lease's `data`. */
  proclaim(data: Value, options?: RequestOptions): Promise<void>;
  /**
   * Saves state for the next holder. The write is fenced, so it fails if the lease is lost. The checkpoint outlasts the
   * lease, and counts towards the quota until `deleteCheckpoint()`.
   */
  checkpoint(data: Value, options?: RequestOptions): Promise<void>;
  /** Returns the last checkpoint saved by any holder, or undefined if there is none. */
  lastCheckpoint(options?: RequestOptions): Promise<unknown>;
  /** Deletes the checkpoint, if there is one. Call it when the work is complete. The write is fenced. */
  deleteCheckpoint(options?: RequestOptions): Promise<void>;
  /**
   * Renews the lease now, which also counts as progress. Rejects with `LeaseLostError` if the lease is lost.
   * After any other error, the lease may still be held.
   */
  renew(options?: RequestOptions): Promise<LeaseCheck>;
  /**
   * Ensures that at least `ms` milliseconds remain until the deadline, renewing the lease if necessary. Rejects with
   * the errors of `renew()`, or with `LEASE_EXPIRING` if too little time remains. Too little time can remain if the
   * lease is being revoked or the renewal was slow.
   */
  ensure(ms: number, options?: RequestOptions): Promise<LeaseCheck>;
  /** Returns the token `name:mode:term`, which another service can check with `cluster.lease.verify()`. */
  sequencer(): string;
  /**
   * Atomically replaces this exclusive lease with a read lock: a shared lease of capacity 1,024 with a new term.
   * No other client gets the lease exclusively in between. This lease is released from the moment of the call,
   * even if the downgrade fails. Rejects with `LeaseLostError` if the lease was lost or is being revoked.
   *
   * If this lease is shared or has several names, it stays held and the call rejects with `INVALID_ARGUMENT`.
   */
  downgrade(options?: RequestOptions): Promise<Lease>;
  /**
   * Releases the lease and waits for the cluster to confirm. `check()` throws from the moment of the call. If the lease
   * is already lost, frees it in the background, so that the next holder need not wait for its expiry. Idempotent.
   */
  release(options?: RequestOptions): Promise<void>;
}

/** The state of a lease. If it has several holders, `term`, `holder` and similar fields describe the oldest grant. */
export interface LeaseInfo {
  readonly name: string;
  /**
   * `granted`: the new holder has not claimed the lease yet. `delayed`: a lock delay or grace period is running.
   * `get` and `list` show `free` only if a waiter, which also needs another lease, keeps the lease from others.
   */
  readonly state: "free" | "granted" | "held" | "ending" | "delayed";
  /**
   * The term of the current grant. If there is no current grant, this is the term of the latest grant, or null if no
   * grant is recorded.
   */
  readonly term: number | null;
  /**
   * How many times the lease has been granted. The store may discard its record of a lease that is not in use, which
   * resets the count.
   */
  readonly transitions: number;
  readonly holder: string | null;
  /** The holder's session. A restored cluster can reuse session ids, so store `name` and `term` instead. */
  readonly session: number | null;
  /** The data published by the holder. */
  readonly data: unknown;
  readonly handoverRequested: boolean;
  readonly waiting: number;
  /** The number of holders. `candidates()` lists them. */
  readonly holders: number;
  /** The capacity of the newest holder, or null if the lease is not currently shared. */
  readonly capacity: number | null;
}

/** One grant of a lease. */
export interface LeaseGrant {
  /** The fencing token, which is also the store revision of the grant. */
  readonly term: number;
  readonly holder: string;
  readonly session: number;
  readonly mode: LeaseMode;
  /** When the lease was granted, in Unix milliseconds on the Raft leader's wall clock. */
  readonly fromMs: number;
  /**
   * When the cluster ended the grant, or null if the grant is current. If the holder failed, it may have stopped
   * working up to one TTL before this time.
   */
  readonly toMs: number | null;
  /** The store revision at which the grant ended, or null if the grant is current. */
  readonly toRevision: number | null;
  /**
   * How the grant ended, or null if it is current.
   *
   * - `released`, `closed`, `cancelled`: the holder ended it.
   * - `lost`: the holder's local deadline passed while its session was still alive.
   * - `expired`: the session was not renewed within its TTL.
   * - `crashed`: a node on the holder's host saw that the holder's process had ended.
   * - `disconnected`: the holder uses `failureDetector: "connection"`, and its connection broke.
   * - `revoked`: it was broken without `force`, and ended once the holder's deadline had passed.
   * - `preempted`: a higher-ranked waiter preempted it, and it ended once the holder's deadline had passed.
   * - `forced`: a forced break ended it immediately.
   * - `unclaimed`: the waiter never claimed it.
   */
  readonly end: GrantEnd | null;
}

/** A client that holds or waits for a lease. */
export interface LeaseCandidate {
  /** `granted` means that the candidate has not claimed its grant yet. */
  readonly state: "waiting" | "granted" | "held" | "ending";
  /** The term of the grant, or null for a waiter. */
  readonly term: number | null;
  /** When the lease was granted, as in `LeaseGrant`, or null for a waiter. */
  readonly fromMs: number | null;
  readonly holder: string;
  readonly session: number;
  readonly priority: number;
}

export interface BreakOptions extends RequestOptions {
  /**
   * How long the holder may keep renewing after the break. If there are several breaks, the earliest deadline
   * applies. Excludes `force`. Default: 0, which means that no further renewal extends the lease.
   */
  readonly delayMs?: number | undefined;
  /**
   * Ends only the grant with this term, so that a later holder is not affected. The call returns false if that grant
   * has ended. An explicit `undefined` is rejected. Default: all current grants.
   */
  readonly ifTerm?: number;
  /**
   * Grants the lease to the next waiter immediately. The old holder may keep working for up to one TTL, so only fencing
   * protects the resource. Without `force`, a lease with an infinite TTL ends only when its holder releases it. Without
   * `force`, a break notifies the holder but does not end such a lease.
   */
  readonly force?: boolean;
}

export interface LeaseListOptions extends LimitOptions {
  /** Lists only leases whose name has this prefix. Default: all leases. */
  readonly prefix?: Key;
}

export interface LeaseHistoryOptions extends RequestOptions {
  /**
   * Returns only the grants that were held at this time, in Unix milliseconds. The call rejects with `COMPACTED` if the
   * grants of that time have been dropped from the history.
   */
  readonly atMs?: number;
}

export interface LeaseStore {
  /**
   * Waits until the lease is granted. If several names are given, they are granted atomically. If `signal` aborts, the
   * request is removed from the queue.
   */
  acquire(names: string | readonly string[], options?: AcquireOptions): Promise<Lease>;
  /**
   * Acquires the lease without waiting. Returns undefined if another client holds it or is ahead in the
   * queue. During the grace period after a restore, rejects with the retryable error `GRACE_PERIOD`. The error message
   * states the maximum remaining duration of the grace period.
   */
  tryAcquire(names: string | readonly string[], options?: AcquireOptions): Promise<Lease | undefined>;
  /**
   * Returns the state of a lease that is in use, or undefined if it has no holder, waiter or delay. All lease reads are
   * linearizable.
   */
  get(name: string, options?: RequestOptions): Promise<LeaseInfo | undefined>;
  /**
   * Lists the leases that are in use, sorted by name. Without `limit`, it lists all. A large result is read in pages,
   * which may have different revisions.
   */
  list(options?: LeaseListOptions): Promise<readonly LeaseInfo[]>;
  /** Returns the holders, then the waiters in the order in which they would get the lease. Rejects above 10,000. */
  candidates(name: string, options?: LimitOptions): Promise<readonly LeaseCandidate[]>;
  /**
   * Checks that a token from `lease.sequencer()` is current. Rejects with `StaleTermError` if it is stale, or
   * with `INVALID_ARGUMENT` if it is malformed.
   *
   * The lease can be lost right after the check. To be safe, use the result as the `fence` of a write. Alternatively,
   * store the highest term that you have seen and reject lower terms.
   */
  verify(sequencer: string, options?: RequestOptions): Promise<Sequencer>;
  /** Returns up to 16 past grants, in the order in which they ended, followed by the current grants. */
  history(name: string, options?: LeaseHistoryOptions): Promise<readonly LeaseGrant[]>;
  /**
   * Yields the current state, then each change until `signal` aborts. Rapid changes may be coalesced. With
   * `{ prefix }`, first yields every matching lease that is in use. After that, it yields any matching lease that
   * changes.
   */
  watch(
    name: string | { readonly prefix: Key },
    options?: { readonly signal?: AbortSignal },
  ): AsyncIterable<LeaseInfo>;
  /**
   * Revokes a lease from all of its holders. This is an administrative action. Returns false if the lease was not held.
   *
   * Without `force`, a holder is asked to stop, but keeps the lease for up to one TTL, and its fenced writes succeed.
   */
  break(name: string, options?: BreakOptions): Promise<boolean>;
  /** Asks the holder to finish and release the lease. Returns false if the lease was not held. */
  requestHandover(name: string, options?: RequestOptions): Promise<boolean>;
}

/** A lease name and term that a holder sends to another service for verification (Chubby §2.4). */
export interface Sequencer {
  readonly name: string;
  readonly mode: LeaseMode;
  readonly term: number;
}
