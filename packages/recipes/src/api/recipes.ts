import type {
  HealthCheck,
  Json,
  Lease,
  LeaseCandidate,
  LeaseOptions,
  RequestOptions,
  Value,
} from "@quorate/client-base";

export type Work<Result> = (lease: Lease) => Result | Promise<Result>;

export interface WorkOptions {
  /**
   * Exits the process with code 1 if the work is still running this long after the lease was lost. By then,
   * another holder may be doing the same work. Default: wait indefinitely.
   */
  readonly exitOnLossMs?: number | undefined;
}

/** The limits of a leader, a shard or a scheduled run. An attempt is one call of the work. */
export interface JobOptions {
  /** An attempt that runs this long fails with `TIMED_OUT`, and its signal aborts. Default: no limit. */
  readonly runTimeoutMs?: number;
  /**
   * How many attempts may throw or time out. Crashes do not count. For a leader or a shard, each process counts its own
   * failures in a row, and an attempt that works for a minute resets the count. Default: 1 for a run, else no limit.
   */
  readonly maxAttempts?: number;
  /** The delay before the first retry. It doubles with jitter, up to an hour for a run, else 30 s. Default: 1,000. */
  readonly retryDelayMs?: number;
  /** This process runs the work only while the check passes. */
  readonly healthCheck?: HealthCheck;
}

/**
 * Bounds the `close()` of a client, or of a recipe that runs work. Inside work that it stops, other than a queue's
 * handler, `close()` only starts the shutdown, and resolves at once.
 */
export interface StopOptions {
  /**
   * How long running work may continue before its signals abort. `close()` then waits at most 2 s more. Pass
   * `Infinity` to let it finish. Default: 5,000.
   */
  readonly timeoutMs?: number;
  /** Aborts the signals of running work before `timeoutMs` has passed. */
  readonly signal?: AbortSignal;
}

export interface Leader {
  /** Identifies this period of leadership within the election, also after a restore. */
  readonly term: number;
  /** A name for people. Several candidates can have the same one. */
  readonly holder: string;
  readonly data: unknown;
}

export interface ElectionOptions {
  /** The time from a leader's last renewal until another candidate may replace it. Default: `sessionTtlMs`. */
  readonly ttlMs?: number;
  /** How long a leader keeps leading without a confirmed renewal. Default: two thirds of `ttlMs`. */
  readonly renewDeadlineMs?: number;
  /** Time between renewals. Default: a fifth of `renewDeadlineMs`. */
  readonly renewIntervalMs?: number;
  /** The candidate can campaign and lead only while this check passes. */
  readonly healthCheck?: HealthCheck;
  /** A human-readable name for this candidate. Default: `HOST/PID`. */
  readonly holder?: string;
  /** Data that any client can read while this candidate is the leader. */
  readonly data?: Value;
  /**
   * An integer. The candidate with the highest priority leads next, and equal ones lead in order of arrival. If this
   * option is set, the candidate also asks a leader of lower priority to hand over. Default: 0, without that request.
   */
  readonly priority?: number;
  /** Forces a lower-ranked leader to step down within `ttlMs`, with reason `preempted`. Default: false. */
  readonly preempt?: boolean;
}

export interface LeadOptions extends JobOptions, WorkOptions {
  /**
   * Aborting this signal stops the campaign. If the candidate is waiting, `lead` rejects with `ABORTED`. If the work is
   * running, `lease.signal` aborts, and `lead` waits for the work and returns its result.
   */
  readonly signal?: AbortSignal;
  /**
   * Whether to campaign again after a failure, a loss, a handover or refused credentials. If this option
   * is false, `lead` rejects with the error instead, which is `ABORTED` after a handover. Default: true.
   */
  readonly rejoin?: boolean;
  /**
   * Called if an attempt fails, even after the loss of its lease, or if this candidate cannot campaign. Default: emit a
   * rate-limited process warning.
   */
  readonly onError?: (error: unknown) => unknown;
}

export interface Election {
  readonly name: string;
  /** True if this candidate is the leader, according to the same local deadline as `lease.check()`. */
  readonly isLeading: boolean;
  /**
   * Campaigns, and runs `work` as the leader. The work must run until `lease.signal` aborts, and then stop what it has
   * started. After a failure, a loss of the lease or a handover, `lead` campaigns again. It abandons work that is still
   * running 10 s after a loss or a timeout. The work should call `lease.check()` before each side effect.
   *
   * After `resign()` or an abort of `signal`, `lead` resolves with the work's result. After `cluster.close()`, it
   * resolves with undefined once the client has closed. It rejects with:
   * - `INVALID_STATE` if the work returns before `lease.signal` has aborted
   * - the work's error after `maxAttempts` failures
   * - `ABORTED` if the signal aborts while the candidate is waiting
   * - `CLOSED` if the embedded node has failed, if `close()` follows an uncaught exception, or if the client had
   *   closed before the call
   */
  lead<Result>(work: Work<Result>, options?: LeadOptions): Promise<Result | undefined>;
  /** Waits until this candidate is the leader. To resign, release the lease or use `await using`. */
  campaign(options?: RequestOptions): Promise<Lease>;
  /** Returns the leader, followed by the other candidates in order of succession. */
  candidates(options?: RequestOptions): Promise<readonly LeaseCandidate[]>;
  /**
   * Returns the current leader, or undefined if there is none. Rejects with `TIMED_OUT` if the cluster has no
   * quorum.
   */
  leader(options?: RequestOptions): Promise<Leader | undefined>;
  /** Yields the current leader, then each observed change until `signal` aborts. */
  watch(options?: { readonly signal?: AbortSignal }): AsyncIterable<Leader | undefined>;
  /** Replaces the leader's `data`. Rejects with `INVALID_STATE` if this candidate is not the leader. */
  proclaim(data: Value, options?: RequestOptions): Promise<void>;
  /** Gives up leadership. Does nothing if this candidate is not the leader. */
  resign(options?: RequestOptions): Promise<void>;
}

export interface Lock {
  readonly name: string;
  /**
   * Waits for the lock. If the call is aborted or times out, the request is removed from the queue. Use `await using`
   * to release the lock.
   */
  acquire(options?: LeaseOptions): Promise<Lease>;
  /** Acquires the lock without waiting. Returns undefined if it is unavailable. */
  tryAcquire(options?: LeaseOptions): Promise<Lease | undefined>;
  /**
   * Acquires the lock, runs `work`, releases the lock, and returns the result. If the lock was lost, rejects
   * with `LeaseLostError` even if the work succeeded. If the work also failed, the work's error is the
   * `cause`.
   *
   * Locks are not reentrant. If `work` calls `run` or `acquire` for the lock that it holds, directly or indirectly,
   * that call rejects with `INVALID_STATE`.
   */
  run<Result>(work: Work<Result>, options?: LeaseOptions & WorkOptions): Promise<Result>;
}

/**
 * Readers and writers wait in one queue, so new readers cannot starve a writer that has the same priority as they do.
 */
export interface ReadWriteLock {
  readonly name: string;
  /**
   * Up to 1,024 readers can hold the lock together. The options `lockDelayMs`, `preempt` and `requestHandover` are not
   * allowed.
   */
  readonly read: Lock;
  /** Excludes readers and other writers. `lease.downgrade()` turns a write lock into a read lock. */
  readonly write: Lock;
}

export interface SemaphoreOptions {
  /**
   * The number of permits, from 1 to 1,024. Callers may differ, as during a rolling deploy. A caller gets a permit only
   * if there are fewer holders than its own capacity.
   */
  readonly capacity: number;
}

/**
 * A lock with several holders. Each permit is a lease with its own term. The function passed to `run` may call
 * `acquire` to take another permit. The options `lockDelayMs`, `preempt` and `requestHandover` are not allowed.
 */
export interface Semaphore extends Lock {
  readonly capacity: number;
}

/**
 * `signal` and `timeoutMs` apply only until the work starts. After the work has finished, the client keeps trying to
 * store the result for as long as the lease is held.
 */
export interface OnceOptions extends RequestOptions {
  /**
   * How long the result is kept after the work has finished, up to ten years, or `Infinity`. Once the result has
   * expired, the next call runs the work again. Each result counts towards the quota, so use `Infinity` only for a
   * limited set of keys, such as migrations. A checkpoint of unfinished work is kept equally long, and at least a week.
   */
  readonly retentionMs: number;
}

/** The work of `once` returns JSON or nothing. */
export type OnceValue = Json | ReturnType<() => void>;

export interface OnceResult<Result> {
  /** A copy of the stored result, also for the call that ran the work. */
  readonly result: Result;
  /** False if the result came from an earlier run. */
  readonly ran: boolean;
}
