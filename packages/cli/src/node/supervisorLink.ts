/**
 * The IPC channel from a node to its supervisor, the `quorate cluster` process that started it. If the supervisor exits
 * for any reason, the channel closes and the node stops. Status reporting must use little CPU time in an idle node.
 */

import type { Clock, Notice } from "@quorate/base";
import {
  type ProcessAction,
  type SupervisedNode,
  superviseProcess,
} from "@quorate/node/internal/supervision";
import { Partition } from "./partition.ts";

const reportIntervalMs = 500;
/** This timeout lets a node exit even if its supervisor is suspended and does not read the channel. */
const sendTimeoutMs = 1_000;

export interface SupervisorLink {
  /** Resolves when the supervisor is gone. */
  readonly gone: Promise<void>;
  /** Resolves when the message has been sent, or when sending has failed or timed out. */
  send(message: NodeMessage): Promise<void>;
}

/** Returns undefined if this process has no supervisor. */
export function supervisorLink(): SupervisorLink | undefined {
  if (process.env[supervisedVariable] === undefined || process.send === undefined) return undefined;
  const gone = new Promise<void>((resolve) => {
    if (!process.connected) resolve();
    process.once("disconnect", resolve);
  });
  const send = (message: NodeMessage): Promise<void> =>
    new Promise((resolve) => {
      setTimeout(resolve, sendTimeoutMs).unref();
      if (!process.connected || process.send === undefined) resolve();
      // Ignore a send error, which means that the channel is closing. `gone` resolves when the channel has closed.
      else process.send(message, undefined, {}, () => resolve());
    });
  let states: ProcessStates = {};
  const partition = new Partition();
  process.on("message", (message) => {
    if (message === "SIGTERM") return void process.emit(message);
    states = message as ProcessStates;
    partition.isolate(Object.keys(states).filter((id) => states[id]?.isIsolated));
  });
  superviseProcess({
    states: () => states,
    control: (node, action) => void send({ kind: "control", node, action }),
    wrap: (...given) => partition.wrap(...given),
  });
  return { gone, send };
}

/**
 * Polls the node's summary periodically and sends it whenever it has changed. Returns a function that triggers an extra
 * poll immediately.
 */
export function reportStatus(
  link: SupervisorLink,
  read: () => NodeSummary,
  wallNowMs: () => number,
  clock: Pick<Clock, "after">,
): () => void {
  let last = "";
  const poll = (): void => {
    const summary = read();
    const text = JSON.stringify(summary);
    if (text !== last) void link.send({ kind: "status", summary });
    last = text;
  };
  const pollAndReschedule = (): void => {
    poll();
    // All local nodes poll at the same instants, so that their commit and applied indexes are comparable.
    clock.after(reportIntervalMs - (wallNowMs() % reportIntervalMs), pollAndReschedule);
  };
  pollAndReschedule();
  return poll;
}

export type NodeRole = "leader" | "follower" | "candidate" | "recovering" | "uninitialized";

/** The status that a node reports to its supervisor. */
export interface NodeSummary {
  readonly clusterId: string | null;
  readonly role: NodeRole;
  readonly raftTerm: number;
  /** The ID of the last leader known to this node. */
  readonly leader: string | null;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly warnings: readonly Notice[];
}

/** The message from the supervisor: the state of each process, by node id. On Windows, "SIGTERM" is one too. */
export type ProcessStates = Readonly<Record<string, SupervisedNode>>;

export type NodeMessage =
  /** An administrator pressed a button in the dashboard. */
  | { readonly kind: "control"; readonly node: string; readonly action: ProcessAction }
  /** Sent when the summary changes, at most twice per second. */
  | { readonly kind: "status"; readonly summary: NodeSummary }
  /** The node has served its first linearizable read. */
  | { readonly kind: "ready" }
  /** The last message of a failed node. `message` gives the cause and the remedy. */
  | { readonly kind: "failed"; readonly code: string; readonly message: string };

/** The supervisor sets this environment variable. Without it, a node does not use its parent's IPC channel. */
export const supervisedVariable = "QUORATE_SUPERVISED";
