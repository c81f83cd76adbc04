/**
 * The rule for work whose process has died. It is the same for leaders, shards, runs and messages, and follows
 * Kubernetes' `CrashLoopBackOff`. All of its numbers are in this file. A queue gets them with each receive.
 */
import { AbortScope, QuorateError, sleep, within } from "@quorate/base";
import { crashDelayLimitMs, crashDelayMs, type Wait, waitIn, waitsPrefix } from "@quorate/protocol";
import type { KeyValueStore } from "../api/kv.ts";
import type { SupervisorPorts } from "./ports.ts";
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

/** Returns how long work waits for a missing voter, or for the last attempt of other work. */
export function crashBackoffMs(crashesInRow: number): number {
  return Math.min(maxBackoffMs, firstBackoffMs * 2 ** (crashesInRow - 1));
}

export function randomDelayMs(id: string, crashesInRow: number): number {
  return crashDelayMs(id, crashesInRow, crashDelayLimitMs(crashDelaysMs, crashesInRow));
}

export interface WaitPorts extends Pick<SupervisorPorts, "clock" | "logger"> {
  readonly kv: KeyValueStore;
  readonly supervisor: Pick<Supervisor, "ports" | "lastChances">;
}

export interface CrashedWork {
  /** See `Wait`. */
  readonly job: string;
  /** Selects the random delay. */
  readonly id: string;
  readonly crashesInRow: number;
}

/** Resolves when the work may start, or when `signal` aborts. Never rejects. */
export async function waitAfterCrash<Context>(
  ports: WaitPorts,
  task: SupervisedTask<Context>,
  { job, id, crashesInRow }: CrashedWork,
  signal: AbortSignal,
): Promise<void> {
  if (crashesInRow === 0) return;
  const { clock, supervisor } = ports;
  const findObstacle = async (): Promise<Wait["reason"] | undefined> => {
    const { node } = supervisor.ports;
    if (node !== undefined && (await within(node.isQuorumAtRisk(), signal))) return "voter";
    return supervisor.lastChances > 0 ? "lastChance" : undefined;
  };
  const delayMs = randomDelayMs(id, crashesInRow);
  /** Returns false if the wait has reached its limit, or was aborted. */
  const waitFor = async (reason: Wait["reason"]): Promise<boolean> => {
    const limitMs =
      reason === "delay" ? delayMs : await remainingMs(ports, job, reason, crashesInRow, signal);
    using waiting = new AbortScope(signal);
    if (waiting.ended || limitMs <= 0) return false;
    const wait = { reason, crashesInRow, untilMs: clock.wallMs() + limitMs };
    const error = new QuorateError("UNAVAILABLE", `It ${describeWait(wait)}`, { retryable: true });
    waiting.onEnd(clock.after(limitMs, () => waiting.abort()));
    waiting.onEnd(() => task.clearProblem(waiting));
    showWait(ports, job, wait, limitMs);
    const isNeeded = async () => reason === "delay" || (await within(findObstacle(), waiting)) === reason;
    do task.setWarning(waiting, error, reportAfterMs);
    while ((await sleep(clock, voterPollMs, waiting)) && (await isNeeded()));
    return !waiting.ended;
  };

  let obstacle = await findObstacle();
  do {
    if (obstacle !== undefined && !(await waitFor(obstacle))) break;
    if (delayMs === 0) break;
    // The delay follows each wait, because work that has crashed together would otherwise start together.
    await waitFor("delay");
    obstacle = await findObstacle();
  } while (obstacle !== undefined);
  // After an abort, the next holder or run continues the wait.
  if (!signal.aborted) hideWait(ports, job);
}

/** Returns the back-off, less the time for which an earlier holder or run has waited. */
async function remainingMs(
  { kv, clock, logger }: WaitPorts,
  job: string,
  reason: Wait["reason"],
  crashesInRow: number,
  signal: AbortSignal,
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
  if (reason === "delay")
    return `waits until ${time} after ${crashes}, so that it does not start together with other work.`;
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
