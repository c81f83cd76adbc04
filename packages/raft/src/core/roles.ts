/**
 * Role transitions (Figure 4, with the pre-candidate of Dissertation §9.6).
 *
 * The vote is cleared only when the term increases, never because of a role change (CCF#5891). When a node leaves a
 * role, it rejects its pending reads and aborts the other work of that role.
 */
import { invariant } from "@quorate/base/pure";
import { appendEntry, configurationOf, type LogState, possibleConfigurations } from "./log.ts";
import { endTransferOnStepDown, stopExpectingLeader } from "./pendingProposals.ts";
import { recordReadDone } from "./persistence.ts";
import { createProgress } from "./progress.ts";
import { isVoter, membersOf } from "./quorum.ts";
import { rejectForwardedReads, rejectLeaderReads } from "./reads.ts";
import { isPending } from "./snapshot/compaction.ts";
import { abandonUpload } from "./snapshot/sender.ts";
import { createFollowerState, type LeaderState, type RaftState } from "./state.ts";
import { armElectionTimer } from "./timers.ts";
import { asIndex, asTerm, type EntryKind, type Index, type MemberId, type Term } from "./types.ts";

const noData = new Uint8Array(0);

/** `leader` is undefined if it is not known yet. A node that is already a follower keeps its election deadline. */
export function becomeFollower(state: RaftState, term: Term, leader: MemberId | undefined): void {
  const wasFollower = state.role === "follower";
  const changes = term !== state.currentTerm || leader !== state.leader;
  const hasNewTerm = term !== state.currentTerm;
  const { leaderState } = state;
  adoptTerm(state, term);
  state.role = "follower";
  state.leader = leader;
  state.leaderState = undefined;
  state.election.votes.clear();
  if (leaderState !== undefined) {
    rejectLeaderReads(state, leaderState);
    if (leaderState.transfer !== undefined) endTransferOnStepDown(state, leaderState.transfer, hasNewTerm);
    for (const peer of leaderState.peers.values()) abandonUpload(state, peer);
  }
  if (changes) {
    rejectForwardedReads(state, "notLeader");
    state.followerState = createFollowerState();
    if (!isPending(state.snapshots.incoming)) state.snapshots.incoming = undefined;
  }
  if (leader !== undefined) stopExpectingLeader(state);
  if (!wasFollower) armElectionTimer(state);
}

function adoptTerm(state: RaftState, term: Term): void {
  invariant(term >= state.currentTerm, "the term never decreases", { term, currentTerm: state.currentTerm });
  if (term === state.currentTerm) return;
  state.currentTerm = term;
  state.vote = undefined;
}

/** Keeps the term and vote. Forgets the old leader, because a node with a live leader rejects others' pre-votes. */
export function becomePreCandidate(state: RaftState): void {
  becomeFollower(state, state.currentTerm, undefined);
  state.role = "preCandidate";
  armElectionTimer(state);
}

export function becomeCandidate(state: RaftState): void {
  becomeFollower(state, asTerm(state.currentTerm + 1), undefined);
  state.role = "candidate";
  state.vote = state.options.self;
  armElectionTimer(state);
}

/**
 * Starts the term with a no-op, because a leader can commit entries of earlier terms only by committing an entry of its
 * own term (§5.4.2, §8).
 */
export function becomeLeader(state: RaftState): void {
  const { nowMs, options, log } = state;
  invariant(state.role === "candidate", "only a candidate becomes leader", { role: state.role });
  invariant(
    state.disk.durable.term === state.currentTerm && state.disk.durable.vote === options.self,
    "a leader's own vote is durable",
    { term: state.currentTerm },
  );
  state.election.votes.clear();
  state.role = "leader";
  state.leader = options.self;
  const leaderState: LeaderState = {
    peers: new Map(),
    leaving: new Map(),
    epoch: 0,
    noopIndex: asIndex(log.lastIndex + 1),
    uncommittedBytes: 0,
    heartbeatDueMs: nowMs + options.heartbeatMs,
    heartbeatPending: false,
    quorumCheckMs: nowMs + options.electionTimeoutMaxMs,
    token: 0,
    readsWaiting: [],
    holdsReads: false,
    readRound: undefined,
    transfer: undefined,
  };
  state.leaderState = leaderState;
  recordReadDone(state.disk); // Stop tracking any disk read that began in an earlier term.
  for (const { id } of membersOf(configurationOf(log))) {
    if (id === options.self) continue;
    leaderState.epoch += 1;
    leaderState.peers.set(id, createProgress(id, leaderState.epoch, leaderState.noopIndex, nowMs));
  }
  appendOwn(log, state.currentTerm, "noop", noData);
}

/** Appends a new entry to the leader's log. The entry is sent and written at the end of the turn. */
export function appendOwn(log: LogState, term: Term, kind: EntryKind, data: Uint8Array): Index {
  const index = asIndex(log.lastIndex + 1);
  appendEntry(log, { term, index, kind, data });
  return index;
}

/**
 * Returns false for a learner, a recovering node, a node that is installing a snapshot, and a node whose
 * removal is committed.
 *
 * A node whose removal is uncommitted may campaign, because the cluster may need that node to commit the
 * removal. If the node is not a voter in the effective configuration, its own vote does not count (openraft#2091,
 * Dissertation §4.2.2).
 */
export function mayCampaign({ recoveryTarget, log, snapshots, commitIndex, options }: RaftState): boolean {
  if (recoveryTarget !== undefined || isPending(snapshots.incoming)) return false;
  return possibleConfigurations(log, commitIndex).some(({ configuration }) =>
    isVoter(configuration, options.self),
  );
}
