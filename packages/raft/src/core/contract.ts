/**
 * The inputs and outputs of the Raft core.
 *
 *        events  ──▶  step(state, event, nowMs)  ──▶  takeEffects(state)  ──▶  effects
 *
 * The core enforces durability itself. It holds back each vote and acknowledgement until a `persisted` event reports
 * that the required write is durable. `Effects.send` therefore contains only messages that are safe to send
 * immediately.
 */
import type { ConfigurationChange, MemberChangeRefusal } from "./configuration.ts";
import type { Message, SnapshotChunk } from "./messages.ts";
import type {
  ConfigurationAt,
  Entry,
  EntryKind,
  Index,
  LastIncluded,
  Member,
  MemberId,
  RecoveryTarget,
  SnapshotHeader,
  Term,
  TermRun,
} from "./types.ts";

export type Role = "follower" | "preCandidate" | "candidate" | "leader";

/** Validated options with all defaults applied. Durations are in milliseconds. */
export interface CoreOptions {
  readonly self: MemberId;
  readonly heartbeatMs: number;
  readonly electionTimeoutMinMs: number;
  /** The exclusive upper bound of the election timeout. Each timeout is chosen at random from [min, max). */
  readonly electionTimeoutMaxMs: number;
  /** Maximum number of unacknowledged appends per peer. */
  readonly maxInflightAppends: number;
  /** Limit on the bytes of entry data in the unacknowledged appends to one peer. */
  readonly maxInflightBytes: number;
  /** Maximum bytes of entry data per append. An entry that exceeds this limit is sent on its own. */
  readonly maxAppendBytes: number;
  /** Maximum number of uncommitted entries on the leader. The no-op entry that starts the term does not count. */
  readonly maxUncommittedEntries: number;
  /** Limit on the total size of the leader's uncommitted entries, in bytes. */
  readonly maxUncommittedBytes: number;
  /** Maximum number of reads waiting for a read index. */
  readonly maxPendingReads: number;
  /**
   * Maximum size of the entry cache in bytes, including per-entry overhead. The cache keeps durable, applied entries so
   * that they can be sent to slow followers.
   */
  readonly maxCachedBytes: number;
  /** Size of one snapshot chunk. */
  readonly snapshotChunkBytes: number;
  /** Limit on the average rate of one snapshot upload. */
  readonly maxSnapshotBytesPerSecond: number;
  /**
   * For slow followers, the log keeps some entries that the newest snapshot already covers. This is the maximum number
   * of such entries.
   */
  readonly compactionTailEntries: number;
  /** Maximum total size of the entries that are kept for slow followers. See `compactionTailEntries`. */
  readonly compactionTailBytes: number;
  /**
   * If a disk write takes longer than this, the leader transfers leadership to a voter that has durably stored more
   * entries than the leader.
   */
  readonly diskStallMs: number;
  /** Unsigned 32-bit seed of the core's random number generator. */
  readonly seed: number;
}

/** The persistent state from which a core starts. Unstable, like `createCore`. */
export interface RestoredState {
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly recoveryTarget: RecoveryTarget | undefined;
  /** The last compacted entry. Its index is at most the index of the last entry that `snapshot` covers. */
  readonly lastIncluded: LastIncluded;
  /**
   * The newest valid snapshot, from which the state machine is restored. All entries that it covers are
   * committed. If there is no snapshot, the log starts at index 1.
   */
  readonly snapshot: SnapshotHeader | undefined;
  /** An entry of the log that is known to be committed, because the state machine has stored it. Default: none. */
  readonly commitIndex?: Index | undefined;
  readonly lastIndex: Index;
  /** The terms of the entries after `lastIncluded`, in ascending order. */
  readonly termRuns: readonly TermRun[];
  /**
   * The configurations, in ascending order of index. The list is never empty. The first configuration comes from the
   * snapshot or the bootstrap record.
   */
  readonly configurations: readonly ConfigurationAt[];
  /**
   * Number of times the data directory was opened. The id of each read request includes this count, so that the ids are
   * unique across restarts.
   */
  readonly bootCount: number;
}

/** An input of the core. Unstable, like `createCore`. */
export type Event =
  /** The timer for `nextDeadlineMs` fired. Extra ticks are harmless. */
  | { readonly kind: "tick" }
  | { readonly kind: "received"; readonly from: MemberId; readonly message: Message }
  /** A part of a message has arrived. Without this event, a large message on a slow link causes an election. */
  | { readonly kind: "receiving"; readonly from: MemberId }
  /** Proposes an entry. `Effects.proposals` reports exactly one outcome with the same `id`. */
  | {
      readonly kind: "proposed";
      readonly id: number;
      readonly entry: EntryKind;
      readonly data: Uint8Array;
    }
  /**
   * Requests a membership change. `Effects.memberships` reports exactly one outcome with the same `id`. If `ifIndex` is
   * set, the change is rejected unless the newest configuration in the log has that index.
   */
  | {
      readonly kind: "membershipRequested";
      readonly id: number;
      readonly changes: readonly ConfigurationChange[];
      readonly ifIndex: Index | undefined;
    }
  /** Requests a read index. `Effects.reads` eventually reports exactly one outcome with the same `id`. */
  | { readonly kind: "readRequested"; readonly id: number }
  /** Stops or resumes the confirmation of reads, also those of followers. Ignored unless this node leads `term`. */
  | { readonly kind: "readsHeld"; readonly term: number; readonly isHeld: boolean }
  /** All writes up to and including `sequence` are durable. */
  | { readonly kind: "persisted"; readonly sequence: number }
  /** The result of a read in `Effects.loads`. */
  | { readonly kind: "loaded"; readonly load: Load; readonly entries: readonly Entry[] }
  /** The state machine has applied everything up to `upTo`. */
  | { readonly kind: "applied"; readonly upTo: Index }
  /** The peer closed a connection. Either its process exited or only this connection broke. */
  | { readonly kind: "peerLost"; readonly peer: MemberId }
  /**
   * Transfers leadership to `target`, or to the most up-to-date voter if `target` is undefined. `Effects.transfers`
   * reports exactly one outcome with the same `id`.
   */
  | { readonly kind: "transferRequested"; readonly id: number; readonly target: MemberId | undefined }
  /** A local snapshot is durable. Entries after `compactableTo` must not be compacted. */
  | {
      readonly kind: "snapshotTaken";
      readonly header: SnapshotHeader;
      readonly compactableTo: Index | undefined;
      /** Lowers `compactionTailBytes` for this compaction, because disk space is short. */
      readonly maxTailBytes?: number;
    }
  /** The result of a read in `Effects.chunkLoads`. `data` is undefined if the snapshot is unreadable. */
  | { readonly kind: "chunkLoaded"; readonly load: ChunkLoad; readonly data: Uint8Array | undefined }
  /** A chunk from `Effects.chunks` was handled, and `offset` bytes of its snapshot are now stored. */
  | { readonly kind: "chunkStored"; readonly chunk: ReceivedChunk; readonly offset: number }
  /** All chunks of a snapshot have been received and verified, and are durable. */
  | { readonly kind: "snapshotReceived"; readonly header: SnapshotHeader }
  /** `Effects.install` has completed: the log starts at the snapshot, and the state machine is restored from it. */
  | { readonly kind: "snapshotInstalled"; readonly header: SnapshotHeader };

/**
 * One atomic, synced write that truncates the log, appends new entries and stores the hard state. At most one such
 * write is outstanding at a time.
 */
export interface Persist {
  /** Increases by one with each write. Resets when the node restarts. */
  readonly sequence: number;
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly recoveryTarget: RecoveryTarget | undefined;
  /** The store must delete the entry at this index and all later entries before it adds `entries`. */
  readonly truncateFrom: Index | undefined;
  /** Consecutive entries that directly follow the log after truncation. */
  readonly entries: readonly Entry[];
}

export interface Envelope {
  readonly to: MemberId;
  readonly message: Message;
}

/**
 * A request to read entries `from`..`to` (inclusive) for `peer`. The read returns up to `maxBytes` of data, but always
 * at least one entry.
 */
export interface Load {
  readonly peer: MemberId;
  readonly term: Term;
  readonly epoch: number;
  readonly from: Index;
  readonly to: Index;
  readonly maxBytes: number;
}

/** A request to read up to `bytes` of a snapshot for `peer`, starting at `offset`. */
export interface ChunkLoad {
  readonly peer: MemberId;
  readonly term: Term;
  readonly epoch: number;
  readonly header: SnapshotHeader;
  readonly offset: number;
  readonly bytes: number;
}

/** A snapshot chunk to store. Its data is ignored unless it directly follows the bytes already stored. */
export interface ReceivedChunk {
  readonly from: MemberId;
  readonly message: SnapshotChunk;
}

/**
 * The progress of an outgoing snapshot. `sent` means that the follower installed the snapshot. `superseded` means that
 * the follower no longer needs the snapshot.
 */
export interface SnapshotProgress {
  readonly kind: "started" | "sent" | "superseded" | "aborted";
  readonly peer: MemberId;
  readonly header: SnapshotHeader;
}

/**
 * Why a proposal or read was rejected without effect. `handedOver` means that a leadership transfer is completing.
 * `receivingSnapshot` means that the node is catching up from a snapshot, which takes longer than a read should wait.
 */
export type RefusalReason = "notLeader" | "handedOver" | "overloaded" | "receivingSnapshot";

/** Why a leadership transfer did not start. */
export type TransferRefusal = "notLeader" | "noOtherVoter" | "notVoter" | "overloaded";

/** Why a leadership transfer was aborted. The node is still the leader, unless the reason is `leadershipLost`. */
export type TransferAbort = "timedOut" | "superseded" | "targetLost" | "targetRemoved" | "leadershipLost";

export type TransferOutcome =
  /** Either this node sent `timeoutNow` and then saw a newer term, or the target was already the leader. */
  | { readonly kind: "handedOver"; readonly id: number }
  | { readonly kind: "refused"; readonly id: number; readonly reason: TransferRefusal }
  | { readonly kind: "aborted"; readonly id: number; readonly reason: TransferAbort };

export type ProposalOutcome =
  | { readonly kind: "appended"; readonly id: number; readonly index: Index; readonly term: Term }
  | { readonly kind: "refused"; readonly id: number; readonly reason: RefusalReason };

export type ReadOutcome =
  /** `asLeader` is true if this node confirmed the index itself, as the leader of `term`. */
  | {
      readonly kind: "confirmed";
      readonly id: number;
      readonly index: Index;
      readonly term: Term;
      readonly asLeader: boolean;
    }
  | { readonly kind: "refused"; readonly id: number; readonly reason: RefusalReason };

/** Why a membership change was rejected without effect. */
export type MembershipRefusal =
  | "notLeader"
  /** This leader has not committed an entry of its own term yet. */
  | "notReady"
  /** An earlier change is still in progress. */
  | "changing"
  /** `ifIndex` does not match the effective configuration. */
  | "superseded"
  /** The leader cannot reach a quorum of the remaining voters, so the cluster could not commit after the change. */
  | "quorumUnreachable"
  | MemberChangeRefusal;

/**
 * `appended` means that the change is effective on this leader. The change is complete once its entry is committed and
 * the cluster has left any joint configuration. If an entry of another term is committed at `index`, the change was
 * overwritten.
 */
export type MembershipOutcome =
  | { readonly kind: "appended"; readonly id: number; readonly index: Index; readonly term: Term }
  | { readonly kind: "refused"; readonly id: number; readonly reason: MembershipRefusal };

export interface MembershipView {
  /** The newest configuration in the log, committed or not. */
  readonly effective: ConfigurationAt;
  /**
   * The nodes to stay connected to. The list includes all members. A removed member stays in the list until its removal
   * is committed and the leader has notified the member.
   */
  readonly peers: readonly Member[];
}

export interface RoleChange {
  readonly role: Role;
  readonly term: Term;
  readonly leader: MemberId | undefined;
}

/** The work that the core asks of its driver. Unstable, like `createCore`. */
export interface Effects {
  /** The write to start now. Undefined if nothing changed or an earlier write is outstanding. */
  readonly persist: Persist | undefined;
  /** The messages to send. Messages for the same receiver must be sent in this order. */
  readonly send: readonly Envelope[];
  readonly loads: readonly Load[];
  readonly chunkLoads: readonly ChunkLoad[];
  /** The snapshot chunks that were received. They must be stored in this order. */
  readonly chunks: readonly ReceivedChunk[];
  /**
   * The driver must stop applying entries, and replace the log and the state machine's state with this fully received
   * snapshot. The core starts no other write until the installation completes.
   */
  readonly install: SnapshotHeader | undefined;
  /** Delete the entries up to this index. The core already treats them as compacted. */
  readonly compactTo: Index | undefined;
  /**
   * Progress of outgoing snapshots. Every `started` event is followed by `sent`, `superseded` or `aborted`. Keep the
   * snapshot's file until then.
   */
  readonly snapshots: readonly SnapshotProgress[];
  /** The newest snapshot is unusable, so a new one is needed. */
  readonly snapshotWanted: boolean;
  /** Entries up to this index may be applied. Never decreases while the node runs. */
  readonly commitIndex: Index;
  readonly proposals: readonly ProposalOutcome[];
  readonly reads: readonly ReadOutcome[];
  readonly memberships: readonly MembershipOutcome[];
  /** Set if the membership changed since the last effects. */
  readonly membership: MembershipView | undefined;
  readonly transfers: readonly TransferOutcome[];
  /** Set if the role, term or known leader changed since the last effects. */
  readonly roleChange: RoleChange | undefined;
  /** When the next `tick` is due. */
  readonly nextDeadlineMs: number;
}
