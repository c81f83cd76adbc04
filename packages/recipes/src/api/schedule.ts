import type {
  FencedOptions,
  Lease,
  LeaseOptions,
  LimitOptions,
  RequestOptions,
  Value,
} from "@quorate/client-base";
import type { RunRecord, ScheduleInfo } from "@quorate/protocol";
import type { JobOptions, StopOptions, WorkOptions } from "./recipes.ts";

export type { ActiveRun, RunProgress, RunRecord, RunStatus, ScheduleInfo } from "@quorate/protocol";

/** `ttlMs` and `holder` apply to the lease of the runner, which is the replica that runs the job. */
export interface ScheduleOptions extends JobOptions, WorkOptions, Pick<LeaseOptions, "ttlMs" | "holder"> {
  /** An IANA time zone, such as `Europe/Berlin`. An interval has none. Default: `UTC`. */
  readonly timeZone?: string;
  /**
   * Selects which overdue occurrences run. With `latest` (the default), only the most recent one runs. With `all`, they
   * all run in order. With `skip`, the most recent one runs, but only if it is at most 30 s late.
   */
  readonly missed?: "latest" | "all" | "skip";
  /**
   * An occurrence that is overdue by more than this is recorded as missed. The default is 30,000 if the `missed` option
   * is `skip`. Otherwise, there is no limit by default.
   */
  readonly maxDelayMs?: number;
  /**
   * Selects what happens if an occurrence becomes due during an earlier run. `wait` (the default) waits for the earlier
   * run to finish. `skip` skips the new occurrence. `cancel` aborts the signal of the earlier run. `allow` permits up
   * to 16 runs at a time.
   */
  readonly overlap?: "wait" | "skip" | "cancel" | "allow";
  /** The number of history records to keep, from 1 to 10,000. Up to ten failed runs stay longer. Default: 10. */
  readonly historyLimit?: number;
  /**
   * Receives the error of each failed attempt, and whatever keeps the schedule from working. `run` is undefined unless
   * the attempt ran on this replica. By default, the errors become a rate-limited process warning.
   */
  readonly onError?: (error: unknown, run: ScheduleRun | undefined) => unknown;
  /** Aborting this signal stops the replica, and aborts the signals of the replica's runs. */
  readonly signal?: AbortSignal;
}

/**
 * The run is recorded as completed if the job returns before `run.signal` aborts.
 * The history keeps the returned value if it is JSON of at most 1 KiB.
 */
export type ScheduleJob = (run: ScheduleRun) => unknown;

/** One attempt to run an occurrence. */
export interface ScheduleRun {
  /**
   * `NAME@TIME`, as in `billing@2027-01-04T03:00:00.000Z`, or `NAME@manual-N` for a run requested with `trigger()`.
   * The name includes the prefix of a namespace. The id is the same in every attempt and retry, and no other run of the
   * cluster has it, so it can serve as an idempotency key.
   */
  readonly id: string;
  /** The scheduled time in ms since 1970. */
  readonly scheduledMs: number;
  /**
   * The number of this attempt, from 1 to `maxAttempts`. It stays the same if the run is resumed after a crash or a
   * handover. Use `lastCheckpoint()` to learn what an earlier call of the job has done.
   */
  readonly attempt: number;
  /** The fencing token. It is higher after each change of runner. */
  readonly term: number;
  /** The runner's lease. Use it as the `fence` of a write. */
  readonly lease: Lease;
  /** Aborts if the lease is lost, if the run is cancelled or interrupted, or if the attempt has timed out or ended. */
  readonly signal: AbortSignal;
  /** Throws `LeaseLostError` or `ABORTED` if the job must stop. Call it before each side effect. */
  check(): void;
  /** Saves up to 64 KiB for later attempts and retries of this run. The write is fenced. */
  checkpoint(data: Value, options?: RequestOptions): Promise<void>;
  /** Returns the last checkpoint of this occurrence, or undefined if there is none. */
  lastCheckpoint(options?: RequestOptions): Promise<unknown>;
}

export interface ScheduleListOptions extends RequestOptions {
  /** Lists only schedules whose name has this prefix. Default: all schedules. */
  readonly prefix?: string;
  /** The maximum number of results. Default: no limit. */
  readonly limit?: number | undefined;
}

export interface RetryOptions extends FencedOptions {
  /** Waits for the run to end. `timeoutMs` then includes the wait, and has no default. Default: false. */
  readonly wait?: boolean;
  /** Runs the job even if it may repeat work, because the run has completed or has lost its data. Default: false. */
  readonly force?: boolean;
}

export interface TriggerOptions extends RetryOptions {
  /** The time of a past occurrence, in ms since 1970. That occurrence runs under its own id. Default: an extra run. */
  readonly scheduledMs?: number;
}

/** Inspects and controls a schedule from any client. */
export interface ScheduleControl {
  readonly name: string;
  /**
   * Returns undefined if the schedule does not exist. If this client has a replica, the call first stores that
   * replica's expression, so await it to know that a change has taken effect.
   */
  info(options?: RequestOptions): Promise<ScheduleInfo | undefined>;
  /** Returns the results that are kept, newest first. */
  history(options?: LimitOptions): Promise<readonly RunRecord[]>;
  /**
   * Requests an extra run and returns its id without waiting for the run. Further requests return the same id until the
   * run starts. Rejects with `NOT_FOUND` if the schedule does not exist. An extra run has a new id and no checkpoint,
   * so use `retry()` after a failure.
   *
   * With `scheduledMs`, the call is like `retry()` for that occurrence, which may also be older than the schedule. It
   * rejects with `INVALID_ARGUMENT` if the time is no occurrence, and with `INVALID_STATE` if the occurrence is still
   * to come or may have run.
   */
  trigger(options?: TriggerOptions & { readonly wait?: false }): Promise<string>;
  /** Requests an extra run and returns its record. Does not reject if the run fails, so check `status`. */
  trigger(options: TriggerOptions & { readonly wait: true }): Promise<RunRecord>;
  trigger(options: TriggerOptions): Promise<string | RunRecord>;
  /**
   * Continues a failed, cancelled, missed or skipped run with its id, its scheduled time and its checkpoint. The run
   * gets `maxAttempts` new attempts. Returns the id without waiting for the run. Rejects with:
   *
   * - `IN_USE` if the run is active or already requested
   * - `INVALID_STATE` if it has completed, or its checkpoint is gone
   * - `NOT_FOUND` if it is not in the history
   */
  retry(runId: string, options?: RetryOptions & { readonly wait?: false }): Promise<string>;
  /** Continues a run and returns its new record. Does not reject if the run fails again, so check `status`. */
  retry(runId: string, options: RetryOptions & { readonly wait: true }): Promise<RunRecord>;
  retry(runId: string, options: RetryOptions): Promise<string | RunRecord>;
  /**
   * Skips all occurrences until `resume()`. Active runs continue, and `trigger()` still works. Idempotent. Rejects with
   * `NOT_FOUND` if the schedule does not exist.
   */
  pause(options?: FencedOptions): Promise<void>;
  /** Ends a pause. Idempotent. Rejects with `NOT_FOUND` if the schedule does not exist. */
  resume(options?: FencedOptions): Promise<void>;
  /**
   * Repairs a schedule that has stopped because a runner's clock was ahead. Asks the runner to continue from the time
   * of this call, and keeps the history. An occurrence that has run early runs again when it is due, with the same
   * id. Has no effect unless the schedule is more than a minute ahead of both this clock and the runner's. Rejects with
   * `NOT_FOUND` if the schedule does not exist.
   */
  rewind(options?: FencedOptions): Promise<void>;
  /**
   * Asks the runner to cancel an active or requested run, and returns false if there is no such run. The run's signal
   * aborts, and the run gets no further attempt. It is recorded as cancelled, even if the job still returns.
   * `run.lease` stays valid, because it belongs to the runner.
   */
  cancel(runId: string, options?: FencedOptions): Promise<boolean>;
  /**
   * Deletes the schedule and its history, and stops its replicas in all processes. No run starts afterwards. As
   * soon as the runner learns of the removal, it aborts the signal of an active run and releases `run.lease`, so that
   * the run's fenced writes fail. The standbys of other clients then stop in turn. This client's replica stops at once,
   * even if the call fails, unless the call is fenced. Returns false if the schedule did not exist.
   */
  remove(options?: FencedOptions): Promise<boolean>;
}

/** One replica of a schedule. It keeps the process alive until it is closed. */
export interface Schedule extends ScheduleControl, AsyncDisposable {
  /**
   * Resolves when this replica has stopped, because it was closed or the schedule was removed. Errors do not stop a
   * replica. They are retried and passed to `onError`.
   */
  readonly closed: Promise<void>;
  /**
   * Waits a limited time for the current attempts, then lets another replica take over and resume them. To delete the
   * schedule, call `remove()` instead. Idempotent. Rejects only if an option is invalid.
   */
  close(options?: StopOptions): Promise<void>;
}
