/** The errors that the server sends to clients. */

import { QuorateError, release } from "@quorate/base";
import { type Failure, failure } from "@quorate/protocol";

/** Wraps an unexpected error. Such an error indicates a bug in this node, so the outcome of the request is unknown. */
export function asQuorateError(error: unknown): QuorateError {
  if (error instanceof QuorateError) return error;
  return new QuorateError(
    "INVARIANT_VIOLATED",
    `Internal error while handling the request: ${String(error)}.`,
    {
      outcome: "unknown",
      cause: error,
    },
  );
}

/** Converts an error to its wire form. `CLOSED` becomes retryable, because another node can serve the request. */
export function failureOf(error: QuorateError, nodeName: string, leaderEndpoint: string): Failure {
  const { code, message, outcome } = error;
  const retryable = error.retryable || code === "CLOSED";
  return failure({ code, message: `Node ${nodeName}: ${message}`, retryable, outcome }, leaderEndpoint);
}

/** See `RaftNode.hasCaughtUp`. */
export function notCaughtUp(): QuorateError {
  const message =
    "This node has not caught up with a leader since it started, so it serves no local reads yet.";
  return new QuorateError("UNAVAILABLE", message, { retryable: true });
}

export function notLeader(): QuorateError {
  return new QuorateError("NOT_LEADER", "This node is not the leader.", {
    retryable: true,
  });
}

/** Returns the error for a request or a command that a later release may understand. */
export function unknownRequest(): QuorateError {
  const message =
    `This node runs Quorate ${release}, which does not know this request or one of its options. ` +
    "Upgrade all nodes to the client's release, and try again.";
  return new QuorateError("UPGRADE_PENDING", message, { retryable: true });
}
