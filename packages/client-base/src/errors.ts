import { brandErrorClass, type ErrorInfo, type Outcome, QuorateError } from "@quorate/base";

/** Thrown if the condition of a write is not met. Code `CONFLICT`, outcome `none`. */
export class ConflictError extends QuorateError {
  static {
    brandErrorClass(ConflictError, "ConflictError");
  }

  /** The key's `modRevision` when the write was rejected, or 0 if the key did not exist. */
  readonly currentRevision: number;

  constructor(message: string, currentRevision: number) {
    super("CONFLICT", message);
    this.name = "ConflictError";
    this.currentRevision = currentRevision;
  }
}

/** `bytes` is missing if the input was refused before it was measured. */
export function tooLarge(what: string, maxBytes: number, bytes?: number): QuorateError {
  return new QuorateError(
    "TOO_LARGE",
    `The ${what} has ${bytes ?? "too many"} bytes; at most ${maxBytes} are allowed.`,
  );
}

/**
 * Returns the error for a request that refers to a replaced cluster. Session ids, revisions and lease terms
 * are valid only in the cluster that issued them.
 */
export function clusterChanged(expected: string, actual: string, outcome: Outcome = "none"): QuorateError {
  const effect = outcome === "unknown" ? " The request may have taken effect in the previous cluster." : "";
  return new QuorateError(
    "CLUSTER_CHANGED",
    `Cluster ${expected} was replaced by cluster ${actual}, for example by a restore.${effect} ` +
      "Read the current state and start again.",
    { retryable: true, outcome },
  );
}

/** Thrown if the requested revision has been compacted. Code `COMPACTED`, outcome `none`. */
export class CompactedError extends QuorateError {
  static {
    brandErrorClass(CompactedError, "CompactedError");
  }

  /** The oldest readable revision. A watch can start at the revision after it. */
  readonly oldestRevision: number;

  constructor(wanted: string, oldestRevision: number) {
    super(
      "COMPACTED",
      `History before revision ${oldestRevision} has been compacted, but ${wanted}. ` +
        "Read the current state and continue from its revision.",
    );
    this.name = "CompactedError";
    this.oldestRevision = oldestRevision;
  }
}

/** Thrown if a watch is consumed too slowly and is about to miss events. Code `OVERFLOW`, outcome `none`. */
export class OverflowError extends QuorateError {
  static {
    brandErrorClass(OverflowError, "OverflowError");
  }

  /**
   * The first revision that was not delivered. A new watch can start at this revision, as long as the revision has not
   * been compacted.
   */
  readonly resumeFrom: number;

  constructor(resumeFrom: number) {
    super(
      "OVERFLOW",
      "The watch fell too far behind, and its next events are about to be compacted. " +
        `Resume from revision ${resumeFrom} and read faster, or keep more history.`,
      { retryable: true },
    );
    this.name = "OverflowError";
    this.resumeFrom = resumeFrom;
  }
}

/** Why a lease is no longer held. */
export type LossReason =
  /** The session was not renewed within its TTL. */
  | "expired"
  /** The cluster that granted the lease was replaced, for example by a restore. */
  | "clusterChanged"
  /** The holder released the lease. */
  | "released"
  /** The client was closed, which releases all its leases. */
  | "closed"
  /** The embedded node failed or was removed, which also closes its client. */
  | "nodeStopped"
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
  /** The lease's health check failed. */
  | "unhealthy"
  /** The work function did not call `progress()` in time, or renewal is manual and `renew()` was not called in time. */
  | "noProgress";

/**
 * Thrown if a lease is no longer held. Code `LEASE_LOST`. The loss is final: stop the work, and acquire the lease again
 * to continue.
 *
 * If the call had already started a work function, the outcome is `unknown`. If that function threw a different error,
 * `cause` is that error. The outcome is also `unknown` if a fenced write was in flight. In all other cases, the outcome
 * is `none`.
 */
export class LeaseLostError extends QuorateError {
  static {
    brandErrorClass(LeaseLostError, "LeaseLostError");
  }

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

/**
 * Returns the error for a lease that was lost after work started. Copies `loss` instead of modifying it, because `loss`
 * is also the abort reason of the lease's signal.
 */
export function lostDuringWork(loss: LeaseLostError, cause?: unknown): LeaseLostError {
  return new LeaseLostError(loss.lease, loss.term, loss.reason, { outcome: "unknown", cause });
}

const lossMessages: Readonly<Record<LossReason, string>> = {
  expired: "its session expired",
  clusterChanged: "the cluster that granted it was replaced",
  released: "this client released it",
  closed: "the client was closed",
  nodeStopped: "the embedded node stopped",
  revoked: "it was broken by an administrator",
  preempted: "a higher-ranked waiter preempted it",
  unreachable: "no renewal was confirmed in time",
  suspended: "this machine was suspended past the deadline",
  stalled: "this process stalled past the deadline",
  unhealthy: "its health check failed",
  noProgress: "the work did not report progress or renew in time",
};

/** An external resource sees only a number, so it cannot tell a lost lease from terms of different origins. */
const externalAdvice =
  "If the lease or message was lost, stop the work. " +
  "Otherwise, this resource gets terms that cannot be compared: message.term orders only the deliveries " +
  "of one message, and other terms only the holders of one exclusive lock, election, schedule, shard or once() key. " +
  "Use a separate resource or row for each of them, such as one per message.id, or take one lock for the shared " +
  "resource and pass its term.";

/**
 * Thrown if a fenced operation uses an outdated term. Code `STALE_TERM`, outcome `none`, not retryable. The
 * lease is permanently lost: stop the work and acquire the lease again. A resource outside the cluster also throws it
 * if it gets the terms of different leases or messages, which cannot be compared.
 */
export class StaleTermError extends QuorateError {
  static {
    brandErrorClass(StaleTermError, "StaleTermError");
  }

  readonly resource: string;
  /** The rejected term. */
  readonly term: number;
  /**
   * The highest lease term that the resource has seen. For the key-value store, this is the lease's current
   * term, or 0 if the lease is free. The value is undefined for a write that runs as a transaction, and for the
   * answer to a message, because their responses do not include it. So it is if the client refuses a write itself.
   */
  readonly highest: number | undefined;

  constructor(resource: string, term: number, highest: number | undefined, why?: string, advice?: string) {
    super(
      "STALE_TERM",
      `Stale term ${term} for ${JSON.stringify(resource)}: ${why ?? `another holder has already used term ${highest}`}. ` +
        "Nothing was written. " +
        (advice ?? (why === undefined ? externalAdvice : "Stop the work and acquire the lease again.")),
    );
    this.name = "StaleTermError";
    this.resource = resource;
    this.term = term;
    this.highest = highest;
  }
}
