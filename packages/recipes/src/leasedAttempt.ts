/** Runs one attempt of a leader's or a shard's work. The work learns from `lease.signal` to stop, for any reason. */

import { AbortScope, errorCode, onAbort, propertiesOf, QuorateError } from "@quorate/base";
import type { Lease, LossReason } from "@quorate/client-base";
import { LeaseLostError, lostDuringWork } from "@quorate/client-base/internal";
import type { JobOptions, Work, WorkOptions } from "./api/recipes.ts";
import type { RecipePorts } from "./recipe.ts";
import { runHeld, type WorkOutcome } from "./runWithLease.ts";
import { runAttempt } from "./supervision/attempt.ts";
import type { AttemptLog } from "./supervision/attemptLog.ts";
import type { Verdict } from "./supervision/attemptRecord.ts";
import type { SupervisedTask } from "./supervision/task.ts";

interface LeasedAttemptOptions extends JobOptions, WorkOptions {
  readonly task: SupervisedTask<string>;
  readonly log: AttemptLog;
  readonly signal?: AbortSignal | undefined;
  /** Asks the work to return. */
  readonly stop: AbortSignal;
  /** How long the work may continue after any request to return. By default, a handover has no limit. */
  readonly handoverTimeoutMs?: number;
}

export type LeasedEnd<Result> = (
  | WorkOutcome<Result>
  /** The work did not start, or it threw only because it was asked to stop. */
  | { readonly kind: "stopped"; readonly error: unknown }
) & {
  readonly hasTimedOut?: boolean;
  /** What the work has started may still run, so another attempt would do the job twice. */
  readonly hasReturnedEarly?: boolean;
};

/** The work can cause these losses. The others result from an outage or from an operator's decision. */
const verdictByLoss: Partial<Record<LossReason, "crashed" | "failed">> = {
  expired: "crashed",
  stalled: "crashed",
  unhealthy: "failed",
  noProgress: "failed",
};

/** Reports a failure, and ends `lease` before it settles. Rejects only if the attempt could not be counted. */
export async function runLeasedAttempt<Result>(
  ports: RecipePorts,
  lease: Lease,
  options: LeasedAttemptOptions,
  work: Work<Result>,
): Promise<LeasedEnd<Result>> {
  const { task, log, stop } = options;
  await using _held = lease;
  const asked = new AbortScope(lease.signal, stop, lease.handoverSignal);
  let recording: Promise<void> | undefined;
  const record = (verdict: Verdict, hasTimedOut?: boolean): Promise<void> => {
    const crash = verdict.kind === "excused" || verdict.kind === "shutDown" ? task.crash : undefined;
    recording ??= log.end(lease, crash ? { kind: "crashed", ...crash } : verdict, hasTimedOut);
    return recording;
  };
  try {
    await log.begin(lease, asked.signal);
  } catch (error) {
    await record({ kind: "excused" });
    lease.check();
    if (asked.ended) return { kind: "stopped", error: undefined };
    throw error;
  }
  // Record a shutdown at its start, because the client may be closed by the time the work returns.
  const cancel = onAbort(task.stopping, () => void record({ kind: "shutDown" }));
  // A leader can resign while its work runs. The next one would take an attempt without an end for a crash.
  const jobLease = ports.lease.forJob(lease, asked.signal, () => {
    if (recording !== undefined) return recording;
    const error: unknown = asked.signal.reason;
    return errorCode(error) === "TIMED_OUT" ? record({ kind: "failed", error }, true) : log.resign(lease);
  });
  const end = await supervise(ports, lease, options, asked, () => work(jobLease)).finally(cancel);
  let verdict: Verdict = { kind: "excused" };
  if (end.kind === "failed" && !(task.stopping.aborted && errorCode(end.error) === "CLOSED")) verdict = end;
  if (end.kind === "lost") verdict = { ...end, kind: verdictByLoss[end.error.reason] ?? "excused" };
  const cause = end.kind === "lost" && !isInterruption(end.error.cause) ? end.error.cause : undefined;
  if (cause !== undefined || verdict.kind === "failed" || verdict.kind === "crashed") {
    task.reportFailure(cause ?? ("error" in verdict ? verdict.error : undefined), log.options.shard);
  }
  const recorded = record(verdict, end.hasTimedOut);
  if (lease.remainingMs() > 0) await recorded;
  return end;
}

async function supervise<Result>(
  ports: RecipePorts,
  lease: Lease,
  options: LeasedAttemptOptions,
  asked: AbortScope,
  work: () => Result | Promise<Result>,
): Promise<LeasedEnd<Result>> {
  const { task, runTimeoutMs, handoverTimeoutMs: stopTimeoutMs } = options;
  const lost = lease.signal;
  const signals = [stopTimeoutMs === undefined ? lost : asked.signal, options.signal];
  let running: Promise<WorkOutcome<Result>> | undefined;
  let hasReturnedEarly = false;
  const enclosed = ports.lease.enclose(lease, false);
  const revoke = (why: string): void => enclosed.revoke(why);
  // Work that throws or returns early may have left a timer running, and its role is about to pass on.
  const untilAsked = async (): Promise<Result> => {
    try {
      const result = await work();
      hasReturnedEarly = !asked.ended && lease.remainingMs() > 0;
      if (hasReturnedEarly) revoke("the work returned before its signal aborted");
      return result;
    } catch (error) {
      revoke("the work has thrown an error");
      throw error;
    }
  };
  const end = await runAttempt(task, { signals, runTimeoutMs, stopTimeoutMs, revoke }, async (signal) => {
    if (asked.ended) return;
    const cancel = onAbort(signal, () => asked.abort(signal.reason));
    running = runHeld(ports, lease, () => enclosed.run(untilAsked), options);
    await running.finally(cancel);
  });
  if (running === undefined) return { kind: "stopped", error: undefined };
  if (end.isAbandoned) ports.lease.abandon(lease);
  if (hasReturnedEarly) return { kind: "failed", error: returnedEarly(options), hasReturnedEarly };
  if (end.kind === "failed") return { ...end, hasTimedOut: true };
  if (!end.isAbandoned || lease.status === "released") {
    const outcome = await running;
    if (outcome.kind !== "failed" || !asked.ended) return outcome;
    const isStop = outcome.error === asked.signal.reason || isInterruption(outcome.error);
    return isStop ? { ...outcome, kind: "stopped" } : outcome;
  }
  if (asked.signal.reason === lost.reason) return { kind: "lost", error: lostDuringWork(lost.reason) };
  const message = `The work under lease ${JSON.stringify(lease.name)} did not stop in time. The lease has ended.`;
  return { kind: "failed", error: new QuorateError("TIMED_OUT", message, { outcome: "unknown" }) };
}

function returnedEarly({ task, log }: LeasedAttemptOptions): QuorateError {
  const { shard } = log.options;
  const [subject, signal] =
    shard === undefined
      ? [task.subject, "lease.signal"]
      : [`shard ${JSON.stringify(shard)} of the ${task.subject}`, "shard.signal"];
  const message =
    `The work of the ${subject} returned before its signal aborted. A timer or a consumer that it has started would ` +
    `run beside the next holder, so this process has stopped taking the role. Keep working until ${signal} aborts, ` +
    "then stop what you started, and return. For work that ends by itself, use lock(name).run() or once().";
  return new QuorateError("INVALID_STATE", message, { outcome: "unknown" });
}

export function isCountedLoss(error: unknown): boolean {
  return error instanceof LeaseLostError && error.reason in verdictByLoss;
}

/** Returns whether the error only reports an aborted signal or the end of the lease. */
function isInterruption(error: unknown): boolean {
  const { name, code } = propertiesOf(error);
  return name === "AbortError" || code === "ABORTED" || code === "STALE_TERM" || code === "SESSION_ENDED";
}
