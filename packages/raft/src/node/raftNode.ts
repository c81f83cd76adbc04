/** The interface of a node, as returned by `startNode`. */

import type { Latencies, Notice, NotReady, Scheduler, Standing, WarningCondition } from "@quorate/base";
import type { ConfigurationChange } from "../core/configuration.ts";
import type { Role, SnapshotProgress } from "../core/contract.ts";
import type {
  Configuration,
  ConfigurationAt,
  Index,
  MemberId,
  NodeId,
  RecoveryTarget,
  Term,
} from "../core/types.ts";
import type { Departure, DiskLevel, FeatureVersions } from "../ports/index.ts";
import type { PeerAddress } from "../ports/transport.ts";

export interface WaitOptions {
  /** If this signal aborts, the call rejects with `ABORTED`. The outcome of an aborted proposal is unknown. */
  readonly signal?: AbortSignal;
}

export interface ChangeOptions extends WaitOptions {
  /** If the effective configuration has a different index, the call rejects with `MEMBERSHIP_CHANGE_REJECTED`. */
  readonly ifIndex?: Index;
}

export interface TransferOptions extends WaitOptions {
  /** Node id of the new leader. Default: the most up-to-date voter. */
  readonly target?: string;
}

/** The leader and term after a leadership transfer. */
export interface TransferResult {
  readonly leader: NodeId;
  readonly term: Term;
}

/** A command that was committed and applied. */
export interface Applied<Result> {
  readonly index: Index;
  readonly term: Term;
  readonly result: Result;
}

export interface ReadPoint {
  /** All entries up to this index have been applied. */
  readonly index: Index;
  readonly term: Term;
  /** True if this node confirmed the index as the leader of `term`, and false if it asked the leader. */
  readonly asLeader: boolean;
}

export interface PeerStatus {
  readonly member: MemberId;
  readonly address: string;
  /** Whether the outgoing connection to the peer is open. */
  readonly connected: boolean;
  /** The peer's highest supported cluster version. Undefined until the peer has sent a hello. */
  readonly supportedVersion: number | undefined;
  /** The peer's boot count. Undefined until the peer has sent a hello. */
  readonly bootCount?: number | undefined;
  /** True if the peer has no data directory. */
  readonly isVolatile?: boolean;
  /** True if the peer has recently reported that its disk is low on space. */
  readonly isDiskLow?: boolean;
  /** True if the peer's last hello came from an older copy of its data directory. */
  readonly isRolledBack?: boolean;
  /** The features that the peer offered most recently, if any. */
  readonly features?: FeatureVersions | undefined;
  /** The peer's leader priority. Undefined while the peer is not connected. */
  readonly priority: number | undefined;
  /** When the peer last responded in this term, on this node's monotonic clock. Known to the leader only. */
  readonly lastResponseMs: number | undefined;
  /** The number of the latest round of reads that the peer has confirmed in this term. Known to the leader only. */
  readonly readToken: number | undefined;
  /** The highest index that the peer has acknowledged as durable. Known to the leader only. */
  readonly matchIndex: Index | undefined;
  /** The replication mode. Known to the leader only. */
  readonly mode: "probe" | "replicate" | "snapshot" | undefined;
  /** Progress of the snapshot that is being sent to the peer. */
  readonly snapshot:
    | { readonly index: Index; readonly sentBytes: number; readonly bytes: number }
    | undefined;
}

/** The last included index and the size of a snapshot. */
export interface SnapshotStatus {
  readonly index: Index;
  readonly bytes: number;
}

/** The space on the file system that holds a node's data. */
export interface DiskStatus {
  readonly freeBytes: number;
  readonly sizeBytes: number;
  /** The free space that the next snapshot and the log need. */
  readonly neededBytes: number;
  /** `tight` means that less than 1.5 times `neededBytes` is free. The later levels mean that too little is free. */
  readonly level: DiskLevel;
}

export interface LowDisk {
  readonly member: MemberId;
  readonly level: Exclude<DiskLevel, "ok" | "tight">;
}

/** A node's local status, as plain data. */
export interface RaftStatus {
  readonly member: MemberId;
  readonly standing: Standing;
  /**
   * Why the node is not ready, or undefined if it is. Once a restarted node is ready, an operator may stop the next
   * node. All readiness checks report this value.
   */
  readonly notReadyReason: string | undefined;
  readonly clusterId: string | undefined;
  readonly role: Role;
  readonly term: Term;
  /** The leader's member id, if it is known. Compare it with `member`, and not with the id of a node. */
  readonly leader: MemberId | undefined;
  /** The leader's advertised address. */
  readonly leaderAddress: string | undefined;
  readonly commitIndex: Index;
  readonly appliedIndex: Index;
  readonly lastIndex: Index;
  /** The newest snapshot, if any. */
  readonly snapshot: SnapshotStatus | undefined;
  readonly configuration: Configuration | undefined;
  /** Index of the entry that set the configuration, or 0 for the bootstrap configuration. */
  readonly configurationIndex: Index;
  /** Problems that prevent this node from participating, newest last. Empty on a healthy node. */
  readonly warnings: readonly Notice[];
}

/** A node's local status, with its peers and its disk. It has codes where `RaftStatus` has sentences. */
export interface LocalStatus extends Omit<RaftStatus, "notReadyReason" | "warnings"> {
  readonly notReadyReason: NotReady | undefined;
  readonly warnings: readonly WarningCondition[];
  /** The nodes of the cluster that this node has found, other than through its log. Empty while it knows a leader. */
  readonly discovered: readonly PeerAddress[];
  /** The number of voters that bootstrapped the cluster, or 0 if that number is unknown. */
  readonly initialVoters: number;
  /** Address of the candidate that this node voted for in this term. Set only while no leader is known. */
  readonly candidateAddress: string | undefined;
  readonly durableIndex: Index;
  /** The log begins after this entry. */
  readonly compactedIndex: Index;
  /**
   * Index of the committed entry that removed this node. A later entry, not yet received, may add the node
   * again.
   */
  readonly removedAt: Index | undefined;
  /** Set while the node is recovering from data loss and cannot vote. */
  readonly recoveryTarget: RecoveryTarget | undefined;
  readonly bootCount: number;
  /** Undefined if the node has no disk, or has not measured it. */
  readonly disk: DiskStatus | undefined;
  readonly peers: readonly PeerStatus[];
}

/** The events that `RaftNode.observe` reports. */
export type NodeEvent =
  | { readonly kind: "initialized"; readonly clusterId: string }
  | { readonly kind: "standingChanged"; readonly standing: Standing }
  | {
      readonly kind: "roleChanged";
      readonly role: Role;
      readonly term: Term;
      readonly leader: MemberId | undefined;
    }
  /** A node is current while its own linearizable reads finish within 5 s, or five election timeouts if longer. */
  | { readonly kind: "currentChanged"; readonly isCurrent: boolean }
  /** `configuration` is the newest one in this node's log, committed or not. */
  | {
      readonly kind: "membershipChanged";
      readonly index: Index;
      readonly configuration: Configuration;
    }
  | SnapshotEvent
  | { readonly kind: "peerConnected"; readonly peer: NodeId }
  | { readonly kind: "peerLost"; readonly peer: NodeId; readonly reason: string };

/** The part of a node that `quorate/raft` makes public. */
export interface RaftRequests<Result, Change = ConfigurationChange> {
  readonly member: MemberId;
  /**
   * Replicates `data` as a command and resolves with the state machine's result. Do not modify `data`
   * afterwards.
   *
   * If the command was not accepted, rejects with `NOT_LEADER`, `OVERLOADED`, `TOO_LARGE` or `UNAVAILABLE`.
   * If its entry was overwritten, rejects with `UNAVAILABLE`. These errors have outcome `none`.
   *
   * While the command is in flight, the call can also reject with `UNAVAILABLE` (leadership lost),
   * `CLOSED` or `ABORTED`. These errors have outcome `unknown`.
   */
  propose(data: Uint8Array, options?: WaitOptions): Promise<Applied<Result>>;
  /**
   * Resolves once this node has applied all entries that were committed before the call. Reading the state
   * machine at that point is linearizable. Calls that pass no signal are batched.
   *
   * Rejects with `NOT_LEADER` (no leader known or leadership lost), `OVERLOADED`, `UNAVAILABLE`, `CLOSED` or
   * `ABORTED`. A follower rejects with `UNAVAILABLE` if the read takes more than 2 s, or an election timeout if that
   * is longer. Repeat the call, or read on the leader, which has no such limit.
   */
  readIndex(options?: WaitOptions): Promise<ReadPoint>;
  /**
   * Applies all `changes` atomically and resolves with the committed configuration. A new voter starts as a
   * learner and is promoted later, once it has caught up.
   *
   * Rejects with `MEMBERSHIP_CHANGE_REJECTED`, `NOT_LEADER`, `OVERLOADED`, `UNAVAILABLE`, `CLOSED` or `ABORTED`. The
   * last three can have the outcome `unknown`. With `ifIndex`, the call is safe to repeat.
   */
  changeMembers(changes: readonly Change[], options?: ChangeOptions): Promise<ConfigurationAt>;
  /**
   * Transfers leadership to another voter and resolves when the new leader is known (Dissertation §3.10).
   * Writes wait during the transfer.
   *
   * Rejects with `NOT_LEADER`, `INVALID_ARGUMENT` (the target is not a voter), `TRANSFER_FAILED` (there is no other
   * voter, or no voter took over within an election timeout), `UNAVAILABLE`, `CLOSED` or `ABORTED`.
   */
  transferLeadership(options?: TransferOptions): Promise<TransferResult>;
  /**
   * Takes a snapshot on this node, unless the newest one covers every applied entry. Resolves once that snapshot is
   * durable. `signal` ends the wait, but not the snapshot.
   *
   * Rejects with `INVALID_STATE` (the state machine has no snapshots), `STATE_MACHINE_FAILED`, `STORAGE_FAILED`,
   * `UNAVAILABLE`, `OVERLOADED`, `CLOSED` or `ABORTED`.
   */
  snapshot(options?: WaitOptions): Promise<SnapshotStatus>;
  /**
   * Calls `listener` with each event until the returned function is called. If the listener throws or rejects, the
   * node stops and `closed` rejects, because state that is derived from the events can no longer be trusted.
   */
  observe(listener: (event: NodeEvent) => void): () => void;
  /** Resolves after `close`. Rejects with the cause if the node stops because of a failure. */
  readonly closed: Promise<void>;
  /** Transfers leadership, rejects pending requests, and closes the transport and the log. Idempotent. */
  close(): Promise<void>;
}

/** Bounds of the present time in Unix milliseconds. Both hold if only a minority of the wall clocks is wrong. */
export interface QuorumTime {
  /** The wall clocks of a quorum have reached this time. It is 0 if too few are known. */
  readonly earliestMs: number;
  /** Neither this node's wall clock nor those of a quorum have reached this time. */
  readonly latestMs: number;
}

export interface RaftNode<Result> extends RaftRequests<Result> {
  /**
   * A scheduler that limits how long work runs in each turn of the event loop. The limit prevents the work from
   * delaying heartbeats long enough to cause an election.
   */
  readonly scheduler: Scheduler;
  /**
   * True once this node has applied all entries that were committed before it started. Until then, the state machine
   * may be older than it was before the restart, so do not serve reads from it. The value never returns to false.
   */
  readonly hasCaughtUp: boolean;
  /**
   * True if a linearizable read of this node has recently finished, or waits for one large entry, through which the
   * node is advancing. Otherwise, the node may be missing changes.
   */
  readonly isCurrent: boolean;
  /**
   * Like `isCurrent`, but also false right after a pause of the process, and during a very large entry. It stays true
   * during an ordinary change of leader, so a node that is elected without it follows an outage.
   */
  readonly hasRecentRead: boolean;
  /**
   * Like `readIndex`, for a read of the members in `status()`. They are in the log, so a leader that is current does
   * not wait for its state machine. Health checks use this read, and thus pass during a large entry.
   */
  readMembers(): Promise<unknown>;
  /**
   * Keeps the leader of `term` from confirming any node's reads while `isHeld` returns true. It is called before each
   * turn of the core, and the returned function causes a turn. To hold the first reads of the term too, call this from
   * the event `roleChanged`.
   */
  holdReadsWhile(term: number, isHeld: () => boolean): () => void;
  /** Returns the time according to the voters. A peer's clock is known from its newest hello. */
  quorumTime(): QuorumTime;
  /** The cluster version at which the cluster starts. It is 1 until this node is initialized. See `BootstrapRecord`. */
  readonly firstVersion: number;
  /** Resolves once the first challenges allow the node to start, or at once if it needs none. See `DuplicateGuard`. */
  readonly admitted: Promise<void>;
  /** Call before each request of a client. The node then never stops for another cluster. See `DuplicateGuard`. */
  markUsed(): void;
  /** Returns the durations of completed log writes, including their syncs. */
  logWrites(): Latencies;
  /**
   * Returns the voters that are running out of disk space, which may include this node. The node still accepts every
   * proposal, because only the caller knows which commands make the state grow.
   */
  lowDisks(): readonly LowDisk[];
  /**
   * If this node is the leader, transfers leadership and waits until the new leader serves requests. That takes at
   * most one election timeout. Then asks the leader for the `departure`, by default `none`. The node repeats
   * that request until `signal` aborts, and then rejects with `TIMED_OUT` if it may still vote or could not leave.
   *
   * `close` calls this automatically. Call `retire` earlier to redirect clients to the new leader before closing.
   * From then on, the node is not ready.
   */
  retire(departure?: Departure, options?: WaitOptions): Promise<void>;
  status(): LocalStatus;
}

export type SnapshotEvent =
  /** This node has durably stored a snapshot that covers the entries up to `index`. */
  | {
      readonly kind: "snapshotTaken";
      readonly index: Index;
      readonly bytes: number;
      readonly durationMs: number;
    }
  /** The entries up to `index` were deleted. */
  | { readonly kind: "compacted"; readonly index: Index }
  /** Progress of a snapshot that this leader is sending. */
  | {
      readonly kind: "snapshotUpload";
      readonly peer: MemberId;
      readonly index: Index;
      readonly progress: SnapshotProgress["kind"];
    }
  /** This node installed a snapshot from the leader. */
  | { readonly kind: "snapshotInstalled"; readonly index: Index; readonly bytes: number }
  /** A snapshot operation failed and will be retried later. */
  | {
      readonly kind: "snapshotFailed";
      readonly operation: "take" | "receive" | "send";
      readonly err: unknown;
    };
