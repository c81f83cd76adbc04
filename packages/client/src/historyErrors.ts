import { type Outcome, QuorateError } from "@quorate/raft";

/**
 * Returns the error for a request that refers to a cluster that another cluster has replaced. Session ids, revisions
 * and terms have a meaning only in the cluster that issued them.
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
  /** The first revision that was not delivered. A new watch can start there until it is compacted. */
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
