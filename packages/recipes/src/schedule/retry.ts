/**
 * Requests a retry or a backfill. The caller checks that the run repeats no work, so that it learns of a refusal at
 * once, even if the schedule has no runner.
 */
import { invalidArgument, QuorateError } from "@quorate/base";
import type { FencedOptions, KeyValue, RequestOptions, TxnOp, Value } from "@quorate/client-base";
import {
  checkpointKey,
  expressionKey,
  historyPrefix,
  isAhead,
  keptCheckpointKey,
  type RunRecord,
  requestPrefix,
  retryKey,
  type ScheduleState,
  scheduleKey,
  triggerKey,
} from "@quorate/protocol";
import { forReads, type RecipePorts } from "../recipe.ts";
import { expressionIn, manualRunId, notFound, readState, scheduledRunId } from "./state.ts";

/** The runner reads all requests after each change. */
const maxWaitingRetries = 100;

export interface Retry {
  readonly name: string;
  readonly id: string;
  /** A backfill needs no record. */
  readonly isBackfill: boolean;
  readonly force: boolean;
}

interface Found {
  readonly state: ScheduleState;
  readonly requests: readonly KeyValue[];
  /** The latest record of this very run. */
  readonly ended?: Pick<RunRecord, "status" | "scheduledMs" | "hasCheckpoint"> & { readonly number: number };
  /** True if a record of missed or skipped occurrences covers the time in the id. */
  readonly isDropped?: boolean;
  /** True if the history has every record that was ever written. */
  readonly isComplete?: boolean;
}

/** Returns the revision of the request. */
export async function requestRetry(
  ports: RecipePorts,
  retry: Retry,
  options: FencedOptions,
): Promise<number> {
  const { kv } = ports;
  const { name, id } = retry;
  const reads = forReads(options);
  const key = retryKey(name, id);
  for (;;) {
    const stored = await readState(ports, name, reads);
    if (stored === undefined) throw notFound(name);
    const { entries } = await kv.list({ prefix: requestPrefix(name) }, reads);
    requireIdle(retry, stored.state, entries);
    const found = await search(ports, retry, { state: stored.state, requests: entries }, reads);
    const scheduledMs = found.ended?.scheduledMs ?? occurrenceOf(retry, found, ports.clock.wallMs());
    // After a rewind, an occurrence that has run early is due again.
    if (timeIn(retry) > stored.state.cursorMs) throw notReached(id);
    const moves = found.ended === undefined ? [] : await restoring(ports, retry, found.ended, reads);
    // A run cannot start or end without a change of the state. Another request would explain a missing checkpoint.
    const isUnchanged = [
      { key: scheduleKey(name), modRevision: stored.revision },
      { key, version: 0 },
    ];
    const then = moves === undefined ? [] : [{ put: key, value: scheduledMs }, ...moves];
    const { succeeded, revision } = await kv.txn({ if: isUnchanged, then }, options);
    if (!succeeded) continue;
    if (moves === undefined) {
      throw mayRepeat(`The checkpoint of run ${id} was not kept, so the run would start over.`);
    }
    return revision;
  }
}

function requireIdle({ name, id }: Retry, { active }: ScheduleState, requests: readonly KeyValue[]): void {
  const waiting = requests.filter(({ key }) => key.startsWith(retryKey(name, ""))).map(({ key }) => key);
  const trigger = requests.find(({ key }) => key === triggerKey(name));
  if (active.some((run) => run.id === id)) {
    throw new QuorateError("IN_USE", `The run ${id} is still active. Wait for its result, or cancel it.`);
  }
  if (waiting.includes(retryKey(name, id)) || (trigger && manualRunId(name, trigger.createRevision) === id)) {
    throw new QuorateError("IN_USE", `The run ${id} was already requested, and waits for the runner.`);
  }
  if (waiting.length >= maxWaitingRetries) {
    throw new QuorateError(
      "TOO_LARGE",
      `Schedule ${JSON.stringify(name)} already has ${maxWaitingRetries} retries and backfills that have ` +
        "not started. Wait for them.",
    );
  }
}

/** Returns the time in the id of an occurrence, or NaN for any other id. */
function timeIn({ name, id }: Retry): number {
  const timeMs = Date.parse(id.slice(name.length + 1));
  return Number.isFinite(timeMs) && scheduledRunId(name, timeMs) === id ? timeMs : Number.NaN;
}

async function search(
  { kv }: RecipePorts,
  retry: Retry,
  known: Found,
  reads: RequestOptions,
): Promise<Found> {
  const prefix = historyPrefix(retry.name);
  const timeMs = timeIn(retry);
  let isDropped = false;
  let count = 0;
  for await (const { entries } of kv.pages<RunRecord | null>({ prefix }, { ...reads, order: "descending" })) {
    count += entries.length;
    for (const { key, value } of entries) {
      if (value?.throughMs !== undefined) {
        isDropped ||= value.scheduledMs <= timeMs && timeMs <= value.throughMs;
      } else if (value?.id === retry.id) {
        return { ...known, ended: { ...value, number: Number(key.slice(prefix.length)) } };
      }
    }
  }
  // An operator may have deleted the history to make room.
  const failed = known.state.failedRuns?.find(({ id }) => id === retry.id);
  if (failed && failed.record !== null) {
    return { ...known, ended: { ...failed, status: "failed", number: failed.record } };
  }
  return { ...known, isDropped, isComplete: count >= known.state.nextRecord };
}

/** Returns the time of an occurrence that has no record of its own. */
function occurrenceOf(
  retry: Retry,
  { state, requests, isDropped, isComplete }: Found,
  nowMs: number,
): number {
  const { name, id, isBackfill, force } = retry;
  const subject = `schedule ${JSON.stringify(name)}`;
  if (!isBackfill && !isDropped) {
    throw new QuorateError(
      "NOT_FOUND",
      `The history of ${subject} has no run ${JSON.stringify(id)}. Check the id, which starts with the full name ` +
        "of the schedule. The record may also have left the history, together with its checkpoint.",
    );
  }
  const timeMs = timeIn(retry);
  const entry = requests.find(({ key }) => key === expressionKey(name));
  if (entry === undefined) throw notFound(name);
  const { cron, timeZone, nextAfter } = expressionIn(name, entry, requests);
  const nextMs = nextAfter(timeMs - 1);
  if (nextMs !== timeMs) {
    const next = nextMs === null ? "" : ` The next one is ${new Date(nextMs).toISOString()}.`;
    throw invalidArgument(
      `${new Date(timeMs).toISOString()} is not an occurrence of ${subject}, which runs at ` +
        `${JSON.stringify(cron)} (${timeZone}).${next}`,
    );
  }
  if (timeMs > state.cursorMs || isAhead({ cursorMs: timeMs }, nowMs)) throw notReached(id);
  // If a complete history of one expression lacks an occurrence, that occurrence is older than the schedule.
  if (isDropped || force || (isComplete && entry.version === 1)) return timeMs;
  throw mayRepeat(
    isComplete
      ? `The expression of ${subject} was changed, so the work of ${id} may have run at another time.`
      : `The history of ${subject} no longer tells whether ${id} has run.`,
  );
}

/** Returns the operations that give a run its checkpoint back, or undefined if the checkpoint is gone. */
async function restoring(
  { kv }: RecipePorts,
  { name, id, force }: Retry,
  { status, hasCheckpoint, number }: NonNullable<Found["ended"]>,
  reads: RequestOptions,
): Promise<TxnOp[] | undefined> {
  if (status === "completed" && !force) throw mayRepeat(`The run ${id} has already completed.`);
  const key = keptCheckpointKey(name, number);
  const kept = hasCheckpoint ? await kv.get<Value>(key, reads) : undefined;
  if (kept !== undefined) return [{ delete: key }, { put: checkpointKey(name, id), value: kept.value }];
  return hasCheckpoint === false || force ? [] : undefined;
}

function notReached(id: string): QuorateError {
  return new QuorateError(
    "INVALID_STATE",
    `The runner has not reached the occurrence ${id}, and will run it when it is due. It would thus run twice.`,
  );
}

function mayRepeat(cause: string): QuorateError {
  return new QuorateError(
    "INVALID_STATE",
    `${cause} If the job may repeat that work under the same id, use the option force.`,
  );
}
