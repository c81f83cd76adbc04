/**
 * Leader election with pre-vote (§5.2, Dissertation §9.6), and fast failover.
 *
 * A candidate requests votes while its own vote is being written, but does not count that vote until the write is
 * durable.
 */
import { unreachable } from "@quorate/base/pure";
import { configurationOf, type LogState, lastTerm } from "./log.ts";
import type { PreVoteRequest, PreVoteResponse, VoteRequest, VoteResponse } from "./messages.ts";
import { drainProposals, expectLeader, isLeaderExpected, stopExpectingLeader } from "./pendingProposals.ts";
import { post } from "./persistence.ts";
import { hasQuorum, votersOf } from "./quorum.ts";
import { nextBetween } from "./random.ts";
import { propose } from "./replication/leader.ts";
import { becomeCandidate, becomeFollower, becomeLeader, becomePreCandidate, mayCampaign } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { armElectionTimer, hasLiveLeader } from "./timers.ts";
import { asTerm, type Index, type MemberId, type Term } from "./types.ts";

/**
 * Starts a new election round. If the term or vote is still being written, the previous round has had no chance to
 * succeed. In that case, this function only restarts the timer (RATIS-980).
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
 * Requests votes in a new term. If `transfer` is true, voters may grant their votes even if they have a live leader.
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

/**
 * Called when the term and vote are durable. The candidate could not win before this point, so the election timer
 * restarts to give the candidate a full timeout in which to win.
 */
export function countOwnVote(state: RaftState): void {
  armElectionTimer(state);
  countVote(state, state.options.self, true);
}

/** If a rejection carries a higher term, the caller has already adopted that term. */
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
    else if (votes.has(state.options.self)) winElection(state); // This node's vote must be durable first.
  } else if (!hasQuorum(configuration, (id) => votes.get(id) !== false)) {
    loseElection(state);
  }
}

/**
 * Makes this node the leader and appends the buffered proposals after the no-op, so that the no-op and the proposals
 * share one disk write.
 */
function winElection(state: RaftState): void {
  becomeLeader(state);
  for (const { id, kind, data } of drainProposals(state.election.pending)) propose(state, id, kind, data);
}

/**
 * Abandons an election that cannot be won. The election deadline does not change, so rejections do not make the next
 * round start earlier.
 */
function loseElection(state: RaftState): void {
  const { deadlineMs } = state.election;
  becomeFollower(state, state.currentTerm, undefined);
  state.election.deadlineMs = deadlineMs;
}

// The voter's side of an election. A voter does not check whether the candidate is a member, because the voter's
// configuration may be out of date. Every rejection is sent with the current term, so that a candidate with an older
// term adopts the newer one (etcd#8243).

/** Changes neither the term nor the vote. */
export function onPreVoteRequest(state: RaftState, from: MemberId, request: PreVoteRequest): void {
  const isTimely = request.term > state.currentTerm && !hasLiveLeader(state, from);
  const granted = isTimely && mayVoteFor(state, request);
  const term = granted ? request.term : state.currentTerm;
  if (granted) yieldTo(state, from, request);
  post(state, from, { kind: "preVoteResponse", term, granted });
  if (isTimely && !granted) retryPreVoteEarly(state, from);
}

export function onVoteRequest(state: RaftState, from: MemberId, request: VoteRequest): void {
  const isDisruptive = request.term > state.currentTerm && !request.transfer && hasLiveLeader(state, from);
  if (!isDisruptive && request.term > state.currentTerm) becomeFollower(state, request.term, undefined);
  const granted =
    request.term === state.currentTerm && isVoteAvailable(state, from) && mayVoteFor(state, request);
  if (granted) grantVote(state, from);
  post(state, from, { kind: "voteResponse", term: state.currentTerm, granted });
}

/**
 * Records the vote and rejects the buffered proposals, so that their clients move to the candidate, which is likely to
 * become the leader.
 */
function grantVote(state: RaftState, candidate: MemberId): void {
  state.vote = candidate;
  stopExpectingLeader(state);
}

/**
 * A node votes for one candidate per term, first come, first served. If that candidate asks again, the vote is granted
 * again.
 */
function isVoteAvailable(state: RaftState, candidate: MemberId): boolean {
  return state.vote === candidate || (state.vote === undefined && state.leader === undefined);
}

function mayVoteFor(state: RaftState, candidate: { lastIndex: Index; lastTerm: Term }): boolean {
  return state.recoveryTarget === undefined && isUpToDate(state.log, candidate);
}

/**
 * Compares the terms of the two logs' last entries. If the terms are equal, compares the lengths of the logs (§5.4.1).
 */
function isUpToDate(log: LogState, candidate: { lastIndex: Index; lastTerm: Term }): boolean {
  const ownTerm = lastTerm(log);
  if (candidate.lastTerm !== ownTerm) return candidate.lastTerm > ownTerm;
  return candidate.lastIndex >= log.lastIndex;
}

/**
 * All followers notice a dead leader at the same time. With two followers, one of them cancels its election so that the
 * other can win (see `yieldTo`). With more followers, several could win a pre-vote at once. Each follower therefore
 * waits for a random delay, which grows with the number of voters.
 */
const spreadMsPerVoter = 4;
const maxVotersWithoutDelay = 3;

/**
 * Fast failover: starts a pre-vote early if the leader closed its connection to this node, as happens when the leader's
 * process dies. This function is not called if this node closed the connection, or if the connection timed out.
 *
 * A closed connection does not prove that the leader is dead. Voters that still hear from the leader reject the
 * pre-vote, so one broken connection is harmless. If the leader is dead, a follower grants pre-votes as soon as it has
 * noticed the failure. The last follower to notice can therefore win, because all other followers are by then ready to
 * grant its pre-vote.
 */
export function onPeerLost(state: RaftState, peer: MemberId): void {
  if (state.role !== "follower" || state.leader !== peer) return;
  becomeFollower(state, state.currentTerm, undefined);
  expectLeader(state);
  if (!mayCampaign(state)) return;
  const { election, nowMs } = state;
  election.isEarly = true;
  const spreadMs = randomDelayMs(state);
  if (spreadMs === 0) onElectionTimeout(state);
  else election.deadlineMs = Math.min(election.deadlineMs, nowMs + spreadMs);
}

function randomDelayMs({ log, random }: RaftState): number {
  const others = votersOf(configurationOf(log)).length - maxVotersWithoutDelay;
  return others > 0 ? nextBetween(random, 0, others * spreadMsPerVoter) : 0;
}

/**
 * Called after this node rejected a pre-vote because the requester's log is older. The requester may be unable to win,
 * so this node retries its own pre-vote immediately. The requester may have rejected this node's previous pre-vote
 * before noticing that the leader had failed. The requester's own pre-vote shows that it has now noticed the failure,
 * so the retry can succeed.
 */
function retryPreVoteEarly(state: RaftState, requester: MemberId): void {
  const { role, election } = state;
  const isIdle = role === "follower" || (role === "preCandidate" && election.votes.get(requester) === false);
  if (!isIdle || !isLeaderExpected(state) || !mayCampaign(state)) return;
  election.isEarly = true;
  onElectionTimeout(state);
}

/**
 * Called when this node grants a pre-vote. Cancels this node's own election if fast failover started that election
 * early. Two nodes may request pre-votes from each other at the same time. In that case, each node receives the other's
 * request before it receives the response to its own request. If both nodes cancelled their elections, neither would
 * win, so they use `isPreferred` to agree on which node continues.
 */
function yieldTo(state: RaftState, from: MemberId, request: PreVoteRequest): void {
  if (!state.election.isEarly) return;
  switch (state.role) {
    case "follower":
      armElectionTimer(state);
      break;
    case "preCandidate":
      if (isPreferred(state, from, request)) becomeFollower(state, state.currentTerm, undefined);
      break;
    case "candidate":
    case "leader":
      break;
    default:
      unreachable(state.role);
  }
}

/** Prefers the newer log, and then the lower id. The requester's log is known to be at least as new as ours. */
function isPreferred(state: RaftState, from: MemberId, request: PreVoteRequest): boolean {
  const { log, options } = state;
  const isEqual = request.lastIndex === log.lastIndex && request.lastTerm === lastTerm(log);
  return !isEqual || from < options.self;
}
