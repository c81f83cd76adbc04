/** `cluster.node`, through which an application observes and controls its embedded node. */

import {
  AbortScope,
  type Cancel,
  type Clock,
  type Notice,
  notice,
  QuorateError,
  type Standing,
} from "@quorate/base";
import type { RequestOptions } from "@quorate/client";
import { memberRoleOf } from "@quorate/client/internal";
import { nodeIdOf } from "@quorate/raft";
import { checkNodeOptions } from "./options.ts";
import type { ObservableStatus, WordedStatus } from "./status/observable.ts";

/** What the embedded node knows about itself and its cluster. To ask all nodes, use `cluster.status()`. */
export interface NodeStatus {
  /** Undefined until the node belongs to a cluster. */
  readonly clusterId: string | undefined;
  /** The node's place in its cluster. */
  readonly standing: Standing;
  /** The node's role in Raft. A node is `recovering` after it has lost data. */
  readonly role: "leader" | "follower" | "candidate" | "recovering" | "uninitialized";
  /** The id of the Raft leader, to compare with `node.id`. Undefined if the node knows no leader. */
  readonly leader: string | undefined;
  /** The term of the Raft leader. It is not a fencing token. */
  readonly raftTerm: number;
  /** The index of the last log entry that the node knows to be committed. */
  readonly commitIndex: number;
  /** The index of the last log entry that the node has applied. */
  readonly appliedIndex: number;
  /** The ids of the voters in the node's newest configuration. */
  readonly voters: readonly string[];
  /** The ids of the members that replicate the log without a vote. */
  readonly learners: readonly string[];
  /** Why the node is not ready, or undefined if it is. */
  readonly notReadyReason: string | undefined;
  /** Problems that prevent the node from working normally. */
  readonly warnings: readonly Notice[];
}

/** The embedded node. */
export interface NodeControl {
  readonly id: string;
  /** The advertised address, with the port that was actually bound. */
  readonly address: string;
  /** The advertised URL of the etcd API, if the `etcd` option is set. */
  readonly etcdUrl: string | undefined;
  /**
   * True if the node does its share for the quorum, so that a deploy may stop the next replica. Use it in the readiness
   * probe. It has the meaning of `/readyz`, and asks no other node. If it is false, `status().notReadyReason` says why.
   */
  readonly isReady: boolean;
  /**
   * Resolves as soon as `isReady` is true. At the first start, that requires all `peers` to run. By default, the wait
   * has no time limit. Rejects with `TIMED_OUT` after `timeoutMs`, with `ABORTED` if `signal` aborts, with `CLOSED` if
   * the node is closed, and with the error of `closed` if the node stops on its own.
   */
  waitUntilReady(options?: RequestOptions): Promise<void>;
  /**
   * Returns the node's status. For a node in a worker or child process, the result is a cached copy. The copy is
   * updated when the node's readiness, standing, role, Raft term, leader or members change. The indexes and `warnings`
   * can be about a second old, even right after a write.
   */
  status(): NodeStatus;
  /**
   * Resolves when the node is closed. Rejects with the cause if the node stops on its own. For example, the error is
   * `REMOVED` if an operator removed the node, and `NODE_CRASHED` if its thread or process died.
   */
  readonly closed: Promise<void>;
}

/** A node in this thread, or the link to an isolated one. */
type ControlledNode = Omit<NodeControl, "isReady" | "waitUntilReady" | "status">;

interface WaitPorts {
  readonly clock: Clock;
  readonly hold?: (() => Cancel) | undefined;
}

const raftStatuses = new WeakMap<NodeControl, () => WordedStatus>();

function isReady(status: WordedStatus): boolean {
  return status.notReadyReason === undefined;
}

export function nodeControl(node: ControlledNode, status: ObservableStatus, ports: WaitPorts): NodeControl {
  const ended = new AbortController();
  void Promise.allSettled([node.closed]).then(() => ended.abort());
  const control: NodeControl = {
    ...node,
    get isReady() {
      return isReady(status.current());
    },
    waitUntilReady: (options) =>
      waitUntilReady(node, status, ports.clock, ended.signal, options).finally(ports.hold?.()),
    status: () => publicStatus(status.current()),
  };
  raftStatuses.set(control, status.current);
  return control;
}

/** Returns the whole status of the Raft node, for tests and benchmarks. Do not change it. */
export function raftStatusOf(node: NodeControl): WordedStatus {
  return raftStatuses.get(node)?.() as WordedStatus;
}

async function waitUntilReady(
  node: ControlledNode,
  status: ObservableStatus,
  clock: Clock,
  ended: AbortSignal,
  given: RequestOptions = {},
): Promise<void> {
  const { signal, timeoutMs = Infinity } = checkNodeOptions("node.waitUntilReady", given);
  using waiting = new AbortScope(signal, ended);
  if (timeoutMs < Infinity) waiting.onEnd(clock.after(timeoutMs, () => waiting.abort()));
  if (!waiting.ended && (await status.until(isReady, waiting))) return;
  if (signal?.aborted) {
    throw new QuorateError("ABORTED", "Aborted while waiting for the node to be ready.", {
      cause: signal.reason,
    });
  }
  if (!ended.aborted) {
    const { notReadyReason } = status.current();
    if (notReadyReason === undefined) return;
    const message = `Node ${node.id} was not ready within ${timeoutMs} ms. ${notReadyReason}`;
    throw new QuorateError("TIMED_OUT", message, { retryable: true });
  }
  await node.closed;
  throw new QuorateError("CLOSED", "This node is closed.");
}

function publicStatus(status: WordedStatus): NodeStatus {
  const { clusterId, standing, leader, term, commitIndex, appliedIndex, configuration, notReadyReason } =
    status;
  return {
    clusterId,
    standing,
    role: memberRoleOf({
      role: status.role,
      isRecovering: status.recoveryTarget !== undefined,
      hasCluster: clusterId !== undefined,
    }),
    leader: leader && nodeIdOf(leader),
    raftTerm: term,
    commitIndex,
    appliedIndex,
    voters: configuration?.voters.map(({ id }) => nodeIdOf(id)) ?? [],
    learners: configuration?.learners.map(({ id }) => nodeIdOf(id)) ?? [],
    notReadyReason,
    // A warning from another thread no longer converts to a string.
    warnings: status.warnings.map(({ code, message }) => notice(code, message)),
  };
}

export function stoppedMessage(reason: string): string {
  return `The embedded node stopped: ${reason}`;
}
