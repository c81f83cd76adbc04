import { expectLeader, isLeaderExpected } from "./awaitedLeader.ts";
import { onElectionTimeout } from "./election.ts";
import { configurationOf, lastTerm } from "./log.ts";
import type { PreVoteRequest } from "./messages.ts";
import { votersOf } from "./quorum.ts";
import { nextBetween } from "./random.ts";
import { becomeFollower, mayCampaign } from "./roles.ts";
import type { RaftState } from "./state.ts";
import { armElectionTimer } from "./timers.ts";
import type { MemberId } from "./types.ts";

/**
 * All followers notice a dead leader at the same time. If there are two, one yields to the other. If there
 * are more, several could win a pre-vote at once, so each waits for a random delay that grows with the number
 * of voters.
 */
const spreadMsPerVoter = 4;
const maxVotersWithoutDelay = 3;

/**
 * Fast failover: starts a pre-vote early if the leader closed its connection, as happens when its process
 * dies. Not called for a local close or a timeout.
 *
 * A closed connection does not prove that the leader is dead. Voters that still hear from the leader reject
 * the pre-vote, so one broken connection is harmless. If the leader is dead, the last follower to notice gets
 * the pre-votes.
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
 * Called after this node rejected a pre-vote because its own log is newer. Its own round may have failed
 * because the requester still had a live leader. It retries immediately, because the requester may be unable
 * to win.
 */
export function retryPreVoteEarly(state: RaftState, requester: MemberId): void {
  const { role, election } = state;
  const isIdle = role === "follower" || (role === "preCandidate" && election.votes.get(requester) === false);
  if (!isIdle || !isLeaderExpected(state) || !mayCampaign(state)) return;
  election.isEarly = true;
  onElectionTimeout(state);
}

/**
 * Cancels this node's early election after it granted a pre-vote. If two nodes ask each other at the same
 * time, both agree on which one continues, because each request arrives before the grant from the same
 * sender.
 */
export function yieldTo(state: RaftState, from: MemberId, request: PreVoteRequest): void {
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
  }
}

/** Prefers the newer log, and then the lower id. The requester's log is known to be at least as new as ours. */
function isPreferred(state: RaftState, from: MemberId, request: PreVoteRequest): boolean {
  const { log, options } = state;
  const isEqual = request.lastIndex === log.lastIndex && request.lastTerm === lastTerm(log);
  return !isEqual || from < options.self;
}
