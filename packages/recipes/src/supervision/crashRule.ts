/**
 * The rule for work whose process has died. It is the same for leaders, shards, runs and messages, and follows
 * Kubernetes' `CrashLoopBackOff`. All of its numbers are in this file. A queue gets them with each receive.
 */
import { AbortScope, QuorateError, sleep, within } from "@quorate/base";
import { crashDelayLimitMs, crashDelayMs, type Wait, waitIn, waitsPrefix } from "@quorate/protocol";
import type { RecipeHost } from "../host.ts";
import type { Supervisor } from "./supervisor.ts";
import { reportAfterMs, type SupervisedTask } from "./task.ts";

/** An attempt that has run this long has no crashes in a row, even if its process then dies. */
export const innocentAfterMs = 60_000;
const firstBackoffMs = 10_000;
/** Twice the longest time for which Kubernetes delays the restart of a container. */
const maxBackoffMs = 600_000;
/** The limits of the random delay after the first crash in a row, and after each later one. */
export const crashDelaysMs: readonly number[] = [0, firstBackoffMs];
/** A run or a message fails at this crash, whether or not its crashes were in a row. */
export const maxCrashes = 6;

/** How often work that waits for a voter checks again. */
export const voterPollMs = 250;

/**
 * How an attempt has ended. A `healthy` one has completed, or has run long enough to be innocent. An `excused` one did
 * not end because of the work. Neither did one that was `shutDown`, but its process has survived it.
 */
export type Fate = "healthy" | "excused" | "shutDown" | "failed" | "crashed";

/**
 * Counts the crashes in a row of a leader, a shard or a schedule. Attempts that overlap pass the count that each has
 * noted at its start as `ifHit`, so that a crash counts once, however many of them it has hit.
 */
export function crashesInRowAfter(
  crashesInRow: number,
  fate: Fate,
  ifHit: number = crashesInRow + 1,
): number {
  if (fate === "excused") return crashesInRow;
  return fate === "crashed" ? Math.max(crashesInRow, ifHit) : 0;
}

/** Returns how long work waits for a missing voter, or for the last attempt of other work. */
export function crashBackoffMs(crashesInRow: number): number {
  return Math.min(maxBackoffMs, firstBackoffMs * 2 ** (crashesInRow - 1));
}

export function randomDelayMs(id: string, crashesInRow: number): number {
  return crashDelayMs(id, crashesInRow, crashDelayLimitMs(crashDelaysMs, crashesInRow));
}

export type WaitPorts = RecipeHost & { readonly supervisor: Pick<Supervisor, "lastChances"> };

export interface CrashedWork {
  /** See `Wait`. */
  readonly job: string;
  /** Selects the random delay. */
  readonly id: string;
  readonly crashesInRow: number;
}

/** The work waits for a missing voter, for the last attempt of other work, or for its random delay. */
type Reason = Wait["reason"];

interface WaitingWork<Context> extends CrashedWork {
  readonly task: SupervisedTask<Context>;
  readonly signal: AbortSignal;
}

/** Resolves when the work may start, or when `signal` aborts. Never rejects. */
export async function waitAfterCrash<Context>(
  ports: WaitPorts,
  task: SupervisedTask<Context>,
  crashed: CrashedWork,
  signal: AbortSignal,
): Promise<void> {
  const { job, id, crashesInRow } = crashed;
  if (crashesInRow === 0) return;
  const work = { ...crashed, task, signal };
  const delayMs = randomDelayMs(id, crashesInRow);
  const afterObstacle = delayMs > 0 ? "delay" : "ready";
  let state: Reason | "ready" = (await findObstacle(ports, signal)) ?? afterObstacle;
  while (state !== "ready") {
    if (state === "delay") {
      await waitFor(ports, work, state, delayMs);
      state = (await findObstacle(ports, signal)) ?? "ready";
    } else {
      const limitMs: number = await remainingMs(ports, work, state);
      const hasCleared: boolean = await waitFor(ports, work, state, limitMs);
      // The delay follows each obstacle, because work that has crashed together would otherwise start together.
      state = hasCleared ? afterObstacle : "ready";
    }
  }
  // After an abort, the next holder or run continues the wait.
  if (!signal.aborted) hideWait(ports, job);
}

/** Returns why another crash would do harm now, or undefined if it would not. */
async function findObstacle(
  { supervisor, node }: WaitPorts,
  signal: AbortSignal,
): Promise<Exclude<Reason, "delay"> | undefined> {
  if (node !== undefined && (await within(node.isQuorumAtRisk(), signal))) return "voter";
  return supervisor.lastChances > 0 ? "lastChance" : undefined;
}

/** Reports the wait while it lasts. Returns whether its reason has cleared before the limit. A delay never does. */
async function waitFor<Context>(
  ports: WaitPorts,
  { job, crashesInRow, task, signal }: WaitingWork<Context>,
  reason: Reason,
  limitMs: number,
): Promise<boolean> {
  if (signal.aborted || limitMs <= 0) return false;
  const { clock } = ports;
  const wait = { reason, crashesInRow, untilMs: clock.wallMs() + limitMs };
  const warning = new QuorateError("UNAVAILABLE", `It ${describeWait(wait)}`, { retryable: true });
  using waiting = new AbortScope(signal);
  waiting.onEnd(clock.after(limitMs, () => waiting.abort()));
  waiting.onEnd(() => task.clearProblem(waiting));
  showWait(ports, job, wait, limitMs);
  while (!waiting.ended) {
    task.setWarning(waiting, warning, reportAfterMs);
    const hasSlept = await sleep(clock, voterPollMs, waiting);
    if (!hasSlept || reason === "delay") continue;
    const obstacle = await within(findObstacle(ports, signal), waiting);
    if (obstacle !== reason && !waiting.ended) return true;
  }
  return false;
}

/** Returns the back-off, less the time for which an earlier holder or run has waited. */
async function remainingMs<Context>(
  { kv, clock, logger }: WaitPorts,
  { job, crashesInRow, signal }: WaitingWork<Context>,
  reason: Reason,
): Promise<number> {
  const backoffMs = crashBackoffMs(crashesInRow);
  try {
    const wait = waitIn((await kv.get(waitsPrefix + job, { signal }))?.value);
    const isSame = wait?.reason === reason && wait.crashesInRow === crashesInRow;
    return isSame ? Math.min(backoffMs, wait.untilMs - clock.wallMs()) : backoffMs;
  } catch (error) {
    logger.debug({ job, err: error }, "Failed to read a wait.");
    return backoffMs;
  }
}

/** Completes a sentence that begins with the name of the job. */
export function describeWait({ reason, crashesInRow, untilMs }: Wait): string {
  const crashes = crashesInRow === 1 ? "a crash" : `${crashesInRow} crashes in a row`;
  const time = new Date(Math.ceil(untilMs / 1_000) * 1_000).toJSON()?.replace(".000Z", "Z");
  if (reason === "delay") {
    return `waits until ${time} after ${crashes}, so that it does not start together with other work.`;
  }
  const why =
    reason === "voter"
      ? "a voter is down and another crash would cost the quorum. This wait ends when that voter is back"
      : "another crash would fail a run or message in its process. This wait ends with that attempt";
  return `waits after ${crashes}, because ${why}, or at ${time}.`;
}

/**
 * Raises the alarm `waiting` for `forMs`. The record lasts a second longer, so that a holder that takes over at the end
 * of the wait does not begin another.
 */
export function showWait(ports: WaitPorts, job: string, wait: Wait, forMs: number): void {
  inBackground(ports, job, ports.kv.put(waitsPrefix + job, wait, { ttlMs: Math.ceil(forMs) + 1_000 }));
}

export function hideWait(ports: WaitPorts, job: string): void {
  inBackground(ports, job, ports.kv.delete(waitsPrefix + job));
}

/** The work does not depend on these writes, so it does not wait for them. */
function inBackground({ logger }: WaitPorts, job: string, write: Promise<unknown>): void {
  write.catch((error: unknown) => logger.debug({ job, err: error }, "Failed to record a wait."));
}
