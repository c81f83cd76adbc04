/** The operations that any client can apply to a schedule. */

import { AbortScope, afterEffect, invalidArgument, QuorateError, withTimeout } from "@quorate/base";
import {
  cancelKey,
  cancelledTrigger,
  isScheduleState,
  manualRunId,
  maxRequestTimeoutMs,
  pauseKey,
  runKey,
  type ScheduleState,
  scheduleKey,
  triggerKey,
} from "@quorate/protocol";
import type { Cluster } from "../../api/cluster.ts";
import type { TxnCompare, TxnOp } from "../../api/kv.ts";
import type { LeaseListOptions } from "../../api/lease.ts";
import type { RunRecord, ScheduleControl, ScheduleInfo, TriggerOptions } from "../../api/schedule.ts";
import type { LimitOptions, RequestOptions } from "../../api/types.ts";
import { checkOptions } from "../../options.ts";
import type { RecipePorts } from "../recipe.ts";
import { readState } from "./stateWriter.ts";

type Store = Pick<Cluster, "kv" | "lease">;

/** Lists schedules sorted by name. The default `limit` is 1,000. */
export async function listSchedules(
  store: Store,
  {
    prefix = "",
    limit = 1_000,
    ...request
  }: Pick<LeaseListOptions, "prefix" | "limit" | keyof RequestOptions> = {},
): Promise<readonly ScheduleInfo[]> {
  const found: ScheduleInfo[] = [];
  for await (const page of store.kv.pages({ prefix: scheduleKey(prefix) }, { ...request, limit: 100 })) {
    const infos = page.entries.flatMap(({ key, value }) =>
      isScheduleState(value) ? [infoOf(store, key.slice(scheduleKey("").length), value, request)] : [],
    );
    found.push(...(await Promise.all(infos)));
    if (found.length >= limit) break;
  }
  return found.slice(0, limit);
}

async function infoOf(
  { kv, lease }: Store,
  name: string,
  { cron, timeZone, nextMs, lastCompletedMs, lastRun, consecutiveFailures, active, totals }: ScheduleState,
  request: RequestOptions,
): Promise<ScheduleInfo> {
  const [{ holder, waiting }, pause] = await Promise.all([
    lease.get(scheduleKey(name), request),
    kv.get(pauseKey(name), request),
  ]);
  const current = {
    runner: holder,
    standbys: waiting,
    isPaused: pause !== undefined,
    nextMs,
    active: active.map(({ crashesIfHit, ...run }) => run),
  };
  return { name, cron, timeZone, ...current, lastCompletedMs, lastRun, consecutiveFailures, totals };
}

/** If `isReplica` returns true, a request is accepted even if the first runner has not written the state yet. */
export function scheduleControl(ports: RecipePorts, name: string, isReplica: () => boolean): ScheduleControl {
  const ifExists = async <const Then extends readonly TxnOp[]>(then: Then, request: RequestOptions) => {
    const exists = { key: scheduleKey(name), is: ">", version: 0 } as const;
    const result = await ports.kv.txn({ if: isReplica() ? [] : [exists], then }, request);
    if (!result.succeeded) throw notFound(name);
    return result;
  };
  const trigger = async (options: TriggerOptions = {}): Promise<string | RunRecord> => {
    const { wait = false, ...request } = checkOptions("schedule.trigger", options);
    const endMs = ports.clock.nowMs() + (request.timeoutMs ?? Number.POSITIVE_INFINITY);
    const key = triggerKey(name);
    const result = await ifExists([{ get: key }, { put: key, value: "" }], request);
    const id = manualRunId(result.results[0].entry?.createRevision ?? result.revision);
    if (!wait) return id;
    return awaitRecord(ports, name, id, result.revision, endMs, request.signal).catch((error: unknown) => {
      throw afterEffect(error, `The run ${id} was requested.`);
    });
  };
  return {
    name,
    async info(options = {}) {
      const request = checkOptions("schedule.info", options);
      const stored = await readState(ports, name, request);
      return stored && infoOf(ports, name, stored.state, request);
    },
    history: async (options = {}) => history(ports, name, checkOptions("schedule.history", options)),
    trigger: trigger as ScheduleControl["trigger"],
    async pause(options = {}) {
      await ifExists([{ put: pauseKey(name), value: "" }], checkOptions("schedule.pause", options));
    },
    async resume(options = {}) {
      await ifExists([{ delete: pauseKey(name) }], checkOptions("schedule.resume", options));
    },
    cancel: async (id, options = {}) => cancel(ports, name, id, checkOptions("schedule.cancel", options)),
    remove: async (options = {}) => remove(ports, name, checkOptions("schedule.remove", options)),
  };
}

function notFound(name: string): QuorateError {
  return new QuorateError("NOT_FOUND", `Schedule ${JSON.stringify(name)} does not exist.`);
}

/** Waits for the record of a run that had not started at `revision`. */
async function awaitRecord(
  { kv, clock, supervisor }: RecipePorts,
  name: string,
  id: string,
  revision: number,
  endMs: number,
  signal: AbortSignal | undefined,
): Promise<RunRecord> {
  using scope = new AbortScope(signal);
  const options = { from: revision + 1, signal: scope.signal };
  const recorded = async (): Promise<RunRecord | undefined> => {
    for await (const event of kv.watch({ prefix: runKey(name, "history/") }, options)) {
      const record = event.kind === "put" ? (event.entry.value as RunRecord | null) : null;
      if (record?.id === id) return record;
    }
    supervisor.requireOpen();
    return undefined;
  };
  const removed = async (): Promise<never> => {
    await kv.watch({ key: scheduleKey(name) }, { ...options, filter: "deletes" }).next();
    supervisor.requireOpen();
    throw notFound(name);
  };
  const waitMs = Math.max(0, Math.min(maxRequestTimeoutMs, endMs - clock.nowMs()));
  const record = await withTimeout(clock, waitMs, Promise.race([recorded(), removed()]));
  if (record !== undefined) return record;
  throw new QuorateError("TIMED_OUT", `Timed out waiting for a run of schedule ${JSON.stringify(name)}.`);
}

async function cancel({ kv }: Store, name: string, id: string, request: RequestOptions): Promise<boolean> {
  if (typeof id !== "string")
    throw invalidArgument(`The run id must be a string, but has type ${typeof id}.`);
  const put = async (condition: TxnCompare, key: string, value: string): Promise<boolean> =>
    (await kv.txn({ if: [condition], then: [{ put: key, value }] }, request)).succeeded;
  const key = triggerKey(name);
  const createRevision = (await kv.get(key, request))?.createRevision;
  const isWaiting = createRevision !== undefined && manualRunId(createRevision) === id;
  if (isWaiting && (await put({ key, createRevision }, key, cancelledTrigger))) return true;
  for (;;) {
    const stored = await readState({ kv }, name, request);
    if (!stored?.state.active.some((run) => run.id === id)) return false;
    // The runner deletes the request when the run ends, so the request must not be written after that.
    if (await put({ key: scheduleKey(name), modRevision: stored.revision }, cancelKey(name, id), ""))
      return true;
  }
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
      if (!(await kv.txn({ if: [{ holds: fence }], then: deletes }, request)).succeeded) break;
    }
    return (await kv.delete(scheduleKey(name), { ...request, fence })).deleted;
  } catch (error) {
    throw afterEffect(error, "A part of the history may have been deleted.");
  }
}
