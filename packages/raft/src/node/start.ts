import { isNodeId, maxVoters, memberId, type NodeId } from "../core/index.ts";
import { QuorateError } from "../errors.ts";
import type { PeerAddress } from "../ports/birthMessages.ts";
import type { Clock, Logger, LogStore, Random, StateMachine, Transport } from "../ports/index.ts";
import { guardLogger } from "./callbacks.ts";
import type { CoreObserver } from "./coreDriver.ts";
import { type RaftOptions, resolveRaftOptions } from "./options.ts";
import type { RaftNode } from "./raftNode.ts";
import { RunningNode } from "./runningNode.ts";

export interface StartOptions<Result> {
  readonly nodeId: string;
  /** The address of every node, including this one. The list must be complete only for the first start. */
  readonly peers: Readonly<Record<string, string>>;
  /**
   * Id of the existing cluster that this node was added to. The node waits for a member to contact it instead
   * of bootstrapping, and `peers` lists only this node. Ignored if the node is already initialized.
   */
  readonly joins?: string;
  /** The address that this node advertises. */
  readonly address: string;
  /** An open log store for `nodeId`. The node closes it. */
  readonly log: LogStore;
  /** The node starts and closes the transport. */
  readonly transport: Transport;
  readonly machine: StateMachine<Result>;
  readonly clock: Clock;
  /** Milliseconds of scheduled work per event-loop turn. At least one step runs. Default: 5. */
  readonly turnBudgetMs?: number | undefined;
  readonly random: Random;
  readonly options?: RaftOptions;
  readonly logger?: Logger;
  readonly observer?: CoreObserver;
}

/**
 * Starts a node. Throws `INVALID_OPTIONS` or `WRONG_DIRECTORY`.
 *
 * If the log store, the state machine or an invariant fails later, the node stops and `closed` rejects. It
 * never exits the process.
 */
export function startNode<Result>(options: StartOptions<Result>): RaftNode<Result> {
  const resolved = resolveRaftOptions(options.options);
  const peers = resolvePeers(options);
  const { identity } = options.log;
  if (identity.nodeId !== options.nodeId) {
    throw new QuorateError(
      "WRONG_DIRECTORY",
      `The data directory belongs to node ${identity.nodeId}, not to ${options.nodeId}. ` +
        "Start each node with its own directory.",
    );
  }
  const node = new RunningNode<Result>({
    ...options,
    self: memberId(identity.nodeId, identity.incarnation),
    configuredPeers: peers,
    joins: options.joins,
    resolved,
    logger: guardLogger(options.logger),
    observer: options.observer ?? {},
  });
  node.start();
  return node;
}

function resolvePeers(options: {
  nodeId: string;
  peers: Readonly<Record<string, string>>;
}): readonly PeerAddress[] {
  const { nodeId, peers } = options;
  const names = Object.keys(peers).sort();
  for (const name of [nodeId, ...names]) {
    if (!isNodeId(name)) {
      throw new QuorateError(
        "INVALID_OPTIONS",
        `${JSON.stringify(name)} is not a valid node id. Use 1 to 63 letters, digits, - and _, ` +
          "starting with a letter or digit.",
      );
    }
  }
  if (!names.includes(nodeId)) {
    throw new QuorateError(
      "INVALID_OPTIONS",
      `peers must include this node (${nodeId}), but lists ${names.join(", ") || "no nodes"}.`,
    );
  }
  if (names.length > maxVoters) {
    throw new QuorateError(
      "INVALID_OPTIONS",
      `${names.length} nodes are listed, but at most ${maxVoters} can vote.`,
    );
  }
  return names.map((name) => ({ nodeId: name as NodeId, address: peers[name] as string }));
}
