/** Reads and computes the state of a schedule. */
import { errorText, QuorateError } from "@quorate/base";
import type { KeyValue, RequestOptions } from "@quorate/client-base";
import {
  type Expression,
  isSameExpression,
  isScheduleState,
  type RunProgress,
  type ScheduleState,
  scheduleKey,
  sinceKey,
} from "@quorate/protocol";
import type { RecipeHost } from "../host.ts";
import { isInterval, type NextAfter, parseCron } from "./cron.ts";

export interface StoredState {
  readonly state: ScheduleState;
  readonly revision: number;
}

export interface ParsedExpression extends Expression {
  readonly nextAfter: NextAfter;
}

export interface StoredExpression extends ParsedExpression {
  /** The value of `sinceKey`. */
  readonly sinceMs: number;
  /** The entry of `expressionKey`. */
  readonly entry: KeyValue;
}

type Cursor = Pick<ScheduleState, "cursorMs" | "nextMs">;

export async function readState(
  { kv }: Pick<RecipeHost, "kv">,
  name: string,
  options: RequestOptions,
): Promise<StoredState | undefined> {
  const entry = await kv.get(scheduleKey(name), options);
  if (entry === undefined) return undefined;
  if (isScheduleState(entry.value)) return { state: entry.value, revision: entry.modRevision };
  throw new QuorateError(
    "INVALID_STATE",
    `The state of schedule ${JSON.stringify(name)} is invalid. Remove the schedule, which also deletes its ` +
      "history and checkpoints, and start it again.",
  );
}

export function notFound(name: string): QuorateError {
  return new QuorateError("NOT_FOUND", `Schedule ${JSON.stringify(name)} does not exist.`);
}

/**
 * Finds the expression among the keys below `requestPrefix`. Throws `INVALID_STATE` if it cannot be used, for example
 * because another replica knows a time zone that this one does not.
 * A cron expression that equals `known` is not parsed again.
 */
export function expressionIn(
  name: string,
  entry: KeyValue,
  requests: readonly KeyValue[],
  known?: ParsedExpression,
): StoredExpression {
  const { cron, timeZone } = (entry.value ?? {}) as Expression;
  const sinceMs = Number(requests.find(({ key }) => key === sinceKey(name))?.value) || 0;
  try {
    const isKnown = known !== undefined && !isInterval(cron) && isSameExpression(known, { cron, timeZone });
    const nextAfter = isKnown ? known.nextAfter : parseCron(cron, timeZone, sinceMs);
    return { cron, timeZone, nextAfter, sinceMs, entry };
  } catch (cause) {
    const message = `This process cannot use the stored expression of schedule ${JSON.stringify(name)}.`;
    throw new QuorateError("INVALID_STATE", `${message} ${errorText(cause)}`, { cause });
  }
}

export function initialState({ cron, timeZone, nextAfter }: ParsedExpression, nowMs: number): ScheduleState {
  return {
    cron,
    timeZone,
    ...cursorAt(nextAfter, nowMs),
    lastCompletedMs: null,
    lastRun: null,
    crashesInRow: 0,
    consecutiveFailures: 0,
    active: [],
    totals: { completed: 0, failed: 0, cancelled: 0, missed: 0, skipped: 0 },
    firstRecord: 0,
    nextRecord: 0,
  };
}

/** Returns the fields of the state that a new expression changes. It applies from the time at which it was set. */
export function changedTo(
  { cron, timeZone, nextAfter, sinceMs }: StoredExpression,
  { cursorMs }: Cursor,
  nowMs: number,
): Expression & Cursor {
  // Another clock has set `sinceMs`, and the cursor never moves back.
  return { cron, timeZone, ...cursorAt(nextAfter, Math.max(cursorMs, Math.min(sinceMs, nowMs))) };
}

export function scheduledRunId(name: string, scheduledMs: number): string {
  return `${name}@${new Date(scheduledMs).toISOString()}`;
}

export function manualRunId(name: string, triggerRevision: number): string {
  return `${name}@manual-${triggerRevision}`;
}

export function newRun(id: string, scheduledMs: number, startedMs: number): RunProgress {
  return { id, scheduledMs, startedMs, attempts: 0, failures: 0, crashes: 0 };
}

export function cursorAt(nextAfter: NextAfter, cursorMs: number): Cursor {
  return { cursorMs, nextMs: nextAfter(cursorMs) };
}
