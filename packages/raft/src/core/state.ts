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
import { type HeldProposals, noneHeld } from "./heldProposals.ts";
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
  type Floor,
  type Index,
  type Member,
  type MemberId,
  reachesFloor,
  type Term,
} from "./types.ts";

export interface RaftState {
  readonly options: CoreOptions;
  readonly boot: number;
  random: RandomState;
  /** Time of the last event. Never decreases. */
  nowMs: number;
  /** The `nextDeadlineMs` of the last effects. */
  toldDeadlineMs: number;
  currentTerm: Term;
  vote: MemberId | undefined;
  floor: Floor | undefined;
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
  following: FollowingState;
  forwarding: ForwardingState;
  /** Set if and only if `role` is `leader`. */
  leading: LeadingState | undefined;
  outbox: Outbox;
}

export interface ElectionState {
  deadlineMs: number;
  /** True if the current or next round starts early because the leader's connection closed. */
  isBroughtForward: boolean;
  /** Proposals are buffered for a new leader until this time. 0 if no new leader is expected. */
  awaitedUntilMs: number;
  /** Proposals that wait for the new leader. */
  readonly held: HeldProposals;
  /** The first response of each voter in the current pre-vote or election. */
  votes: Map<MemberId, boolean>;
  /** Time of the last message from the leader. Valid only while `leader` is set. */
  leaderHeardMs: number;
}

/** A follower's replication state for the current leader. */
export interface FollowingState {
  /** The newest epoch received from the leader, initially 0. */
  session: number;
  /** Appends of this epoch showed that the in-memory log matches the leader's up to this index. */
  verified: Index;
  /** The highest index acknowledged in this epoch, initially -1. */
  acked: number;
  ackOwed: boolean;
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

export interface LeadingState {
  /** All replication targets: the other members, and removed members that have not been notified yet. */
  peers: Map<MemberId, Progress>;
  leaving: Map<MemberId, Leaving>;
  /** The newest replication epoch. All peers share this counter, so epochs are unique within a term. */
  session: number;
  /** Index of the first entry of this term. Committing it commits all earlier entries. */
  noopIndex: Index;
  /** Data size of the uncommitted entries after the no-op. */
  uncommittedBytes: number;
  heartbeatDueMs: number;
  heartbeatOwed: boolean;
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
  toldRole: RoleChange;
  toldMembership: MembershipView;
}

export function createState(options: CoreOptions, restored: RestoredState, nowMs: number): RaftState {
  const log = createLog(restored);
  invariant(log.lastIndex >= log.boundary.index, "the log does not end before its last compacted entry", {
    lastIndex: log.lastIndex,
    boundary: log.boundary,
  });
  // Entries in the snapshot are committed, and the state machine is restored from it.
  const settled = restored.snapshot?.boundary.index ?? log.boundary.index;
  invariant(settled >= log.boundary.index && settled <= log.lastIndex, "the snapshot index is within the log", {
    settled,
    lastIndex: log.lastIndex,
    boundary: log.boundary,
  });
  invariant(lastTerm(log) <= restored.term, "no entry has a term above the current term", {
    term: restored.term,
    lastTerm: lastTerm(log),
  });
  const durable: HardState = { term: restored.term, vote: restored.vote, floor: restored.floor };
  const random = createRandom(options.seed, options.self);
  const { electionTimeoutMinMs, electionTimeoutMaxMs } = options;
  const state: RaftState = {
    options,
    boot: restored.boot,
    random,
    nowMs,
    toldDeadlineMs: nowMs,
    currentTerm: restored.term,
    vote: restored.vote,
    floor: restored.floor,
    role: "follower",
    leader: undefined,
    commitIndex: settled,
    appliedIndex: settled,
    log,
    disk: createDisk(durable, log.lastIndex),
    snapshots: createSnapshots(restored.snapshot, log.boundary.index),
    election: {
      deadlineMs: nowMs + nextBetween(random, electionTimeoutMinMs, electionTimeoutMaxMs),
      isBroughtForward: false,
      awaitedUntilMs: 0,
      held: noneHeld(),
      votes: new Map(),
      leaderHeardMs: nowMs,
    },
    backoff: { untilMs: nowMs, lengthMs: 0 },
    following: createFollowing(),
    forwarding: { counter: 0, waiting: [], rounds: [] },
    leading: undefined,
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
      toldRole: { role: "follower", term: restored.term, leader: undefined },
      toldMembership: membershipView(log, settled, undefined),
    },
  };
  clearReachedFloor(state);
  // A sole voter can campaign immediately.
  if (isOnlyVoter(state)) state.election.deadlineMs = nowMs;
  return state;
}

export function createFollowing(): FollowingState {
  return { session: 0, verified: asIndex(0), acked: -1, ackOwed: false };
}

function isOnlyVoter(state: RaftState): boolean {
  const configuration = configurationOf(state.log);
  const isAlone = configuration.voters.length === 1 && !isJoint(configuration);
  return isAlone && isVoter(configuration, state.options.self);
}

/** Ends recovery once the durable log reaches the recovery target. The next write persists this. */
export function clearReachedFloor(state: RaftState): void {
  if (state.floor === undefined) return;
  const { durableIndex } = state.disk;
  const durableTerm = termAt(state.log, durableIndex);
  invariant(durableTerm !== undefined, "the durable index is within the log", { durableIndex });
  if (reachesFloor(state.floor, durableIndex, durableTerm)) state.floor = undefined;
}
