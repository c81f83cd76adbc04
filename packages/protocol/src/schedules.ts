/** The keys and records of a schedule. */
import { recipeKey } from "./recipeKeys.ts";

/**
 * How an occurrence ended. For the status `missed`, see the `missed` option. For `skipped` and `cancelled`, see the
 * `overlap` option, `pause()` and `cancel()`.
 */
export type RunStatus = "completed" | "failed" | "cancelled" | "missed" | "skipped";

/** Times are in ms since 1970, on the runner's clock. */
export interface RunProgress {
  /** See `ScheduleRun.id`. */
  readonly id: string;
  readonly scheduledMs: number;
  readonly startedMs: number;
  /** The number of attempts so far. One that crashed or was handed over does not count. */
  readonly attempts: number;
  /** The number of attempts in which the job threw or timed out. */
  readonly failures: number;
  /** How often the job ended with its process or its lease. The sixth time fails the run. */
  readonly crashes: number;
}

/** A run that has started and has no result yet. */
export interface ActiveRun extends RunProgress {
  /** True from the start of an attempt until its end is recorded. */
  readonly isRunning: boolean;
  /** When the next attempt is due, if the run waits for a retry. */
  readonly retryAtMs: number | null;
}

export interface StoredRun extends ActiveRun {
  /** What `ScheduleState.crashesInRow` becomes if the running attempt crashes. */
  readonly crashesIfHit: number;
  /** True if `retry()` or a backfill has started the run. */
  readonly isRetry?: boolean;
}

/** The result of an occurrence. */
export interface RunRecord extends RunProgress {
  readonly status: RunStatus;
  readonly finishedMs: number;
  /** The lease term of the runner that recorded the result. */
  readonly term: number;
  /** The `holder` of the runner that recorded the result. */
  readonly holder: string;
  /** For `failed`: the first 500 characters of the last error. */
  readonly error?: string;
  /** For `completed`: the value that the job returned, if any. */
  readonly result?: unknown;
  /** Says that a pause or a change of the expression dropped the occurrences, or why `result` is missing. */
  readonly reason?: string;
  /** For `missed` and `skipped`: the record covers all occurrences from `scheduledMs` through this time. */
  readonly throughMs?: number;
  /** For `failed` and `cancelled`: whether the run has saved a checkpoint. Undefined if the runner did not keep it. */
  readonly hasCheckpoint?: boolean;
}

/** A failed run that no retry has completed. */
export interface FailedRun extends Pick<RunRecord, "id" | "scheduledMs" | "hasCheckpoint"> {
  /** The sequence number of its record, or null once a retry has started. */
  readonly record: number | null;
}

export interface ScheduleInfo {
  readonly name: string;
  /** The cron expression or interval of the latest call of `cluster.schedule` on any replica. */
  readonly cron: string;
  /** The time zone of that call. */
  readonly timeZone: string;
  /** The `holder` of the current runner, or null if there is no runner. */
  readonly runner: string | null;
  /** The number of replicas that wait to become the runner. */
  readonly standbys: number;
  /** The time of the first occurrence that has not started, or null if there are no more occurrences. */
  readonly nextMs: number | null;
  readonly isPaused: boolean;
  readonly lastCompletedMs: number | null;
  /** The latest run that completed or failed. */
  readonly lastRun: RunRecord | null;
  /** The number of runs that have failed since a run last completed. A retry counts only for its own run. */
  readonly consecutiveFailures: number;
  readonly active: readonly ActiveRun[];
  /** The number of history records ever written, by status. */
  readonly totals: Readonly<Record<RunStatus, number>>;
}

/** The value stored at `expressionKey(name)`. */
export type Expression = Pick<ScheduleInfo, "cron" | "timeZone">;

/**
 * The value stored at `scheduleKey(name)`. Only the runner changes it. The runner is the replica that holds the lease
 * with the same name as this key.
 */
export interface ScheduleState extends Omit<ScheduleInfo, "name" | "runner" | "standbys" | "isPaused"> {
  /**
   * Every occurrence up to this time has started or was dropped. Only `rewind()` decreases the value, even if a clock
   * moves backwards.
   */
  readonly cursorMs: number;
  readonly active: readonly StoredRun[];
  /** Decides how long the next attempt of any run waits. */
  readonly crashesInRow: number;
  /** The latest failed runs, oldest first. Their records stay in the history, so that they can be retried. */
  readonly failedRuns?: readonly FailedRun[];
  /** The sequence number of the oldest record in the history, apart from those of `failedRuns`. */
  readonly firstRecord: number;
  /** The sequence number that the next record will get. */
  readonly nextRecord: number;
}

export const runStatuses: readonly RunStatus[] = ["completed", "failed", "cancelled", "missed", "skipped"];

export function scheduleKey(name: string): string {
  return recipeKey("schedule", name);
}

/** The records of past runs have a kind of their own, so that deleting all of them leaves the schedules intact. */
export function historyPrefix(name: string): string {
  return recipeKey("run", name, "");
}

export function recordKey(name: string, number: number): string {
  return historyPrefix(name) + String(number).padStart(16, "0");
}

/**
 * Returns the key of a request or a checkpoint. These keys have a different prefix from `scheduleKey`, so that listing
 * the schedules does not read them.
 */
export function controlKey(name: string, part: string): string {
  return recipeKey("control", name, part);
}

/** The checkpoint of a run that is active, or whose retry was requested. */
export function checkpointKey(name: string, id: string): string {
  return controlKey(name, `checkpoint/${id}`);
}

/** The checkpoint of a run that has ended. It has the number of the run's record, and is deleted with that record. */
export function keptCheckpointKey(name: string, number: number): string {
  return controlKey(name, `kept/${number}`);
}

/** The prefix of the keys with which any client sends requests to the runner. */
export function requestPrefix(name: string): string {
  return controlKey(name, "request/");
}

/** This key exists until the schedule is removed. The runner copies the expression to the state. */
export function expressionKey(name: string): string {
  return `${requestPrefix(name)}expression`;
}

/** The value of this key is the time at which the expression was set, on the clock of the replica that set it. */
export function sinceKey(name: string): string {
  return `${requestPrefix(name)}since`;
}

/** This key exists while the schedule is paused. */
export function pauseKey(name: string): string {
  return `${requestPrefix(name)}pause`;
}

/** This key exists while a requested run has not started. Its value is "" or `cancelledTrigger`. */
export function triggerKey(name: string): string {
  return `${requestPrefix(name)}trigger`;
}

export const cancelledTrigger = "cancelled";

/**
 * This key exists while a retry or a backfill has not started. Its value is the run's `scheduledMs`. It sorts after the
 * other requests, so that the first page of a list has those.
 */
export function retryKey(name: string, id: string): string {
  return `${requestPrefix(name)}waiting/${id}`;
}

/** This key exists while an active run or a requested retry is being cancelled. */
export function cancelKey(name: string, id: string): string {
  return `${requestPrefix(name)}cancel/${id}`;
}

/** This key exists until the runner has seen a call of `rewind()`. Its value is the time on the caller's clock. */
export function rewindKey(name: string): string {
  return `${requestPrefix(name)}rewind`;
}

const maxClockSkewMs = 60_000;

/** Returns true if a clock that ran ahead has made the schedule skip occurrences that are still to come. */
export function isAhead({ cursorMs }: Pick<ScheduleState, "cursorMs">, nowMs: number): boolean {
  return cursorMs - nowMs > maxClockSkewMs;
}

export function isSameExpression(one: Expression, other: Expression): boolean {
  return one.cron === other.cron && one.timeZone === other.timeZone;
}

/** The range of `Date`, less a margin for the offset of a time zone. */
const maxDateMs = 8.6e15;

export function isStoredNumber(value: unknown): boolean {
  return Number.isFinite(value) && Math.abs(value as number) <= maxDateMs;
}

/** Validates a stored value, because any client with write access can overwrite a schedule's key. */
export function isScheduleState(value: unknown): value is ScheduleState {
  const state = (value ?? {}) as ScheduleState;
  const { active, lastRun, totals, failedRuns = [] } = state;
  if (!Array.isArray(active) || !Array.isArray(failedRuns)) return false;
  const runs = lastRun === null ? active : [...active, lastRun];
  const texts = [
    state.cron,
    state.timeZone,
    lastRun?.error ?? "",
    ...[...runs, ...failedRuns].map((run) => run?.id),
  ];
  const numbers = [
    state.cursorMs,
    state.firstRecord,
    state.nextRecord,
    state.consecutiveFailures,
    state.crashesInRow,
    ...[state.nextMs, state.lastCompletedMs, lastRun?.finishedMs ?? null].filter((timeMs) => timeMs !== null),
    ...runs.flatMap((run) => [run?.scheduledMs, run?.startedMs, run?.attempts, run?.failures, run?.crashes]),
    ...active.flatMap((run) => [run?.crashesIfHit, run?.retryAtMs ?? 0]),
    ...failedRuns.flatMap((run) => [run?.scheduledMs, run?.record ?? 0]),
    ...runStatuses.map((status) => totals?.[status]),
  ];
  return texts.every((text) => typeof text === "string") && numbers.every(isStoredNumber);
}
