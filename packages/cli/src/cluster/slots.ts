import type { NodeMessage, NodeSummary } from "../node/nodeMessages.ts";
import type { NodeProcess, NodeSpec } from "./nodeProcess.ts";
import type { NodeView } from "./supervisorEvents.ts";

export interface Slot {
  readonly spec: NodeSpec;
  phase: "running" | "restarting" | "stopped" | "failed";
  /** Undefined while the node is not running. */
  process: NodeProcess | undefined;
  /** Whether this process has served a linearizable read. */
  isReady: boolean;
  summary: NodeSummary | undefined;
  failure: Extract<NodeMessage, { kind: "failed" }> | undefined;
  /** The last line of standard error. */
  lastLogLine: string | undefined;
  startedMs: number;
  /** The number of restarts since the backoff was reset. */
  attempt: number;
  /** Set if the node will not be restarted. */
  exitCode: number | undefined;
  cancelRestart: () => void;
}

export function nodeViews(slots: readonly Slot[]): readonly NodeView[] {
  const committed = Math.max(0, ...slots.map(({ summary }) => summary?.commitIndex ?? 0));
  return slots.map(({ spec, phase, process, summary }) => {
    const isKnown = phase === "running" && summary !== undefined;
    return {
      id: spec.id,
      pid: process?.pid ?? null,
      endpoint: spec.endpoint,
      role: phase === "running" ? (summary?.role ?? "starting") : phase,
      term: isKnown ? summary.term : null,
      commitIndex: isKnown ? summary.commitIndex : null,
      appliedIndex: isKnown ? summary.appliedIndex : null,
      lag: isKnown ? Math.max(0, committed - summary.appliedIndex) : null,
    };
  });
}
