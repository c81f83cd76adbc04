import { type HeldProposals, refuse, release } from "./heldProposals.ts";
import type { RaftState } from "./state.ts";

export function awaitLeader({ election, nowMs, options }: RaftState): void {
  election.awaitedUntilMs = nowMs + options.electionTimeoutMaxMs;
}

export function isLeaderAwaited({ election, leader, nowMs }: RaftState): boolean {
  return leader === undefined && nowMs < election.awaitedUntilMs;
}

/** Returns the buffer for new proposals, or undefined if no election is about to finish. */
export function heldForLeader(state: RaftState): HeldProposals | undefined {
  return isLeaderAwaited(state) ? state.election.held : undefined;
}

/** Rejects the buffered proposals, because a leader is known, this node voted for another, or the wait timed out. */
export function endAwaiting(state: RaftState): void {
  state.election.awaitedUntilMs = 0;
  refuse(state, release(state.election.held), "notLeader");
}

export function expireAwaiting(state: RaftState): void {
  const { awaitedUntilMs, held } = state.election;
  if (held.items.length > 0 && state.nowMs >= awaitedUntilMs) endAwaiting(state);
}
