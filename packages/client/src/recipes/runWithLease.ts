/**
 * Runs work under a lease. The lease is released only after the work has settled, so that the work cannot
 * overlap with the next holder's work.
 */

import { type Clock, callListener, QuorateError } from "@quorate/base";
import type { Lease } from "../api/lease.ts";
import type { Work, WorkOptions } from "../api/recipes.ts";
import { LeaseLostError, lostDuringWork } from "../errors.ts";
import type { EnclosingWork } from "../supervision/enclosingWork.ts";
import { isTraced, traced, workChannel } from "../tracing.ts";

const closedDuringWork =
  "The client was closed while work was running under one of its leases. The work may have overlapped with " +
  "another holder. Give close() a longer timeoutMs, or stop the work first.";

export interface WorkPorts {
  readonly clock: Clock;
  /** Tracks running work for metrics, health checks and shutdown. */
  readonly workTracker: {
    track(lease: Lease): () => void;
    /** Replaces the signals of `lease`. `signal` must abort when the lease ends. */
    withSignal(lease: Lease, signal: AbortSignal): Lease;
    /** Makes the release of `lease` wait for `wait`, which must not reject. */
    beforeRelease(lease: Lease, wait: () => Promise<void>): void;
    /** Prepares a call of the application's work, whose writes `lease` fences. */
    enclose(lease: Lease, isCall: boolean): EnclosingWork;
    /** Returns the works that have started the current code. */
    enclosing(): readonly EnclosingWork[];
    /** A `close()` inside the work that it stops must not wait, because that work may wait for the call. */
    isInside(isOwn: (name: string) => boolean): boolean;
    /** Gives up the lease of work that does not stop. The lease is lost, not released. */
    abandon(lease: Lease): void;
  };
}

export type WorkOutcome<Result> =
  | { readonly kind: "done"; readonly result: Result }
  | { readonly kind: "failed"; readonly error: unknown }
  /**
   * The work may have overlapped with another holder, so its result is discarded. If the work threw an error, that
   * error becomes the `cause`.
   */
  | { readonly kind: "lost"; readonly error: LeaseLostError };

export async function runWithLease<Result>(
  ports: WorkPorts,
  lease: Lease,
  work: Work<Result>,
  options: WorkOptions,
): Promise<WorkOutcome<Result>> {
  try {
    return await runHeld(ports, lease, work, options);
  } finally {
    await lease[Symbol.asyncDispose]();
  }
}

/** Like `runWithLease`, but the caller releases the lease. */
export async function runHeld<Result>(
  { clock, workTracker }: WorkPorts,
  lease: Lease,
  work: Work<Result>,
  options: WorkOptions,
): Promise<WorkOutcome<Result>> {
  const hasSettled = workTracker.track(lease);
  const stopWatching = watchOverdue(clock, lease, options);
  try {
    const outcome = await settled(lease, work);
    return combineOutcome(outcome, lossOf(lease));
  } finally {
    hasSettled();
    stopWatching();
  }
}

async function settled<Result>(lease: Lease, work: Work<Result>): Promise<WorkOutcome<Result>> {
  try {
    lease.check();
    const result = await (isTraced(workChannel)
      ? traced(workChannel, { lease: lease.name, term: lease.term }, () => work(lease))
      : work(lease));
    return { kind: "done", result };
  } catch (error) {
    return { kind: "failed", error };
  }
}

/** Combines the outcome of the work with the state of its lease. */
function combineOutcome<Result>(
  outcome: WorkOutcome<Result>,
  loss: LeaseLostError | undefined,
): WorkOutcome<Result> {
  if (loss === undefined || loss.reason === "released") return outcome;
  const failure = outcome.kind === "failed" && !isSameLoss(loss, outcome.error) ? outcome : undefined;
  if (loss.reason !== "closed") return { kind: "lost", error: lostDuringWork(loss, failure?.error) };
  // The work's error is more informative than `CLOSED`.
  if (failure !== undefined) return failure;
  return {
    kind: "failed",
    error: new QuorateError("CLOSED", closedDuringWork, { outcome: "unknown", cause: loss }),
  };
}

/**
 * Returns true if `error` reports the loss of the same grant. If the work throws because it lost a different lease,
 * that counts as an ordinary error.
 */
function isSameLoss({ lease, term }: LeaseLostError, error: unknown): boolean {
  return error instanceof LeaseLostError && error.lease === lease && error.term === term;
}

/**
 * Returns the error for the loss of the lease, if it is lost. Compares the lease's deadline with the clock, because
 * `lease.signal` may not have aborted yet.
 */
function lossOf(lease: Lease): LeaseLostError | undefined {
  try {
    lease.check();
    return undefined;
  } catch (error) {
    if (error instanceof LeaseLostError) return error;
    throw error;
  }
}

function watchOverdue(clock: Clock, lease: Lease, options: WorkOptions): () => void {
  const { exitOnLossMs } = options;
  if (exitOnLossMs === undefined) return () => {};
  const { signal } = lease;
  let cancelTimer = (): void => {};
  const onLoss = (): void => {
    if (lease.status === "released") return;
    cancelTimer = clock.after(exitOnLossMs, () => callListener("exit", () => process.exit(1)));
  };
  signal.addEventListener("abort", onLoss, { once: true });
  return () => {
    signal.removeEventListener("abort", onLoss);
    cancelTimer();
  };
}
