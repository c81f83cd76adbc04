import type { Network } from "@quorate/base";
import type { NodeReport } from "@quorate/client";
import type { ProcessAction, ProcessState } from "./browser/model.ts";

export interface SupervisedNode {
  readonly phase: ProcessState;
  readonly isIsolated: boolean;
  /** The node's last report. The supervisor keeps it current only while some node is isolated. */
  readonly summary:
    | Pick<NodeReport, "role" | "raftTerm" | "commitIndex" | "appliedIndex" | "warnings">
    | undefined;
}

/** The `quorate cluster` command that started this process. The dashboard controls nodes through that command. */
export interface Supervision {
  /** Returns the state of each node's process, by node id. */
  states(): Readonly<Record<string, SupervisedNode>>;
  control(node: string, action: ProcessAction): void;
  /** Returns a network for the node `id` that has no connections between an isolated node and its peers. */
  wrap(network: Network, id: string, peers: Readonly<Record<string, string>>): Network;
}

let supervision: Supervision | undefined;

export function superviseProcess(by: Supervision): void {
  supervision = by;
}

export function processSupervision(): Supervision | undefined {
  return supervision;
}

export type { ProcessAction };
