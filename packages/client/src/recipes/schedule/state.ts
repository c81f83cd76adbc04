/** The keys of a schedule, and the operations that any client can apply to them. */

import { afterEffect, QuorateError } from "@quorate/base";
import { recipeKey } from "@quorate/protocol";
import type { Cluster } from "../../api/cluster.ts";
import type { LeaseInfo, LeaseListOptions } from "../../api/lease.ts";
import type { RunRecord, RunStatus, ScheduleControl, ScheduleInfo } from "../../api/schedule.ts";
import type { LimitOptions, RequestOptions } from "../../api/types.ts";
import { checkOptions } from "../../options.ts";

type Store = Pick<Cluster, "kv" | "lease">;

/**
 * The value stored at `scheduleKey(name)`. Only the runner writes it. The runner is the replica that holds the lease
 * with the same name as this key.
 */
export interface ScheduleState extends Omit<ScheduleInfo, "name" | "runner" | "standbys"> {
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
 * Returns the key of a history record, a checkpoint or a trigger. These keys have a different prefix from
 * `scheduleKey`, so that listing the schedules does not read them.
 */
export function runKey(name: string, part: string): string {
  return recipeKey("run", name, part);
}

export function manualRunId(triggerRevision: number): string {
  return `manual-${triggerRevision}`;
}

/** Validates a stored value, because any client with write access can overwrite a schedule's key. */
export function isScheduleState(value: unknown): value is ScheduleState {
  const { cursorMs, firstRecord, nextRecord, nextMs, lastCompletedMs, active, totals } = Object(
    value,
  ) as ScheduleState;
  if (!Array.isArray(active)) return false;
  return [
    ...[cursorMs, firstRecord, nextRecord],
    ...[nextMs, lastCompletedMs].filter((timeMs) => timeMs !== null),
    ...active.map((run) => run?.scheduledMs),
    ...runStatuses.map((status) => totals?.[status]),
  ].every((number) => Number.isFinite(number) && !Number.isNaN(new Date(number).getTime()));
}

export async function readState(
  { kv }: Store,
  name: string,
  options: RequestOptions,
): Promise<ScheduleState | undefined> {
  const value = (await kv.get(scheduleKey(name), options))?.value;
  if (value === undefined || isScheduleState(value)) return value;
  throw new QuorateError(
    "INVALID_STATE",
    `The state of schedule ${JSON.stringify(name)} is invalid. Remove the schedule.`,
  );
}

/** Lists schedules sorted by name. The default `limit` is 1,000. */
export async function listSchedules(
  { kv, lease }: Store,
  {
    prefix = "",
    limit = 1_000,
    ...request
  }: Pick<LeaseListOptions, "prefix" | "limit" | keyof RequestOptions> = {},
): Promise<readonly ScheduleInfo[]> {
  const found: ScheduleInfo[] = [];
  for await (const { entries } of kv.pages({ prefix: scheduleKey(prefix) }, { ...request, limit: 100 })) {
    const infos = entries.map(async ({ key, value }) =>
      isScheduleState(value)
        ? [infoOf(key.slice(scheduleKey("").length), value, await lease.get(key, request))]
        : [],
    );
    found.push(...(await Promise.all(infos)).flat());
    if (found.length >= limit) break;
  }
  return found.slice(0, limit);
}

function infoOf(name: string, state: ScheduleState, { holder, waiting }: LeaseInfo): ScheduleInfo {
  const { cron, timeZone, nextMs, lastCompletedMs, active, totals } = state;
  return { name, cron, timeZone, runner: holder, standbys: waiting, nextMs, lastCompletedMs, active, totals };
}

/** If `isReplica` returns true, a trigger is accepted even if the first runner has not written the state yet. */
export function scheduleControl(store: Store, name: string, isReplica: () => boolean): ScheduleControl {
  return {
    name,
    async info(options = {}) {
      const request = checkOptions("schedule.info", options);
      const state = await readState(store, name, request);
      return state && infoOf(name, state, await store.lease.get(scheduleKey(name), request));
    },
    history: async (options = {}) => history(store, name, checkOptions("schedule.history", options)),
    async trigger(options = {}) {
      const key = runKey(name, "trigger");
      const result = await store.kv
        .txn()
        .if(...(isReplica() ? [] : [{ key: scheduleKey(name), is: ">", version: 0 } as const]))
        .then({ get: key }, { put: key, value: "" })
        .commit(checkOptions("schedule.trigger", options));
      if (result.succeeded) return manualRunId(result.results[0].entry?.createRevision ?? result.revision);
      throw new QuorateError("NOT_FOUND", `Schedule ${JSON.stringify(name)} does not exist.`);
    },
    remove: async (options = {}) => remove(store, name, checkOptions("schedule.remove", options)),
  };
}

async function history(
  { kv }: Store,
  name: string,
  { limit = 100, ...request }: LimitOptions,
): Promise<RunRecord[]> {
  const records: RunRecord[] = [];
  const keys = { prefix: runKey(name, "history/") };
  for await (const { entries } of kv.pages<RunRecord>(keys, { ...request, limit, order: "descending" })) {
    records.push(...entries.map(({ value }) => value));
    if (records.length >= limit) break;
  }
  return records.slice(0, limit);
}

async function remove({ kv, lease }: Store, name: string, request: RequestOptions): Promise<boolean> {
  await using fence = await lease.tryAcquire(scheduleKey(name), request);
  if (fence === undefined) {
    throw new QuorateError(
      "IN_USE",
      `Schedule ${JSON.stringify(name)} has a runner. Before you remove the schedule, stop every process that runs it.`,
      { retryable: true },
    );
  }
  try {
    // Delete the state last, so that a partly removed schedule is still listed.
    for (;;) {
      const { entries } = await kv.list(
        { prefix: runKey(name, "") },
        { ...request, limit: 100, keysOnly: true },
      );
      const deletes = entries.map(({ keyBytes }) => ({ delete: keyBytes }));
      if (deletes.length === 0) break;
      if (
        !(
          await kv
            .txn()
            .if({ holds: fence })
            .then(...deletes)
            .commit(request)
        ).succeeded
      )
        break;
    }
    return (await kv.delete(scheduleKey(name), { ...request, fence })).deleted;
  } catch (error) {
    throw afterEffect(error, "A part of the history may have been deleted.");
  }
}
