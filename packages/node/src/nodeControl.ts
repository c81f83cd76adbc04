/** `cluster.node`, through which an application observes and controls its embedded node. */

import { AbortScope, type Cancel, type Clock, type Notice, notice, QuorateError, sleep } from "@quorate/base";
import type { RequestOptions } from "@quorate/client";
import type { NodeStatus } from "@quorate/raft";
import { checkNodeOptions } from "./options.ts";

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
   * updated when the node's readiness, standing, role, term, leader, configuration or connections to peers change.
   * Other fields, such as the indexes and `warnings`, can be about a second old, even right after a write.
   */
  status(): NodeStatus;
  /**
   * Resolves when the node is closed. Rejects with the cause if the node stops on its own. For example, the error is
   * `REMOVED` if an operator removed the node, and `NODE_CRASHED` if its thread or process died.
   */
  readonly closed: Promise<void>;
}

/** A node in this thread, or the link to an isolated one. */
interface ControlledNode extends Omit<NodeControl, "isReady" | "waitUntilReady"> {
  /** The whole list, if `status()` has only a part. A probe of the readiness does not need it. */
  readonly warnings?: () => readonly Notice[];
}

interface WaitPorts {
  readonly clock: Clock;
  readonly hold?: (() => Cancel) | undefined;
}

const readyPollMs = 20;

export function nodeControl({ warnings, ...node }: ControlledNode, ports: WaitPorts): NodeControl {
  const ended = new AbortController();
  void Promise.allSettled([node.closed]).then(() => ended.abort());
  return {
    ...node,
    get isReady() {
      return node.status().notReadyReason === undefined;
    },
    waitUntilReady: (options) =>
      waitUntilReady(node, ports.clock, ended.signal, options).finally(ports.hold?.()),
    // Return a copy, because the status contains the configuration object that Raft uses.
    status: () => cloneStatus(node.status(), warnings?.()),
  };
}

async function waitUntilReady(
  node: ControlledNode,
  clock: Clock,
  ended: AbortSignal,
  given: RequestOptions = {},
): Promise<void> {
  const { signal, timeoutMs = Infinity } = checkNodeOptions("node.waitUntilReady", given);
  const deadlineMs = clock.nowMs() + timeoutMs;
  using waiting = new AbortScope(signal, ended);
  while (!waiting.ended) {
    const { notReadyReason } = node.status();
    if (notReadyReason === undefined) return;
    if (clock.nowMs() >= deadlineMs) {
      const message = `Node ${node.id} was not ready within ${timeoutMs} ms. ${notReadyReason}`;
      throw new QuorateError("TIMED_OUT", message, { retryable: true });
    }
    await sleep(clock, readyPollMs, waiting);
  }
  if (signal?.aborted)
    throw new QuorateError("ABORTED", "Aborted while waiting for the node to be ready.", {
      cause: signal.reason,
    });
  await node.closed;
  throw new QuorateError("CLOSED", "This node is closed.");
}

/** Returns a deep copy. Unlike `structuredClone()`, it returns warnings that convert to strings. */
function cloneStatus(status: NodeStatus, warnings = status.warnings): NodeStatus {
  return { ...structuredClone(status), warnings: warnings.map(({ code, message }) => notice(code, message)) };
}

export function stoppedMessage(reason: string): string {
  return `The embedded node stopped: ${reason}`;
}
