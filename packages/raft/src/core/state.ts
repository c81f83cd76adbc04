/**
 * The complete state of a core. It is plain data, so a simulator can print, compare and hash it.
 *
 * Any code may read the state, but only the core may modify it.
 */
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
  RestoredState,
  Role,
  RoleChange,
  SnapshotProgress,
  TransferOutcome,
} from "./contract.ts";
import { createDisk, type DiskState, type HardState } from "./disk.ts";
import { createPendingProposals, type PendingProposals } from "./heldProposals.ts";
import { invariant } from "./invariant.ts";
import { configurationOf, createLog, type LogState, lastTerm, termAt } from "./log.ts";
import { membershipView } from "./membershipView.ts";
import type { ReadRequestId } from "./messages.ts";
import type { Progress } from "./progress.ts";
import { isJoint, isVoter } from "./quorum.ts";
import { createRandom, nextBetween, type RandomState } from "./random.ts";
import { createSnapshots, type SnapshotsState } from "./snapshots.ts";
import type { TransferState } from "./transferState.ts";
import {
  asIndex,
  type Index,
  type Member,
  type MemberId,
  type RecoveryTarget,
  reachesRecoveryTarget,
  type Term,
} from "./types.ts";

export interface RaftState {
  readonly options: CoreOptions;
  readonly bootCount: number;
  random: RandomState;
  /** Time of the last event. Never decreases. */
  nowMs: number;
  /** The `nextDeadlineMs` of the last effects. */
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

export interface ElectionState {
  deadlineMs: number;
  /** True if the current or next round starts early because the leader's connection closed. */
  isEarly: boolean;
  /** Proposals are buffered for a new leader until this time. 0 if no new leader is expected. */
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
  /** The newest epoch received from the leader, initially 0. */
  epoch: number;
  /** Appends of this epoch showed that the in-memory log matches the leader's up to this index. */
  verified: Index;
  /** The highest index acknowledged in this epoch, initially -1. */
  acked: number;
  ackDue: boolean;
}

/** Reads that a follower forwards to the leader. Each ends with a response, a term change or a timeout. */
export interface ForwardingState {
  /** Number of the last request since the node started. */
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

/** A member that was removed at `index`. Replication to it stops by `untilMs`. */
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
  /** When to check next that a quorum is reachable. */
  quorumCheckMs: number;
  /** The newest read token of this term. */
  token: number;
  readsWaiting: LeaderRead[];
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
  /** The values last reported in the effects, used to detect changes. */
  reportedRole: RoleChange;
  reportedMembership: MembershipView;
}

export function createState(options: CoreOptions, restored: RestoredState, nowMs: number): RaftState {
  const log = createLog(restored);
  invariant(log.lastIndex >= log.lastIncluded.index, "the log does not end before its last compacted entry", {
    lastIndex: log.lastIndex,
    lastIncluded: log.lastIncluded,
  });
  // Entries in the snapshot are committed, and the state machine is restored from it.
  const settled = restored.snapshot?.lastIncluded.index ?? log.lastIncluded.index;
  invariant(
    settled >= log.lastIncluded.index && settled <= log.lastIndex,
    "the snapshot index is within the log",
    {
      settled,
      lastIndex: log.lastIndex,
      lastIncluded: log.lastIncluded,
    },
  );
  invariant(lastTerm(log) <= restored.term, "no entry has a term above the current term", {
    term: restored.term,
    lastTerm: lastTerm(log),
  });
  const durable: HardState = {
    term: restored.term,
    vote: restored.vote,
    recoveryTarget: restored.recoveryTarget,
  };
  const random = createRandom(options.seed, options.self);
  const { electionTimeoutMinMs, electionTimeoutMaxMs } = options;
  const state: RaftState = {
    options,
    bootCount: restored.bootCount,
    random,
    nowMs,
    reportedDeadlineMs: nowMs,
    currentTerm: restored.term,
    vote: restored.vote,
    recoveryTarget: restored.recoveryTarget,
    role: "follower",
    leader: undefined,
    commitIndex: settled,
    appliedIndex: settled,
    log,
    disk: createDisk(durable, log.lastIndex),
    snapshots: createSnapshots(restored.snapshot, log.lastIncluded.index),
    election: {
      deadlineMs: nowMs + nextBetween(random, electionTimeoutMinMs, electionTimeoutMaxMs),
      isEarly: false,
      leaderExpectedUntilMs: 0,
      pending: createPendingProposals(),
      votes: new Map(),
      leaderContactMs: nowMs,
    },
    backoff: { untilMs: nowMs, lengthMs: 0 },
    followerState: createFollowerState(),
    forwarding: { counter: 0, waiting: [], rounds: [] },
    leaderState: undefined,
    outbox: {
      sendNow: [],
      sendAfterPersist: [],
      loads: [],
      chunkLoads: [],
      chunks: [],
      snapshots: [],
      snapshotWanted: false,
      proposals: [],
      reads: [],
      memberships: [],
      transfers: [],
      reportedRole: { role: "follower", term: restored.term, leader: undefined },
      reportedMembership: membershipView(log, settled, undefined),
    },
  };
  finishRecoveryIfCaughtUp(state);
  // A sole voter can campaign immediately.
  if (isOnlyVoter(state)) state.election.deadlineMs = nowMs;
  return state;
}

export function createFollowerState(): FollowerState {
  return { epoch: 0, verified: asIndex(0), acked: -1, ackDue: false };
}

function isOnlyVoter(state: RaftState): boolean {
  const configuration = configurationOf(state.log);
  const isAlone = configuration.voters.length === 1 && !isJoint(configuration);
  return isAlone && isVoter(configuration, state.options.self);
}

/** Ends recovery once the durable log reaches the recovery target. The next write persists this. */
export function finishRecoveryIfCaughtUp(state: RaftState): void {
  if (state.recoveryTarget === undefined) return;
  const { durableIndex } = state.disk;
  const durableTerm = termAt(state.log, durableIndex);
  invariant(durableTerm !== undefined, "the durable index is within the log", { durableIndex });
  if (reachesRecoveryTarget(state.recoveryTarget, durableIndex, durableTerm))
    state.recoveryTarget = undefined;
}
