/** The operations that any client can apply to a schedule. */

import { types } from "node:util";
import { AbortScope, afterEffect, invalidArgument, QuorateError, withTimeout } from "@quorate/base";
import type { FencedOptions, LimitOptions, RequestOptions, TxnCompare, TxnOp } from "@quorate/client-base";
import { refusePattern } from "@quorate/client-base/internal";
import {
  cancelKey,
  cancelledTrigger,
  controlKey,
  type Expression,
  expressionKey,
  historyPrefix,
  isSameExpression,
  isScheduleState,
  isStoredNumber,
  maxRequestTimeoutMs,
  pauseKey,
  requestPrefix,
  retryKey,
  rewindKey,
  type ScheduleState,
  scheduleKey,
  triggerKey,
  waitsPrefix,
} from "@quorate/protocol";
import type {
  RetryOptions,
  RunRecord,
  ScheduleControl,
  ScheduleInfo,
  ScheduleListOptions,
  TriggerOptions,
} from "../api/schedule.ts";
import type { RecipeHost } from "../host.ts";
import { checkOptions } from "../options.ts";
import { forReads, type RecipePorts } from "../recipe.ts";
import type { Registration } from "./registration.ts";
import { requestRetry } from "./retry.ts";
import { changedTo, expressionIn, manualRunId, notFound, readState, scheduledRunId } from "./state.ts";

type Store = Pick<RecipeHost, "kv" | "lease">;
type RunRequest = Omit<RetryOptions, "wait">;

/** Lists schedules sorted by name. */
export async function listSchedules(
  store: Store,
  { prefix = "", limit = Infinity, ...request }: ScheduleListOptions,
): Promise<readonly ScheduleInfo[]> {
  refusePattern(prefix);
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
  stored: ScheduleState,
  request: RequestOptions,
): Promise<ScheduleInfo> {
  const [runner, { entries }] = await Promise.all([
    lease.get(scheduleKey(name), request),
    kv.list({ prefix: requestPrefix(name) }, request),
  ]);
  const { lastCompletedMs, lastRun, consecutiveFailures, totals } = stored;
  const expression = entries.find(({ key }) => key === expressionKey(name));
  // Show a change at once, even if the runner has not applied it yet.
  const { cron, timeZone, nextMs } =
    expression === undefined || isSameExpression((expression.value ?? {}) as Expression, stored)
      ? stored
      : changedTo(expressionIn(name, expression, entries), stored, Infinity);
  const current = {
    runner: runner?.holder ?? null,
    standbys: runner?.waiting ?? 0,
    isPaused: entries.some(({ key }) => key === pauseKey(name)),
    nextMs,
    active: stored.active.map(({ crashesIfHit, isRetry, ...run }) => run),
  };
  return { name, cron, timeZone, ...current, lastCompletedMs, lastRun, consecutiveFailures, totals };
}

/** The operations take effect after the call that started the replica, if this client has one. */
export function scheduleControl(
  ports: RecipePorts,
  name: string,
  currentReplica: () => Registration | undefined,
): ScheduleControl {
  const ifExists = async <const Then extends readonly TxnOp[]>(then: Then, request: FencedOptions) => {
    await currentReplica()?.store(forReads(request));
    const exists = { key: scheduleKey(name), is: ">", version: 0 } as const;
    const result = await ports.kv.txn({ if: [exists], then }, request);
    if (!result.succeeded) throw notFound(name);
    return result;
  };
  const change = async (call: string, options: FencedOptions | undefined, op: TxnOp): Promise<void> => {
    await ports.kv.write(call, options, (request) => ifExists([op], request));
  };
  const rerun = async (id: string, isBackfill: boolean, { force = false, ...request }: RunRequest) => {
    await currentReplica()?.store(forReads(request));
    return { id, revision: await requestRetry(ports, { name, id, isBackfill, force }, request) };
  };
  const trigger = (options?: TriggerOptions) =>
    requestRun(ports, name, "schedule.trigger", options, async ({ scheduledMs, ...request }) => {
      if (scheduledMs !== undefined) {
        if (!isStoredNumber(scheduledMs)) throw invalidArgument(`scheduledMs (${scheduledMs}) is not a date`);
        return rerun(scheduledRunId(name, scheduledMs), true, request);
      }
      if (request.force) {
        throw invalidArgument("force requires scheduledMs, because an extra run is never refused");
      }
      const key = triggerKey(name);
      const { force, ...write } = request;
      const { results, revision } = await ifExists([{ get: key }, { put: key, value: "" }], write);
      return { id: manualRunId(name, results[0].entry?.createRevision ?? revision), revision };
    });
  const retry = (id: string, options?: RetryOptions) =>
    requestRun(ports, name, "schedule.retry", options, async (request) =>
      rerun(requireRunId(id), false, request),
    );
  return {
    name,
    async info(options = {}) {
      const request = checkOptions("schedule.info", options);
      await currentReplica()?.store(request);
      const stored = await readState(ports, name, request);
      return stored && infoOf(ports, name, stored.state, request);
    },
    history: async (options = {}) => history(ports, name, checkOptions("schedule.history", options)),
    trigger: trigger as ScheduleControl["trigger"],
    retry: retry as ScheduleControl["retry"],
    pause: (options) => change("schedule.pause", options, { put: pauseKey(name), value: "" }),
    resume: (options) => change("schedule.resume", options, { delete: pauseKey(name) }),
    rewind: (options) =>
      change("schedule.rewind", options, { put: rewindKey(name), value: ports.clock.wallMs() }),
    cancel: (id, options) =>
      ports.kv.write("schedule.cancel", options, (request) => cancel(ports, name, id, request)),
    remove: (options) =>
      ports.kv.write("schedule.remove", options, (request) =>
        removeWith(ports, name, currentReplica(), request),
      ),
  };
}

async function removeWith(
  ports: RecipePorts,
  name: string,
  replica: Registration | undefined,
  request: FencedOptions,
): Promise<boolean> {
  // A refused removal must leave the replica running, so its registration has to come first.
  if (request.fence) await replica?.store(forReads(request));
  const removed = remove(ports, name, request);
  if (request.fence) await removed;
  // Stop at once, so that a registration that still waits for its turn cannot follow the removal.
  replica?.removed.abort();
  return removed;
}

/** The wait is no part of the write, because enclosing work keeps its lease until its writes have ended. */
async function requestRun(
  ports: RecipePorts,
  name: string,
  call: string,
  options: TriggerOptions | undefined,
  send: (
    request: Omit<TriggerOptions, "wait">,
  ) => Promise<{ readonly id: string; readonly revision: number }>,
): Promise<string | RunRecord> {
  // A date has no properties, so it would request an extra run.
  if (types.isDate(options)) throw invalidArgument("Pass a date as trigger({ scheduledMs: date.getTime() })");
  const startMs = ports.clock.nowMs();
  const {
    id,
    revision,
    wait,
    signal,
    timeoutMs = Infinity,
  } = await ports.kv.write(call, options, async ({ wait, ...request }) => ({
    ...request,
    ...(await send(request)),
    wait,
  }));
  if (!wait) return id;
  return awaitRecord(ports, name, id, revision, startMs + timeoutMs, signal).catch((error: unknown) => {
    throw afterEffect(error, `The run ${id} was requested.`);
  });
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
    for await (const event of kv.watch({ prefix: historyPrefix(name) }, options)) {
      const record = event.kind === "put" ? (event.entry.value as RunRecord | null) : null;
      // The record of a pause has the id of its first occurrence, and is written again as the pause goes on.
      if (record?.id === id && record.throughMs === undefined) return record;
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

function requireRunId(id: string): string {
  if (typeof id === "string") return id;
  throw invalidArgument(`The run id must be a string, but has type ${typeof id}.`);
}

async function cancel({ kv }: Store, name: string, id: string, request: FencedOptions): Promise<boolean> {
  requireRunId(id);
  const put = async (condition: TxnCompare, key: string, value: string): Promise<boolean> =>
    (await kv.txn({ if: [condition], then: [{ put: key, value }] }, request)).succeeded;
  const key = triggerKey(name);
  const createRevision = (await kv.get(key, forReads(request)))?.createRevision;
  const isWaiting = createRevision !== undefined && manualRunId(name, createRevision) === id;
  if (isWaiting && (await put({ key, createRevision }, key, cancelledTrigger))) return true;
  const retries = await kv.list({ prefix: retryKey(name, "") }, forReads(request));
  const retry = retries.entries.find((entry) => entry.key === retryKey(name, id));
  if (
    retry &&
    (await put({ key: retry.key, createRevision: retry.createRevision }, cancelKey(name, id), ""))
  ) {
    return true;
  }
  for (;;) {
    const stored = await readState({ kv }, name, forReads(request));
    if (!stored?.state.active.some((run) => run.id === id)) return false;
    // The runner deletes the request when the run ends, so the request must not be written after that.
    if (await put({ key: scheduleKey(name), modRevision: stored.revision }, cancelKey(name, id), "")) {
      return true;
    }
  }
}

async function history({ kv }: Store, name: string, options: LimitOptions): Promise<RunRecord[]> {
  const { entries } = await kv.list<RunRecord>(
    { prefix: historyPrefix(name) },
    { ...options, order: "descending" },
  );
  return entries.map(({ value }) => value);
}

/** The runner sees that `expressionKey` is gone, and none of its writes succeeds without that key. */
async function remove({ kv }: Store, name: string, request: FencedOptions): Promise<boolean> {
  const state = scheduleKey(name);
  const keys = [
    state,
    { prefix: controlKey(name, "") },
    { prefix: historyPrefix(name) },
    waitsPrefix + state,
  ];
  const then = keys.map((each) => ({ delete: each }));
  const { results } = await kv.txn({ then }, request);
  return results.some(({ deleted }) => deleted > 0);
}
