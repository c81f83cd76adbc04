/** `quorate schedule` runs a command at each occurrence of a cron expression, and inspects schedules. */

import { setMaxListeners } from "node:events";
import { errorText, escapeControls, onAbort, showTime, whenAborted } from "@quorate/base";
import type {
  Cluster,
  RunRecord,
  ScheduleControl,
  ScheduleInfo,
  ScheduleOptions,
  ScheduleRun,
} from "@quorate/client";
import { isAhead, isScheduleState, scheduleKey } from "@quorate/protocol";
import type { Run } from "../commandSpec.ts";
import { CommandFailure, exitCodes, UsageError } from "../errors.ts";
import { runGuarded } from "../lease/guardedChild.ts";
import { forwardedSignals } from "../lease/interruption.ts";
import type { GuardedCommand } from "../lease/watchdogProtocol.ts";
import type { ParsedOptions } from "../optionTable.ts";
import { durationOption, formattedOption, integerOption, limitOption, textOption } from "../optionValues.ts";
import { noteLimit, print, printRows } from "../textTable.ts";
import { pastTimeFormat } from "../times.ts";
import { connected, withFencedCluster } from "./connection.ts";
import { guardedCommand, UnreachableWarning, waitingOptions, withLeases } from "./lock.ts";

/** With a session, a write is applied exactly once. */
const withSession: typeof withFencedCluster = (options, use) =>
  withFencedCluster(options, use, { session: true });

async function existing(cluster: Cluster, name: string): Promise<ScheduleControl> {
  const schedule = cluster.schedule(name);
  return (await schedule.info()) === undefined ? notFound(name) : schedule;
}

export const runList: Run = connected(async (cluster, [prefix = ""], options) => {
  const limit = limitOption(options, Infinity);
  const schedules = await cluster.listSchedules({ prefix, limit });
  printRows(schedules, infoColumns, options);
  noteLimit(schedules, limit);
});

export const runShow: Run = connected(async (cluster, [name = ""], options) => {
  const limit = limitOption(options, 20);
  const schedule = cluster.schedule(name);
  const info = (await schedule.info()) ?? notFound(name);
  const history = await schedule.history({ limit });
  printRows([{ ...info, history }], infoColumns, options);
  if (options.json || history.length === 0) return;
  process.stdout.write("\n");
  printRows(history, recordColumns, options);
});

export const runTrigger: Run = connected(async (cluster, [name = ""], options) => {
  const request = runRequest(options);
  const scheduledMs = formattedOption(options, "at", pastTimeFormat);
  if (options.force && scheduledMs === undefined) throw new UsageError("--force requires --at.");
  const schedule = await existing(cluster, name);
  printRun(
    await schedule.trigger({ ...request, ...(scheduledMs !== undefined && { scheduledMs }) }),
    options,
  );
}, withSession);

export const runRetry: Run = connected(async (cluster, [name = "", id = ""], options) => {
  const request = runRequest(options);
  printRun(await (await existing(cluster, name)).retry(id, request), options);
}, withSession);

export const runCancel: Run = connected(async (cluster, [name = "", id = ""]) => {
  if (await (await existing(cluster, name)).cancel(id)) return;
  const message = `Schedule ${JSON.stringify(name)} has no active run ${JSON.stringify(id)}.`;
  throw new CommandFailure(exitCodes.notFound, message);
}, withSession);

export const runPause: Run = connected(async (cluster, [name = ""]) => {
  await (await existing(cluster, name)).pause();
}, withSession);

export const runResume: Run = connected(async (cluster, [name = ""]) => {
  await (await existing(cluster, name)).resume();
}, withSession);

export const runRewind: Run = connected(async (cluster, [name = ""], options) => {
  if ((name === "") !== (options.all === true)) {
    throw new UsageError("Specify either NAME, or --all to rewind every schedule that is ahead.");
  }
  await (options.all ? rewindAll(cluster, options) : (await existing(cluster, name)).rewind());
}, withSession);

export const runRemove: Run = connected(async (cluster, [name = ""]) => {
  if (!(await cluster.schedule(name).remove())) notFound(name);
}, withSession);

function runRequest(options: ParsedOptions): {
  wait: boolean;
  timeoutMs: number | undefined;
  force: boolean;
} {
  const timeoutMs = durationOption(options, "wait");
  return { wait: timeoutMs !== undefined, timeoutMs, force: options.force === true };
}

function notFound(name: string): never {
  throw new CommandFailure(exitCodes.notFound, `Schedule ${JSON.stringify(name)} does not exist.`);
}

async function rewindAll(cluster: Cluster, options: ParsedOptions): Promise<void> {
  const prefix = scheduleKey("");
  let rewound = 0;
  for await (const { entries } of cluster.kv.pages({ prefix }, { limit: 100 })) {
    const ahead = entries.filter(({ value }) => isScheduleState(value) && isAhead(value, Date.now()));
    await Promise.all(ahead.map(({ key }) => cluster.schedule(key.slice(prefix.length)).rewind()));
    rewound += ahead.length;
  }
  print(options, { rewound }, [rewound]);
}

function printRun(run: string | RunRecord, options: ParsedOptions): void {
  if (typeof run === "string") {
    print(options, { id: run }, [run]);
    return;
  }
  printRows([run], recordColumns, options);
  if (run.status !== "completed") {
    throw new CommandFailure(exitCodes.failed, `Run ${run.id} has the status ${run.status}.`);
  }
}

const timeText = (timeMs: number | null): string => (timeMs === null ? "-" : showTime(timeMs));

const infoColumns: Readonly<Record<string, (info: ScheduleInfo) => unknown>> = {
  NAME: ({ name }) => name,
  CRON: ({ cron }) => cron,
  ZONE: ({ timeZone }) => timeZone,
  RUNNER: ({ runner }) => (runner === "" ? "(unnamed)" : (runner ?? "-")),
  STANDBYS: ({ standbys }) => standbys,
  NEXT: ({ nextMs, isPaused }) => (isPaused ? "paused" : timeText(nextMs)),
  COMPLETED: ({ lastCompletedMs }) => timeText(lastCompletedMs),
  FAILURES: ({ consecutiveFailures }) => consecutiveFailures,
  ACTIVE: ({ active }) => active.map(({ id }) => id).join(",") || "-",
};

const recordColumns: Readonly<Record<string, (record: RunRecord) => unknown>> = {
  RUN: ({ id }) => id,
  STATUS: ({ status }) => status,
  ATTEMPTS: ({ attempts }) => attempts,
  TERM: ({ term }) => term,
  RUNNER: ({ holder }) => holder,
  FINISHED: ({ finishedMs }) => timeText(finishedMs),
  DETAIL: ({ throughMs, error, reason, result }) =>
    [throughMs && `Through ${timeText(throughMs)}.`, error, reason, JSON.stringify(result)]
      .filter(Boolean)
      .join(" "),
};

export function runRun(
  [name = "", cron = "", ...argv]: readonly string[],
  options: ParsedOptions,
): Promise<number> {
  const { ttlMs } = waitingOptions(options);
  // The library validates the policies, and treats an undefined value as an omitted option.
  const policies = {
    timeZone: textOption(options, "time-zone"),
    missed: textOption(options, "missed")?.trim().toLowerCase(),
    overlap: textOption(options, "overlap")?.trim().toLowerCase(),
    maxAttempts: integerOption(options, "max-attempts", { from: 1, to: 1_000_000 }),
    retryDelayMs: durationOption(options, "retry-delay"),
    runTimeoutMs: durationOption(options, "run-timeout"),
    historyLimit: integerOption(options, "history-limit", { from: 1, to: 10_000 }),
  } as ScheduleOptions;
  // Raise the listener limit, because each concurrent command listens for signals.
  setMaxListeners(64);
  return withLeases(ttlMs, options, async (cluster, interruption) => {
    const commandUnder = guardedCommand(argv, ttlMs, options);
    let running = 0;
    const job = async (run: ScheduleRun): Promise<void> => {
      const variables = { QUORATE_RUN_ID: run.id, QUORATE_ATTEMPT: String(run.attempt) };
      interruption.isCommandRunning = ++running > 0;
      await runCommand(run, commandUnder(run.lease, variables)).finally(() => {
        interruption.isCommandRunning = --running > 0;
      });
    };
    const onError = (error: unknown, run: ScheduleRun | undefined): void => {
      const subject = run === undefined ? "" : `Attempt ${run.attempt} of run ${run.id} failed. `;
      process.stderr.write(`quorate: ${escapeControls(subject + errorText(error))}\n`);
    };
    using _notice = new UnreachableWarning(cluster, name);
    const schedule = cluster.schedule(name, cron, job, { ...policies, onError });
    void whenAborted(interruption.signal).then(() => schedule.close());
    await schedule.closed;
    if (!interruption.signal.aborted) {
      process.stderr.write(`quorate: Schedule ${JSON.stringify(name)} was removed.\n`);
    }
    return exitCodes.done;
  });
}

async function runCommand(run: ScheduleRun, command: GuardedCommand): Promise<void> {
  const { lease, term } = run;
  const stop = new AbortController();
  onAbort(run.signal, () => stop.abort());
  const removeListener = onAbort(lease.handoverSignal, () => stop.abort());
  const result = await runGuarded(
    { term, signal: lease.signal, remainingMs: () => lease.remainingMs(), handoverSignal: stop.signal },
    command,
    forwardedSignals.filter((signal) => signal !== "SIGTERM" && signal !== "SIGINT"),
  ).finally(removeListener);
  if (result.kind === "notStarted") throw new Error(`Cannot run the command: ${result.message}.`);
  if (result.kind === "exited") {
    if (result.code === 0) return;
    throw new Error(`The command exited with code ${result.code}.`);
  }
  // The lease may still be held if a late renewal succeeded. Release it, so that the next runner resumes the run.
  if (!stop.signal.aborted) await lease[Symbol.asyncDispose]();
  throw new Error("The command was stopped.");
}
