/** The error that says that a lease is not held any more: the one that its holder branches on. */
import { type ErrorFacts, QuorateError } from "@quorate/raft";

/** Why a lease is not held any more. */
export type LossReason =
  /** Its session was ended by the cluster, which had not heard of it for its time to live. */
  | "expired"
  /** The cluster that granted the lease was replaced, for example by a restore. */
  | "cluster-changed"
  /** Its holder gave it back. */
  | "released"
  /** Its cluster object was closed, which gives all leases back. */
  | "closed"
  /** An administrator broke it. */
  | "revoked"
  /** One that comes before its holder took it. */
  | "preempted"
  /** No renewal was confirmed in time: the cluster, or the way to it, was not there. */
  | "unreachable"
  /** The machine slept. */
  | "suspended"
  /** This process stood still, or was kept busy, for too long. */
  | "stalled"
  /** Its work reported no progress, or was to renew it itself and did not. */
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
    facts: Pick<ErrorFacts, "cause" | "outcome"> = {},
  ) {
    super(
      "LEASE_LOST",
      `The lease ${JSON.stringify(lease)} of term ${term} is not held any more: ${words[reason]}. ` +
        "Stop what needs it; it may go on only under a lease that is acquired again.",
      facts,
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

const words: Readonly<Record<LossReason, string>> = {
  expired: "its session was ended, since the cluster had not heard of it for its time to live",
  "cluster-changed": "the cluster that granted it was replaced",
  released: "it was released here",
  closed: "its cluster object was closed",
  revoked: "it was broken by an administrator",
  preempted: "one that comes before its holder took it",
  unreachable: "no renewal was confirmed in time",
  suspended: "this machine slept past its deadline",
  stalled: "this process stood still past its deadline",
  "no-progress": "its work reported no progress, or did not renew it",
};
