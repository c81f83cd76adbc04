import { QuorateError } from "@quorate/base";
import type { Lifecycle } from "../../ports/index.ts";

const maxBacklog = 65_536;

/** Why the core is not running yet, for each lifecycle state. */
export const notRunningReason: Readonly<Record<Lifecycle["kind"], string>> = {
  uninitialized:
    "This node does not belong to a cluster yet. It is waiting for all its peers, and for bootstrapDelayMs.",
  metadataLost: "This node lost its cluster metadata and is waiting for a member to send it.",
  initialized: "This node is starting, and may be restoring its newest snapshot. Try again shortly.",
};

/** Returns an error if the node cannot accept a request. `driver` is undefined until the core runs. */
export function requestRefusal(
  driver: { readonly backlog: number } | undefined,
  lifecycle: Lifecycle["kind"],
  isClosed: boolean,
): QuorateError | undefined {
  if (isClosed) return new QuorateError("CLOSED", "This node is closed.");
  if (driver === undefined) {
    return new QuorateError("UNAVAILABLE", notRunningReason[lifecycle], { retryable: true });
  }
  if (driver.backlog <= maxBacklog) return undefined;
  const message = "This node has too many queued requests. Try again later.";
  return new QuorateError("OVERLOADED", message, { retryable: true });
}
