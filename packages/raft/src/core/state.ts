/**
 * The complete state of a core. It is plain data, so a simulator can print, compare and hash it.
 *
 * Any code may read the state, but only the core may modify it.
 */

import { invariant } from "@quorate/base/pure";
import type {
  ChunkLoad,
  CoreOptions,
  Envelope,
  Load,
  MembershipOutcome,
  MembershipView,
  ProposalOutcome,
  ReadOutcome,
  ReceivedChunk,
  Role,
  RoleChange,
  SnapshotProgress,
  TransferOutcome,
} from "./contract.ts";
import { type LogState, termAt } from "./log.ts";
import type { ReadRequestId } from "./messages.ts";
import type { Progress } from "./progress.ts";
import type { RandomState } from "./random.ts";
import {
  asIndex,
  type EntryKind,
  type Index,
  type Member,
  type MemberId,
  type RecoveryTarget,
  reachesRecoveryTarget,
  type SnapshotHeader,
  type Term,
} from "./types.ts";

export interface RaftState {
  readonly options: CoreOptions;
  readonly bootCount: number;
  random: RandomState;
  /** Time of the last event. Never decreases. */
  nowMs: number;
  /** The `nextDeadlineMs` that the core reported in its most recent `Effects`. */
  reportedDeadlineMs: number;
  currentTerm: Term;
  vote: MemberId | undefined;
  recoveryTarget: RecoveryTarget | undefined;
  role: Role;
  leader: MemberId | undefined;
  commitIndex: Index;
  appliedIndex: Index;
  log: LogState;
  disk: DiskState;
  snapshots: SnapshotsState;
  election: ElectionState;
  /** After giving up leadership because of a disk stall, the node does not campaign until `untilMs`. */
  backoff: { untilMs: number; lengthMs: number };
  followerState: FollowerState;
  forwarding: ForwardingState;
  /** Set if and only if `role` is `leader`. */
  leaderState: LeaderState | undefined;
  outbox: Outbox;
}

export interface HardState {
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly recoveryTarget: RecoveryTarget | undefined;
}

export interface OutstandingWrite {
  readonly sequence: number;
  readonly hardState: HardState;
  readonly sinceMs: number;
  /** The last index that this write makes durable. Truncating the log can lower this index. */
  upTo: Index;
}

export interface DiskState {
  /** Sequence number of the last write that was started. */
  sequence: number;
  outstanding: OutstandingWrite | undefined;
  durable: HardState;
  /** The log on disk matches the log in memory up to this index. */
  durableIndex: Index;
  /** The last index that was submitted to a write. */
  submittedIndex: Index;
  /** The index from which the next write must truncate the log on disk. */
  truncateFrom: Index | undefined;
  /** When the node started waiting for a disk read. Reset to undefined whenever a read completes. */
  readingSinceMs: number | undefined;
}

export interface SnapshotsState {
  /** The snapshot that is sent to followers, and that is restored after a restart. */
  newest: SnapshotHeader | undefined;
  /** True if the newest snapshot was unreadable or followers found it corrupt. It is then no longer sent. */
  isUnusable: boolean;
  /**
   * The index up to which the log may be compacted. The leader may delay the compaction while a follower is catching up
   * from a snapshot.
   */
  compactableTo: Index;
  incoming: IncomingSnapshot | undefined;
}

/**
 * A snapshot from the leader. The `receiving` phase can be aborted by a change of term, leader or epoch. In the later
 * phases the node appends no entries.
 */
export interface IncomingSnapshot {
  readonly header: SnapshotHeader;
  phase: "receiving" | "received" | "installing";
  lastContactMs: number;
}

export interface PendingProposal {
  readonly id: number;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

export interface PendingProposals {
  items: PendingProposal[];
  bytes: number;
}

export interface TransferState {
  readonly target: MemberId;
  readonly deadlineMs: number;
  /** Ids of the requests that wait for this transfer. Empty if the core started the transfer itself. */
  readonly ids: number[];
  /** When `timeoutNow` was last sent. */
  timeoutNowSentMs: number | undefined;
  /** Proposals are buffered during a transfer. Otherwise the target might never catch up (hashicorp/raft#581). */
  readonly pending: PendingProposals;
}

export interface ElectionState {
  deadlineMs: number;
  /** True if the current or next election round starts early because the leader's connection closed. */
  isEarly: boolean;
  /**
   * Until this time, proposals are buffered while the node waits for a new leader. The value is 0 if no new leader is
   * expected.
   */
  leaderExpectedUntilMs: number;
  /** Proposals that wait for the new leader. */
  readonly pending: PendingProposals;
  /** The first response of each voter in the current pre-vote or election. */
  votes: Map<MemberId, boolean>;
  /** Time of the last message from the leader. Valid only while `leader` is set. */
  leaderContactMs: number;
}

/** A follower's replication state for the current leader. */
export interface FollowerState {
  /** The newest epoch received, initially 0. The leader starts a new epoch when it resets this follower's progress. */
  epoch: number;
  /** The in-memory log matches the leader's log up to this index, as shown by the appends of this epoch. */
  verified: Index;
  /** The highest index acknowledged in this epoch, initially -1. */
  acked: number;
  ackDue: boolean;
}

/** Reads that a follower forwards to the leader. Each read ends with a response, a term change or a timeout. */
export interface ForwardingState {
  /** Sequence number of the last request. It resets when the node restarts. */
  counter: number;
  waiting: number[];
  /** Oldest first. */
  rounds: ForwardedRound[];
}

export interface ForwardedRound {
  readonly counter: number;
  readonly ids: readonly number[];
  readonly deadlineMs: number;
}

/** A member that was removed at `index`. Replication to it stops at `untilMs` at the latest. */
export interface Leaving {
  readonly member: Member;
  readonly index: Index;
  untilMs: number | undefined;
}

export interface LeaderState {
  /** All replication targets: the other members, and removed members that have not been notified yet. */
  peers: Map<MemberId, Progress>;
  leaving: Map<MemberId, Leaving>;
  /** The newest replication epoch. All peers share this counter, so epochs are unique within a term. */
  epoch: number;
  /** Index of the first entry of this term. Committing it commits all earlier entries. */
  noopIndex: Index;
  /** Data size of the uncommitted entries after the no-op. */
  uncommittedBytes: number;
  heartbeatDueMs: number;
  heartbeatPending: boolean;
  /** The time of the next check that a quorum is reachable. */
  quorumCheckMs: number;
  /** The newest read token of this term. */
  token: number;
  readsWaiting: LeaderRead[];
  /** See the event `readsHeld`. */
  holdsReads: boolean;
  readRound: ReadRound | undefined;
  transfer: TransferState | undefined;
}

export type LeaderRead =
  | { readonly kind: "local"; readonly id: number }
  | { readonly kind: "remote"; readonly from: MemberId; readonly requestId: ReadRequestId };

/** Reads that wait for a quorum to echo `token`. `index` is the commit index at the start of the round. */
export interface ReadRound {
  readonly token: number;
  readonly index: Index;
  readonly reads: readonly LeaderRead[];
}

export interface WaitingEnvelope {
  /** The write that must complete first. */
  readonly sequence: number;
  readonly envelope: Envelope;
}

export interface Outbox {
  /** Messages that do not depend on a pending write. */
  sendNow: Envelope[];
  /** Messages that wait for a write to become durable. */
  sendAfterPersist: WaitingEnvelope[];
  loads: Load[];
  chunkLoads: ChunkLoad[];
  chunks: ReceivedChunk[];
  snapshots: SnapshotProgress[];
  snapshotWanted: boolean;
  proposals: ProposalOutcome[];
  reads: ReadOutcome[];
  memberships: MembershipOutcome[];
  transfers: TransferOutcome[];
  /** The role that the core most recently reported in its effects. It is used to detect a change. */
  reportedRole: RoleChange;
  /** The membership that the core most recently reported in its effects. It is used to detect a change. */
  reportedMembership: MembershipView;
}

export function createFollowerState(): FollowerState {
  return { epoch: 0, verified: asIndex(0), acked: -1, ackDue: false };
}

/**
 * Ends recovery once the durable log reaches the recovery target. The next write removes the recovery target from disk.
 */
export function finishRecoveryIfCaughtUp(state: RaftState): void {
  if (state.recoveryTarget === undefined) return;
  const { durableIndex } = state.disk;
  const durableTerm = termAt(state.log, durableIndex);
  invariant(durableTerm !== undefined, "the durable index is within the log", { durableIndex });
  if (reachesRecoveryTarget(state.recoveryTarget, durableIndex, durableTerm)) {
    state.recoveryTarget = undefined;
  }
}
