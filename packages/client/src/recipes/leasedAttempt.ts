/** Runs one counted attempt of a leader's or a shard's work. The work learns from `lease.handoverSignal` to stop. */

import { AbortScope, errorCode, onAbort, QuorateError, whenAborted } from "@quorate/base";
import type { Lease } from "../api/lease.ts";
import type { SupervisedWorkOptions, Work } from "../api/recipes.ts";
import { LeaseLostError, type LossReason } from "../errors.ts";
import { defaultStopTimeoutMs, failureText, runAttempt } from "../supervision/attempt.ts";
import type { AttemptLog, Verdict } from "../supervision/attemptLog.ts";
import type { SupervisedTask } from "../supervision/supervisor.ts";
import type { RecipePorts } from "./recipe.ts";
import { runHeld, type WorkOutcome } from "./runWithLease.ts";

interface LeasedAttemptOptions extends SupervisedWorkOptions {
  readonly task: SupervisedTask<string>;
  readonly log: AttemptLog;
  /** Asks the work to return. The attempt counts as failed if the reason is an `UNHEALTHY` error. */
  readonly stop: AbortSignal;
  /** How long the work may continue after any request to return. By default, a handover has no limit. */
  readonly handoverTimeoutMs?: number;
  /** Keeps the lease after the work has returned, until a handover. */
  readonly keepsLease?: boolean;
}

export type LeasedEnd<Result> =
  | WorkOutcome<Result>
  /** The work did not start, or it threw only because it was asked to stop. */
  | { readonly kind: "stopped"; readonly error: unknown }
  | { readonly kind: "suspended"; readonly error: QuorateError }
  /** The work timed out or ignored a request to stop. It may still be running, until `settled` resolves. */
  | { readonly kind: "overdue"; readonly error: unknown; readonly settled: Promise<unknown> };

/** The work can cause these losses. The others result from an outage or from an operator's decision. */
const countedLosses: readonly LossReason[] = ["expired", "stalled", "unhealthy", "no-progress"];

/** Ends `lease` before it settles. Rejects only if the attempt could not be counted. */
export async function runLeasedAttempt<Result>(
  ports: RecipePorts,
  lease: Lease,
  options: LeasedAttemptOptions,
  work: Work<Result>,
): Promise<LeasedEnd<Result>> {
  const { task, log, stop } = options;
  await using _held = lease;
  using ending = new AbortScope(stop, task.interrupted, lease.signal);
  let recording: Promise<void> | undefined;
  const record = (verdict: Verdict): Promise<void> => {
    const crash = verdict.kind === "excused" ? task.crash : undefined;
    recording ??= log.end(lease, crash ? { kind: "failed", reason: failureText(crash.error) } : verdict);
    return recording;
  };
  try {
    const suspended = await log.begin(lease, ending.signal);
    if (suspended !== undefined) return { kind: "suspended", error: suspended };
  } catch (error) {
    await record({ kind: "excused" });
    lease.check();
    throw error;
  }
  // Record a shutdown at its start, because the client may be closed by the time the work returns.
  const cancel = onAbort(task.interrupted, () => void record({ kind: "excused" }));
  const end = await supervise(ports, lease, options, work).finally(cancel);
  if (end.kind === "done" && options.keepsLease) {
    using handover = new AbortScope(ending.signal, lease.handoverSignal);
    await whenAborted(handover);
  }
  const recorded = record(verdictOf(end, lease, stop, ending.signal.aborted || lease.handoverSignal.aborted));
  if (!lease.signal.aborted) await recorded;
  return end;
}

async function supervise<Result>(
  ports: RecipePorts,
  lease: Lease,
  options: LeasedAttemptOptions,
  work: Work<Result>,
): Promise<LeasedEnd<Result>> {
  const { task, stop, timeoutMs, handoverTimeoutMs } = options;
  const stopTimeoutMs = handoverTimeoutMs ?? defaultStopTimeoutMs;
  const signals = [lease.signal, ...(handoverTimeoutMs === undefined ? [] : [stop, lease.handoverSignal])];
  let running: Promise<WorkOutcome<Result>> | undefined;
  const end = await runAttempt(task, { signals, timeoutMs, stopTimeoutMs }, async (signal) => {
    if (stop.aborted) return;
    using asked = new AbortScope(signal, stop);
    const cancel = asked.onEnd(() => {
      if (lease.status !== "released") ports.workTracker.requestHandover(lease);
    });
    running = runHeld(ports, lease, work, options);
    await running.finally(cancel);
  });
  if (running === undefined) return { kind: "stopped", error: undefined };
  const outcome = end.isAbandoned ? undefined : await running;
  if (outcome === undefined) {
    ports.workTracker.abandon(lease);
    if (handoverTimeoutMs === undefined && end.kind !== "failed") return running;
  }
  if (end.kind === "failed" || outcome === undefined) {
    const error = end.kind === "failed" ? end.error : overdueError(lease, stopTimeoutMs);
    return { kind: "overdue", error, settled: running };
  }
  const isStop = outcome.kind === "failed" && lease.handoverSignal.aborted && isInterruption(outcome.error);
  return isStop ? { kind: "stopped", error: outcome.error } : outcome;
}

function overdueError({ name }: Lease, timeoutMs: number): QuorateError {
  return new QuorateError(
    "TIMED_OUT",
    `The work under lease ${JSON.stringify(name)} did not return within ${timeoutMs} ms after handoverSignal ` +
      "aborted. The lease has ended.",
    { outcome: "unknown" },
  );
}

function verdictOf(end: LeasedEnd<unknown>, lease: Lease, stop: AbortSignal, wasAsked: boolean): Verdict {
  const loss: unknown = lease.signal.reason;
  if (end.kind === "failed" || end.kind === "overdue")
    return { kind: "failed", reason: failureText(end.error) };
  if (isCountedLoss(loss)) return { kind: "failed", reason: failureText(loss) };
  if (errorCode(stop.reason) === "UNHEALTHY") return { kind: "failed", reason: failureText(stop.reason) };
  return { kind: end.kind === "done" && !wasAsked ? "finished" : "excused" };
}

export function isCountedLoss(error: unknown): boolean {
  return error instanceof LeaseLostError && countedLosses.includes(error.reason);
}

/** Returns whether the error only reports an aborted signal or the end of the lease. */
export function isInterruption(error: unknown): boolean {
  const { name, code } = Object(error) as { name?: unknown; code?: unknown };
  return name === "AbortError" || code === "ABORTED" || code === "STALE_TERM" || code === "SESSION_ENDED";
}
