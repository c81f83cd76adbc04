/**
 * Timers are deadlines in the state. The effects report the earliest one, and only a `tick` acts on them.
 *
 * If the core is stepped long after its deadline, the process was paused. Missing messages during that time
 * do not mean that a peer failed.
 */

import { nextBetween } from "./random.ts";
import { nextTransferMs } from "./snapshotSending.ts";
import type { RaftState } from "./state.ts";
import type { MemberId } from "./types.ts";

/** Restarts the election timer with a new random timeout. */
export function armElectionTimer(state: RaftState): void {
  const { electionTimeoutMinMs, electionTimeoutMaxMs } = state.options;
  state.election.isBroughtForward = false;
  state.election.deadlineMs =
    state.nowMs + nextBetween(state.random, electionTimeoutMinMs, electionTimeoutMaxMs);
}

/**
 * Returns true if the leader made contact within the minimum election timeout. A leader that requests votes
 * itself has stepped down and does not count (hashicorp/raft#606).
 */
export function hasLiveLeader(state: RaftState, asker: MemberId): boolean {
  if (state.role === "leader") return true;
  if (state.leader === undefined || state.leader === asker) return false;
  return state.nowMs - state.election.leaderHeardMs < state.options.electionTimeoutMinMs;
}

/** Advances the core's clock. Returns true if the process appears to have been paused. */
export function advanceClock(state: RaftState, nowMs: number): boolean {
  if (nowMs <= state.nowMs) return false;
  const expectedMs = Math.max(state.nowMs, state.toldDeadlineMs);
  state.nowMs = nowMs;
  return nowMs - expectedMs > state.options.electionTimeoutMinMs;
}

/** Gives every peer a full new timeout after a pause. */
export function restartTimers(state: RaftState): void {
  armElectionTimer(state);
  if (state.leading === undefined) return;
  for (const peer of state.leading.peers.values()) peer.heardMs = state.nowMs;
  state.leading.quorumCheckMs = state.nowMs + state.options.electionTimeoutMaxMs;
}

export function nextDeadlineMs(state: RaftState): number {
  const { leading } = state;
  if (leading !== undefined) {
    const transferMs = leading.transfer?.deadlineMs ?? Number.POSITIVE_INFINITY;
    const due = Math.min(leading.heartbeatDueMs, leading.quorumCheckMs, transferMs);
    return Math.min(due, nextTransferMs(leading));
  }
  const forwarded = state.forwarding.rounds[0]?.deadlineMs ?? Number.POSITIVE_INFINITY;
  const { deadlineMs, awaitedUntilMs, held } = state.election;
  return Math.min(deadlineMs, forwarded, held.items.length > 0 ? awaitedUntilMs : Number.POSITIVE_INFINITY);
}
