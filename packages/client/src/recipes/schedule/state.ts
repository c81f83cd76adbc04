/** The keys of a schedule and its stored state. */

import { QuorateError } from "@quorate/base";
import { recipeKey } from "@quorate/protocol";
import type { Cluster } from "../../api/cluster.ts";
import type { RunStatus, ScheduleInfo } from "../../api/schedule.ts";
import type { RequestOptions } from "../../api/types.ts";

/**
 * The value stored at `scheduleKey(name)`. Only the runner writes it. The runner is the replica that holds the lease
 * with the same name as this key.
 */
export interface ScheduleState extends Omit<ScheduleInfo, "name" | "runner" | "standbys" | "isPaused"> {
  /**
   * Every occurrence up to this time has started or was dropped. The value never decreases, even if a clock moves
   * backwards.
   */
  readonly cursorMs: number;
  /** The sequence number of the oldest record in the history. */
  readonly firstRecord: number;
  /** The sequence number that the next record will get. */
  readonly nextRecord: number;
}

export const runStatuses: readonly RunStatus[] = ["completed", "failed", "cancelled", "missed", "skipped"];

export function scheduleKey(name: string): string {
  return recipeKey("schedule", name);
}

/**
 * Returns the key of a history record, a checkpoint or a request. These keys have a different prefix from
 * `scheduleKey`, so that listing the schedules does not read them.
 */
export function runKey(name: string, part: string): string {
  return recipeKey("run", name, part);
}

/** The prefix of the keys with which any client sends requests to the runner. */
export function requestPrefix(name: string): string {
  return runKey(name, "request/");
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

/** This key exists while an active run is being cancelled. */
export function cancelKey(name: string, id: string): string {
  return `${requestPrefix(name)}cancel/${id}`;
}

export function manualRunId(triggerRevision: number): string {
  return `manual-${triggerRevision}`;
}

/** Validates a stored value, because any client with write access can overwrite a schedule's key. */
export function isScheduleState(value: unknown): value is ScheduleState {
  const state = Object(value) as ScheduleState;
  const { active, lastRun, totals } = state;
  if (!Array.isArray(active)) return false;
  const runs = lastRun === null ? active : [...active, lastRun];
  const texts = [state.cron, state.timeZone, lastRun?.error ?? "", ...runs.map((run) => run?.id)];
  const numbers = [
    ...[state.cursorMs, state.firstRecord, state.nextRecord, state.consecutiveFailures],
    ...[state.nextMs, state.lastCompletedMs, lastRun?.finishedMs ?? null].filter((timeMs) => timeMs !== null),
    ...runs.flatMap((run) => [run?.scheduledMs, run?.startedMs, run?.attempts, run?.failures, run?.crashes]),
    ...active.map((run) => run?.retryMs ?? 0),
    ...runStatuses.map((status) => totals?.[status]),
  ];
  return (
    texts.every((text) => typeof text === "string") &&
    numbers.every((number) => Number.isFinite(number) && !Number.isNaN(new Date(number).getTime()))
  );
}

export interface StoredState {
  readonly state: ScheduleState;
  readonly revision: number;
}

export async function readState(
  { kv }: Pick<Cluster, "kv">,
  name: string,
  options: RequestOptions,
): Promise<StoredState | undefined> {
  const entry = await kv.get(scheduleKey(name), options);
  if (entry === undefined) return undefined;
  if (isScheduleState(entry.value)) return { state: entry.value, revision: entry.modRevision };
  throw new QuorateError(
    "INVALID_STATE",
    `The state of schedule ${JSON.stringify(name)} is invalid. Remove the schedule.`,
  );
}
