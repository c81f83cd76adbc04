import { drainProposals, type PendingProposals, rejectProposals } from "./heldProposals.ts";
import type { RaftState } from "./state.ts";

export function expectLeader({ election, nowMs, options }: RaftState): void {
  election.leaderExpectedUntilMs = nowMs + options.electionTimeoutMaxMs;
}

export function isLeaderExpected({ election, leader, nowMs }: RaftState): boolean {
  return leader === undefined && nowMs < election.leaderExpectedUntilMs;
}

/** Returns the buffer for new proposals, or undefined if no election is about to finish. */
export function electionBuffer(state: RaftState): PendingProposals | undefined {
  return isLeaderExpected(state) ? state.election.pending : undefined;
}

/** Rejects the buffered proposals, because a leader is known, this node voted for another, or the wait timed out. */
export function stopExpectingLeader(state: RaftState): void {
  state.election.leaderExpectedUntilMs = 0;
  rejectProposals(state, drainProposals(state.election.pending), "notLeader");
}

export function expirePendingProposals(state: RaftState): void {
  const { leaderExpectedUntilMs, pending } = state.election;
  if (pending.items.length > 0 && state.nowMs >= leaderExpectedUntilMs) stopExpectingLeader(state);
}
