/**
 * Leader election with pre-vote (§5.2, Dissertation §9.6), and fast failover.
 *
 * A candidate requests votes while its own vote is being written, but counts its own vote only once it is
 * durable.
 */
import { expectLeader } from "./awaitedLeader.ts";
import { drainProposals } from "./heldProposals.ts";
import { configurationOf, lastTerm } from "./log.ts";
import type { PreVoteResponse, VoteResponse } from "./messages.ts";
import { post } from "./outbox.ts";
import { hasQuorum, votersOf } from "./quorum.ts";
import { propose } from "./replication.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate, mayCampaign } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { armElectionTimer } from "./timers.ts";
import { asTerm, type MemberId } from "./types.ts";

/**
 * Starts a new election round. While the term or vote is still being written, the previous round has had no
 * chance to succeed, so only the timer restarts (RATIS-980).
 */
export function onElectionTimeout(state: RaftState): void {
  const { durable } = state.disk;
  if (durable.term !== state.currentTerm || durable.vote !== state.vote) armElectionTimer(state);
  else if (mayCampaign(state) && state.nowMs >= state.backoff.untilMs) startPreVote(state);
  else {
    becomeFollower(state, state.currentTerm, undefined);
    armElectionTimer(state);
  }
}

function startPreVote(state: RaftState): void {
  const { isEarly } = state.election;
  becomePreCandidate(state);
  state.election.isEarly = isEarly;
  const request = {
    kind: "preVoteRequest",
    term: asTerm(state.currentTerm + 1),
    lastIndex: state.log.lastIndex,
    lastTerm: lastTerm(state.log),
  } as const;
  for (const { id } of votersOf(configurationOf(state.log))) {
    if (id !== state.options.self) post(state, id, request);
  }
  countVote(state, state.options.self, true);
}

/**
 * Requests votes in a new term. If `transfer` is true, voters may grant them even though they have a live
 * leader.
 */
export function campaign(state: RaftState, transfer: boolean): void {
  becomeCandidate(state);
  expectLeader(state);
  const request = {
    kind: "voteRequest",
    term: state.currentTerm,
    lastIndex: state.log.lastIndex,
    lastTerm: lastTerm(state.log),
    transfer,
  } as const;
  for (const { id } of votersOf(configurationOf(state.log))) {
    if (id !== state.options.self) post(state, id, request);
  }
}

/** Called when the term and vote are durable. The timer restarts, because the candidate could not win before now. */
export function countOwnVote(state: RaftState): void {
  armElectionTimer(state);
  countVote(state, state.options.self, true);
}

/** If a rejection carries a higher term, the caller has already adopted it. */
export function onPreVoteResponse(state: RaftState, from: MemberId, response: PreVoteResponse): void {
  if (state.role !== "preCandidate") return;
  if (response.granted && response.term !== state.currentTerm + 1) return;
  countVote(state, from, response.granted);
}

/** The response must have the current term. */
export function onVoteResponse(state: RaftState, from: MemberId, response: VoteResponse): void {
  if (state.role === "candidate") countVote(state, from, response.granted);
}

/** Counts the first response of each voter. Responses from non-voters have no effect. */
function countVote(state: RaftState, from: MemberId, granted: boolean): void {
  const { votes } = state.election;
  if (votes.has(from)) return;
  votes.set(from, granted);
  const configuration = configurationOf(state.log);
  if (hasQuorum(configuration, (id) => votes.get(id) === true)) {
    if (state.role === "preCandidate") campaign(state, false);
    else if (votes.has(state.options.self)) winElection(state); // Its own vote must be durable first.
  } else if (!hasQuorum(configuration, (id) => votes.get(id) !== false)) {
    loseElection(state);
  }
}

/** Becomes leader and appends the buffered proposals after the no-op, in the same write. */
function winElection(state: RaftState): void {
  becomeLeader(state);
  for (const { id, kind, data } of drainProposals(state.election.pending)) propose(state, id, kind, data);
}

/** Abandons an election that cannot be won. The deadline is kept, so rejections do not speed up the next round. */
function loseElection(state: RaftState): void {
  const { deadlineMs } = state.election;
  becomeFollower(state, state.currentTerm, undefined);
  state.election.deadlineMs = deadlineMs;
}
