export type NodeRole = "leader" | "follower" | "candidate" | "recovering" | "uninitialized";

/** The status that a node reports to its supervisor. */
export interface NodeSummary {
  readonly clusterId: string | null;
  readonly role: NodeRole;
  readonly term: number;
  /** The ID of the last leader known to this node. */
  readonly leader: string | null;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly warnings: readonly string[];
}

export type NodeMessage =
  /** Sent when the summary changes, at most twice per second. */
  | { readonly kind: "status"; readonly summary: NodeSummary }
  /** The node has served its first linearizable read. */
  | { readonly kind: "ready" }
  /** The last message of a failed node. `message` gives the cause and the remedy. */
  | { readonly kind: "failed"; readonly code: string; readonly message: string };

/** The supervisor sets this environment variable. Without it, a node does not use its parent's IPC channel. */
export const supervisedVariable = "QUORATE_SUPERVISED";
