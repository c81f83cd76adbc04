/** What a node is started with: its peers and its ports. */
import { type Clock, invalidArgument, type Logger, type Random } from "@quorate/base";
import { isNodeId, type MemberId, maxVoters, type NodeId } from "../core/index.ts";
import type { LogStore, MachinePort, MemberRequests, PeerAddress, Transport } from "../ports/index.ts";
import type { CoreObserver } from "./driver/coreDriver.ts";
import type { Features } from "./features.ts";
import type { RaftOptions, ResolvedRaftOptions } from "./options.ts";
import type { LocalStatus } from "./raftNode.ts";

/** Lets a node ask the members to add or remove it, and whether it is still one of them. */
export interface MembershipOptions {
  readonly requests: MemberRequests;
  /** If set, a node without data never bootstraps. It asks to join, and stops if it is refused or gets no answer. */
  readonly seeds: readonly string[] | undefined;
  /** The members that the previous incarnation knew, if this node is joining again. */
  readonly formerMembers?: readonly PeerAddress[] | undefined;
  /**
   * If set, a node without data always looks for an existing cluster. `peers` may then omit this node, which rules out
   * a bootstrap, and may list more nodes than the maximum number of voters.
   */
  readonly autopilot?: AutopilotHooks | undefined;
}

interface AutopilotHooks {
  /** How long the coordinator of a bootstrap waits for an existing cluster, once it is known to be reachable. */
  readonly bootstrapDelayMs: number;
  /** Returns false if a stopping node need not ask the leader to move its vote. */
  mayHandOver(status: LocalStatus): boolean;
  /** Must close this node, and start one with an empty directory and with these `formerMembers`. */
  rejoin(members: readonly PeerAddress[]): void;
}

export interface StartOptions<Result> {
  readonly nodeId: string;
  /**
   * The address of every node, including this one. The list must be complete at the first start. At later starts, it
   * may omit other nodes.
   */
  readonly peers: Readonly<Record<string, string>>;
  /**
   * Id of the existing cluster that this node was added to. If this option is set, the node does not bootstrap, but
   * waits for a member to contact it. `peers` then lists only this node. The option is ignored if the node is already
   * initialized.
   */
  readonly joins?: string | undefined;
  readonly membership?: MembershipOptions | undefined;
  /**
   * If false, the node neither coordinates a bootstrap nor promises to take part in one. The setting is not stored, so
   * the same directory can bootstrap after a restart without it. Default: true.
   */
  readonly bootstrap?: boolean | undefined;
  /** True if this node listens at exactly `address`, so that no proxy or name can make it reachable late. */
  readonly isBound?: boolean | undefined;
  /** See `PeerHello.isVolatile`. */
  readonly isVolatile?: boolean | undefined;
  /** The address that this node advertises. */
  readonly address: string;
  /** An open log store for `nodeId`. The node closes the store when it shuts down. */
  readonly log: LogStore;
  /** The node starts and closes the transport. */
  readonly transport: Transport;
  readonly machine: MachinePort<Result>;
  readonly features?: Features;
  readonly clock: Clock;
  /**
   * The time limit for scheduled work in each event-loop turn, in milliseconds. At least one step of that work runs in
   * each turn. Default: 5.
   */
  readonly turnBudgetMs?: number | undefined;
  readonly random: Random;
  readonly options?: RaftOptions;
  readonly logger?: Logger;
  readonly observer?: CoreObserver | undefined;
  /**
   * Called with each `NodeEvent`, and when the readiness has changed. It is not called if only
   * indexes, times or warnings have changed. It must not throw.
   */
  readonly statusChanged?: ((change: "event" | "readiness") => void) | undefined;
}

/** `StartOptions` after validation, with the defaults applied. */
export interface RunningOptions<Result>
  extends Omit<StartOptions<Result>, "options" | "logger" | "observer"> {
  readonly self: MemberId;
  readonly configuredPeers: readonly PeerAddress[];
  readonly resolved: ResolvedRaftOptions;
  readonly logger: Logger;
  readonly observer: CoreObserver;
}

export function resolvePeers({
  nodeId,
  peers,
  membership,
}: Pick<StartOptions<unknown>, "nodeId" | "peers" | "membership">): readonly PeerAddress[] {
  const names = Object.keys(peers).sort();
  for (const name of [nodeId, ...names]) {
    if (!isNodeId(name)) {
      throw invalidArgument(
        `${JSON.stringify(name)} is not a valid node id. Use 1 to 63 letters, digits, - and _, ` +
          "starting with a letter or digit.",
      );
    }
  }
  if (!names.includes(nodeId) && membership?.autopilot === undefined) {
    throw invalidArgument(
      `peers must include this node (${nodeId}), but lists ${names.join(", ") || "no nodes"}.`,
    );
  }
  if (names.length > maxVoters && membership?.autopilot === undefined) {
    throw invalidArgument(
      `The peers option lists ${names.length} nodes, but a cluster can have at most ${maxVoters} voters.`,
    );
  }
  return names.map((name) => ({ nodeId: name as NodeId, address: peers[name] as string }));
}
