import { type ErrorInfo, QuorateError } from "@quorate/raft";

/** Why a lease is no longer held. */
export type LossReason =
  /** The session was not renewed within its TTL. */
  | "expired"
  /** The cluster that granted the lease was replaced, for example by a restore. */
  | "cluster-changed"
  /** The holder released the lease. */
  | "released"
  /** The client was closed, which releases all its leases. */
  | "closed"
  /** An administrator broke the lease. */
  | "revoked"
  /** A higher-ranked waiter took the lease. */
  | "preempted"
  /** No renewal was confirmed in time, because the cluster or the network was unavailable. */
  | "unreachable"
  /** The machine was suspended. */
  | "suspended"
  /** This process was paused or busy for too long. */
  | "stalled"
  /** The work did not call `progress()`, or a manual `renew()`, in time. */
  | "no-progress";

/**
 * Code `LEASE_LOST`. The loss is final: stop the work, and acquire the lease again to continue.
 *
 * If the call had already started a work function, the outcome is `unknown`, and `cause` is any other error that the
 * function threw. The outcome is also `unknown` for a fenced write in flight. Otherwise it is `none`.
 */
export class LeaseLostError extends QuorateError {
  readonly lease: string;
  readonly term: number;
  readonly reason: LossReason;

  constructor(
    lease: string,
    term: number,
    reason: LossReason,
    options: Pick<ErrorInfo, "cause" | "outcome"> = {},
  ) {
    super(
      "LEASE_LOST",
      `The lease ${JSON.stringify(lease)} (term ${term}) is no longer held: ${lossMessages[reason]}. ` +
        "Stop the work, and acquire the lease again to continue.",
      options,
    );
    this.name = "LeaseLostError";
    this.lease = lease;
    this.term = term;
    this.reason = reason;
  }
}

/** Returns the error for a loss after work has started. It is a copy, because the lease's signal shares `loss`. */
export function lostDuringWork(loss: LeaseLostError, cause?: unknown): LeaseLostError {
  return new LeaseLostError(loss.lease, loss.term, loss.reason, { outcome: "unknown", cause });
}

const lossMessages: Readonly<Record<LossReason, string>> = {
  expired: "its session expired",
  "cluster-changed": "the cluster that granted it was replaced",
  released: "this client released it",
  closed: "the client was closed",
  revoked: "it was broken by an administrator",
  preempted: "a higher-ranked waiter preempted it",
  unreachable: "no renewal was confirmed in time",
  suspended: "this machine was suspended past the deadline",
  stalled: "this process stalled past the deadline",
  "no-progress": "the work did not report progress or renew in time",
};
