/**
 * Runs work under a lease. The lease is released only after the work has settled, so that the work cannot
 * overlap with the next holder's work.
 */

import { type Clock, callListener, QuorateError } from "@quorate/base";
import type { Lease } from "@quorate/client-base";
import { isTraced, LeaseLostError, lostDuringWork, traced, workChannel } from "@quorate/client-base/internal";
import type { Work, WorkOptions } from "./api/recipes.ts";
import type { RecipeHost } from "./host.ts";

const closedDuringWork =
  "The client was closed while work was running under one of its leases. The work may have overlapped with " +
  "another holder. Give close() a longer timeoutMs, or stop the work first.";

export type WorkOutcome<Result> =
  | { readonly kind: "done"; readonly result: Result }
  | { readonly kind: "failed"; readonly error: unknown }
  /**
   * The work may have overlapped with another holder, so its result is discarded. If the work threw an error, that
   * error becomes the `cause`.
   */
  | { readonly kind: "lost"; readonly error: LeaseLostError };

export async function runWithLease<Result>(
  ports: RecipeHost,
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
  ports: RecipeHost,
  lease: Lease,
  work: Work<Result>,
  options: WorkOptions,
): Promise<WorkOutcome<Result>> {
  const hasSettled = ports.lease.use(lease);
  const stopWatching = watchOverdue(ports.clock, lease, options);
  try {
    const outcome = await settled(lease, work);
    return ports.lease.wasReleased(lease) ? outcome : combineOutcome(outcome, lossOf(lease));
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
  if (loss === undefined) return outcome;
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
