import { stalledMs } from "./disk.ts";
import { configurationOf } from "./log.ts";
import { becomeFollower } from "./roles.ts";
import type { LeaderState, RaftState } from "./state.ts";
import { beginTransfer } from "./transfer.ts";
import type { MemberId } from "./types.ts";

/** The maximum back-off, and the stall-free time that resets it, as multiples of `diskStallMs`. */
const maxBackoffStalls = 4;
const backoffResetStalls = 8;

/**
 * Called on every leader tick. A leader with a stalled disk still sends heartbeats, so no election replaces
 * it (hashicorp/raft#503, #612, #666). It transfers leadership to a voter with more durable entries and backs
 * off from campaigning.
 *
 * If there is no such voter, it stays, because a shared slow disk must not make every leader resign. If the
 * transfer fails, it steps down. A transfer waits for the whole log to commit, which may require reads from
 * the stalled disk.
 */
export function checkDiskStall(state: RaftState, leaderState: LeaderState): void {
  const { backoff, disk, nowMs, options } = state;
  const { diskStallMs } = options;
  if (nowMs < backoff.untilMs || leaderState.transfer !== undefined) return;
  const stallMs = stalledMs(disk, nowMs);
  if (stallMs < diskStallMs) {
    if (nowMs - backoff.untilMs >= backoffResetStalls * diskStallMs) backoff.lengthMs = 0;
    return;
  }
  const target = healthierVoter(state, leaderState);
  if (target === undefined) return;
  // True if a transfer already failed during this stall.
  const hasTried = nowMs - stallMs + diskStallMs <= backoff.untilMs - backoff.lengthMs;
  backoff.lengthMs = Math.min(Math.max(diskStallMs, 2 * backoff.lengthMs), maxBackoffStalls * diskStallMs);
  backoff.untilMs = nowMs + backoff.lengthMs;
  if (hasTried) becomeFollower(state, state.currentTerm, undefined);
  else beginTransfer(state, leaderState, target, []);
}

/**
 * Returns the voter with the highest match index, if that exceeds the leader's durable index. If only a read
 * is stalled, an equal index is enough, because the voter's acks show that its disk works.
 */
function healthierVoter(state: RaftState, leaderState: LeaderState): MemberId | undefined {
  const { disk } = state;
  let best: MemberId | undefined;
  let bestMatch = disk.outstanding === undefined ? disk.durableIndex - 1 : disk.durableIndex;
  for (const { id } of configurationOf(state.log).voters) {
    const match = leaderState.peers.get(id)?.match ?? 0;
    if (match > bestMatch) [best, bestMatch] = [id, match];
  }
  return best;
}
