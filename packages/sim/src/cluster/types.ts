/**
 * The cluster interface that faults, workloads and liveness checks use. `SimulatedCluster` implements it with complete
 * nodes, and `CoreCluster` implements it with only the Raft cores.
 */

import type { MemberChange, MemberId, NodeId, RaftOptions } from "@quorate/raft";
import type { DiskProfile } from "../disk/stores.ts";
import type { Checks } from "../invariants/checks.ts";
import type { Damage, MemberHistory } from "../invariants/history.ts";
import type { SimulatedProcess } from "../world/process.ts";
import type { World } from "../world/world.ts";

export interface FaultyHost {
  readonly name: NodeId;
  /** The history of the member on this host. Set when its log is first opened. */
  readonly member: MemberHistory | undefined;
  /** True if the process is running or paused. */
  readonly isUp: boolean;
  readonly isPaused: boolean;
  /**
   * True if the node runs only one step of client work per turn of its event loop. This simulates overload, which
   * cannot occur by itself because simulated work takes no time.
   */
  readonly isOverloaded?: boolean;
  readonly damage: Damage;
  /** True for a host that stays down, with an empty directory, until a membership change adds it. */
  readonly isSpare: boolean;
  /** True if the process is running and waiting to become a member. */
  readonly isJoining: boolean;
  /** Set if the node runs autopilot. */
  readonly autopilot?: { readonly peers: Readonly<Record<string, string>> } | undefined;
  /** True if the node runs as a plain client, because autopilot does not need it as a member. */
  readonly isPlainClient?: boolean;
  /** The bootstrap coordinator that this node has promised to follow. Set only until the node is initialized. */
  readonly promisedTo?: MemberId | undefined;
  /** The reason for the last exit that the node initiated. */
  readonly stopReason: string | undefined;
  readonly diskProfile: DiskProfile;
  /** The current or most recent process. */
  readonly process: SimulatedProcess | undefined;
  /** The clock rate of the host's processes, relative to true time. */
  clockRate: number;
  /** Overrides the timeouts of the simulation's profile. A change takes effect when the node next starts. */
  timeouts: RaftOptions;
  /** A crash to inject into the next process. */
  crashOnNextStart: { readonly calls: number; readonly inject: () => void } | undefined;
  /** True if the host has a copy of another node's directory. */
  readonly isForeign: boolean;
  readonly directory: {
    readonly isEmpty: boolean;
    /** Called when a write begins. */
    onWrite: (() => void) | undefined;
    readonly batchCount: number;
  };
  /** The running node, or undefined until it has started. `digest` returns a digest of the node's state machine. */
  readonly running: { digest(): string } | undefined;
}

/** How an uninitialized node joins the cluster. */
export interface JoinPlan {
  readonly votes: boolean;
  /** The id of the node that the joining node replaces, if any. */
  readonly replaces: string | undefined;
}

export interface FaultyCluster {
  readonly world: World;
  readonly checks: Checks;
  readonly hosts: readonly FaultyHost[];
  /** If true, a removed node stops, and can only join again with an empty directory. */
  readonly detectsRemoval?: boolean;
  /**
   * True once the cluster may have come to an end: its voters lost so much data that they are no quorum, or all nodes
   * in a `peers` list have no data.
   */
  readonly isLost?: boolean;
  host(name: string): FaultyHost;
  /** The running leader of the newest term, if any. */
  leader(): FaultyHost | undefined;
  startAll(): void;
  /** Starts the host, unless it is already up. */
  start(host: FaultyHost): void;
  /** Kills the process. If `isSilent` is true, the machine loses power, and peers do not see its connections close. */
  crash(host: FaultyHost, isSilent: boolean): void;
  /** Stops the node gracefully. If `leaves` is true, the node first leaves the cluster. */
  stop?(host: FaultyHost, leaves: boolean): void;
  /** Restarts the node that bootstrapped alone, if there is one, with the `peers` of the other nodes. */
  grow?(): void;
  /** Pauses the process. If `isSuspended` is true, its monotonic clock stops too. */
  pause(host: FaultyHost, isSuspended?: boolean): void;
  resume(host: FaultyHost, timersFirst: boolean): void;
  /** Kills the process and deletes the batches in the range [`from`, `to`) from the host's directory. */
  rot(host: FaultyHost, from: number, to: number): void;
  /** Kills the process and flips a bit in the host's newest snapshot, at byte `at` modulo the snapshot's length. */
  rotSnapshot(host: FaultyHost, at: number): void;
  /**
   * Kills the process and wipes its directory. `joins` sets how the node starts from now on. With
   * "bootstrap", the node starts with a list of peers, and the existing cluster refuses it. Under autopilot, a node
   * always keeps its `peers`.
   */
  wipe(host: FaultyHost, joins?: JoinPlan | "bootstrap"): void;
  /** Starts the node, which requests to join unless it is already a member. */
  join(host: FaultyHost, plan: JoinPlan): void;
  /** Sends the node one request that contains all of `changes`. A probe records the result. */
  changeMembers(host: FaultyHost, changes: readonly MemberChange[]): void;
  /** Requests a leadership transfer to `target`, or to any node. A probe records the result. */
  transfer(host: FaultyHost, target: string | undefined): void;
  /** Kills the process and replaces its directory with a copy of the directory of `other`. */
  useDirectoryOf(host: FaultyHost, other: FaultyHost): void;
  /** If the host has a foreign directory, kills the process and restores the host's own directory. */
  restoreOwnDirectory(host: FaultyHost): void;
  /** Copies the directory. Returns a function that kills the process and rolls the directory back to the copy. */
  prepareRollback(host: FaultyHost): () => void;
  /** Returns true if all other nodes are running and have durably recorded the host's current boot count. */
  isKnownToAll(host: FaultyHost): boolean;
}
