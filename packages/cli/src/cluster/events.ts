/**
 * Supervisor events. `--json` prints them with `kind` renamed to `event`, so their fields are a public
 * interface.
 */
import type { WarningCode } from "@quorate/base";
import type { NodeRole } from "../node/supervisorLink.ts";

export interface StartedNode {
  readonly id: string;
  readonly pid: number | null;
  readonly endpoint: string;
}

/** A node's latest reported status. If no current report exists, `role` is the state of the node's process. */
export interface NodeView extends StartedNode {
  readonly role: NodeRole | "starting" | "restarting" | "paused" | "stopped" | "failed";
  readonly raftTerm: number | null;
  readonly commitIndex: number | null;
  readonly appliedIndex: number | null;
  /** The highest commit index of any node, minus this node's applied index. */
  readonly lag: number | null;
}

export type SupervisorEvent =
  | { readonly kind: "starting"; readonly nodes: readonly StartedNode[]; readonly dataDir: string }
  | {
      readonly kind: "ready";
      readonly endpoints: readonly string[];
      readonly nodes: readonly StartedNode[];
      readonly dataDir: string;
      readonly clusterId: string | null;
      readonly leader: string;
      readonly raftTerm: number;
    }
  | { readonly kind: "leader"; readonly id: string; readonly raftTerm: number }
  | { readonly kind: "status"; readonly nodes: readonly NodeView[] }
  /** A problem that prevents a running node from participating. */
  | { readonly kind: "warning"; readonly id: string; readonly code: WarningCode; readonly message: string }
  | { readonly kind: "log"; readonly id: string; readonly line: string }
  | {
      readonly kind: "exit";
      readonly id: string;
      readonly pid: number | null;
      readonly code: number | null;
      readonly signal: string | null;
      /** The node's failure message or last log line. */
      readonly message: string | null;
    }
  | { readonly kind: "restart"; readonly id: string; readonly pid: number | null; readonly attempt: number }
  /** The failure is permanent, so the node will not be restarted. */
  | { readonly kind: "failed"; readonly id: string; readonly message: string; readonly nodesLeft: number }
  | { readonly kind: "stopping" }
  | { readonly kind: "stopped" };
