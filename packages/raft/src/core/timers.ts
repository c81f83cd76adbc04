/**
 * Timers are deadlines in the state. The core reports the earliest deadline to its caller. It acts on expired deadlines
 * only during a `tick`.
 *
 * If `step` is called long after the reported deadline, the core assumes that the process was paused. A lack of
 * messages during the pause does not mean that a peer failed.
 */

import { configurationOf } from "./log.ts";
import { stalledMs } from "./persistence.ts";
import { reachedByQuorum } from "./quorum.ts";
import { nextBetween } from "./random.ts";
import { nextUploadMs } from "./snapshot/sender.ts";
import type { LeaderState, RaftState } from "./state.ts";
import type { MemberId } from "./types.ts";

/** Restarts the election timer with a new random timeout. */
export function armElectionTimer(state: RaftState): void {
  const { electionTimeoutMinMs, electionTimeoutMaxMs } = state.options;
  state.election.isEarly = false;
  state.election.deadlineMs =
    state.nowMs + nextBetween(state.random, electionTimeoutMinMs, electionTimeoutMaxMs);
}

/**
 * Returns true if the leader made contact within the minimum election timeout. Returns false if `requester` is that
 * leader, because a node that requests votes has stepped down (hashicorp/raft#606).
 */
export function hasLiveLeader(state: RaftState, requester: MemberId): boolean {
  if (state.role === "leader") return true;
  if (state.leader === undefined || state.leader === requester) return false;
  return state.nowMs - state.election.leaderContactMs < state.options.electionTimeoutMinMs;
}

/** Returns when the leader loses its quorum, unless it hears from its peers again. */
export function quorumLostMs({ log, options }: RaftState, { peers }: LeaderState, nowMs: number): number {
  const lastContactMs = reachedByQuorum(configurationOf(log), (id) =>
    id === options.self ? nowMs : (peers.get(id)?.lastContactMs ?? -Infinity),
  );
  return lastContactMs + options.electionTimeoutMaxMs;
}

/** Returns true if a `tick` at `nowMs` could give up on a peer or a disk whose response is still unread. */
export function tickNeedsInput(state: RaftState, nowMs: number): boolean {
  const { disk, leaderState, options } = state;
  if (leaderState === undefined || leaderState.transfer !== undefined) return true;
  return nowMs >= quorumLostMs(state, leaderState, nowMs) || stalledMs(disk, nowMs) >= options.diskStallMs;
}

/** Advances the core's clock. Returns true if the process appears to have been paused. */
export function advanceClock(state: RaftState, nowMs: number): boolean {
  if (nowMs <= state.nowMs) return false;
  const expectedMs = Math.max(state.nowMs, state.reportedDeadlineMs);
  state.nowMs = nowMs;
  return nowMs - expectedMs > state.options.electionTimeoutMinMs;
}

/**
 * Returns true if a follower's election timer fired late. A pause that is too short for `advanceClock` can do that, and
 * on a shared host, it has paused the leader too. The excuse ends soon, so that a slow follower still campaigns.
 */
export function isElectionTimerLate({ election, leader, nowMs, options }: RaftState): boolean {
  if (leader === undefined || nowMs - election.deadlineMs <= options.heartbeatMs / 5) return false;
  return nowMs - election.leaderContactMs <= options.electionTimeoutMaxMs + options.electionTimeoutMinMs;
}

/** Gives every peer a full new timeout after a pause. */
export function restartTimers(state: RaftState): void {
  armElectionTimer(state);
  if (state.leaderState === undefined) return;
  for (const peer of state.leaderState.peers.values()) peer.lastContactMs = state.nowMs;
  state.leaderState.quorumCheckMs = state.nowMs + state.options.electionTimeoutMaxMs;
}

export function nextDeadlineMs(state: RaftState): number {
  const { leaderState } = state;
  if (leaderState !== undefined) {
    const transferMs = leaderState.transfer?.deadlineMs ?? Infinity;
    const due = Math.min(leaderState.heartbeatDueMs, leaderState.quorumCheckMs, transferMs);
    return Math.min(due, nextUploadMs(leaderState));
  }
  const forwarded = state.forwarding.rounds[0]?.deadlineMs ?? Infinity;
  const { deadlineMs, leaderExpectedUntilMs, pending } = state.election;
  return Math.min(deadlineMs, forwarded, pending.items.length > 0 ? leaderExpectedUntilMs : Infinity);
}
