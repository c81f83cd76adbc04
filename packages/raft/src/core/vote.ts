/**
 * The voter's side of an election. The decision ignores the local configuration, which may be out of date.
 * Every rejection is sent with the current term, so that a lagging candidate catches up (etcd#8243).
 */
import { stopExpectingLeader } from "./awaitedLeader.ts";
import { retryPreVoteEarly, yieldTo } from "./failover.ts";
import { type LogState, lastTerm } from "./log.ts";
import type { PreVoteRequest, VoteRequest } from "./messages.ts";
import { post } from "./outbox.ts";
import { becomeFollower } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { hasLiveLeader } from "./timers.ts";
import type { Index, MemberId, Term } from "./types.ts";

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

/** Also rejects the buffered proposals, so that their clients move to the likely leader. */
function grantVote(state: RaftState, candidate: MemberId): void {
  state.vote = candidate;
  stopExpectingLeader(state);
}

/** A node votes for one candidate per term, first come, first served. That candidate may ask again. */
function isVoteAvailable(state: RaftState, candidate: MemberId): boolean {
  return state.vote === candidate || (state.vote === undefined && state.leader === undefined);
}

function mayVoteFor(state: RaftState, candidate: { lastIndex: Index; lastTerm: Term }): boolean {
  return state.recoveryTarget === undefined && isUpToDate(state.log, candidate);
}

/** Compares the last terms, and then the lengths of the logs (§5.4.1). */
function isUpToDate(log: LogState, candidate: { lastIndex: Index; lastTerm: Term }): boolean {
  const ownTerm = lastTerm(log);
  if (candidate.lastTerm !== ownTerm) return candidate.lastTerm > ownTerm;
  return candidate.lastIndex >= log.lastIndex;
}
