/**
 * Leadership transfer (Dissertation §3.10). The leader buffers proposals, lets the target catch up, and sends
 * `timeoutNow` to the target.
 *
 *     transferRequested ──▶ wait until the target and a quorum have the whole log ──▶ timeoutNow ──▶ a newer term
 *                              │ an election timeout passes, or the target is no longer a voter
 *                              └──▶ abort, and append the buffered proposals
 *
 * The leader waits for the whole log to commit, because the outcome of a proposal is unknown if it is still uncommitted
 * when the leader steps down.
 */
import type { TransferAbort } from "./contract.ts";
import { campaign } from "./election.ts";
import { configurationOf, lastTerm, termAt } from "./log.ts";
import type { TimeoutNow } from "./messages.ts";
import {
  createPendingProposals,
  drainProposals,
  rejectTransfer,
  reportTransferAborted,
} from "./pendingProposals.ts";
import { post, stalledMs } from "./persistence.ts";
import type { Progress } from "./progress.ts";
import { propose } from "./replication/leader.ts";
import { becomeFollower, mayCampaign } from "./roles.ts";
import type { LeaderState, RaftState } from "./state.ts";
import type { MemberId } from "./types.ts";

/** Maximum number of requests that can wait for one transfer. */
const maxTransferRequests = 64;

/** The target defaults to the most up-to-date voter. */
export function requestTransfer(state: RaftState, id: number, requestedTarget: MemberId | undefined): void {
  const { leaderState } = state;
  if (leaderState === undefined) {
    rejectTransfer(state, id, "notLeader");
    return;
  }
  const { transfer } = leaderState;
  if (requestedTarget === state.options.self) {
    abortTransfer(state, leaderState, "superseded");
    state.outbox.transfers.push({ kind: "handedOver", id });
  } else if (
    transfer !== undefined &&
    (requestedTarget === undefined || requestedTarget === transfer.target)
  ) {
    if (transfer.ids.length < maxTransferRequests) transfer.ids.push(id);
    else rejectTransfer(state, id, "overloaded");
  } else {
    const target = requestedTarget ?? bestTarget(state, leaderState);
    if (target === undefined) rejectTransfer(state, id, "noOtherVoter");
    else if (!leaderState.peers.has(target) || !staysVoter(state, target)) {
      rejectTransfer(state, id, "notVoter");
    } else {
      abortTransfer(state, leaderState, "superseded");
      beginTransfer(state, leaderState, target, [id]);
    }
  }
}

export function beginTransfer(
  state: RaftState,
  leaderState: LeaderState,
  target: MemberId,
  ids: number[],
): void {
  const deadlineMs = state.nowMs + state.options.electionTimeoutMaxMs;
  leaderState.transfer = {
    target,
    deadlineMs,
    ids,
    timeoutNowSentMs: undefined,
    pending: createPendingProposals(),
  };
}

/** An outgoing voter of a joint configuration is not a valid target. */
function staysVoter({ log }: RaftState, id: MemberId): boolean {
  return configurationOf(log).voters.some((voter) => voter.id === id);
}

/** Prefers voters that responded recently, then the highest match index, then configuration order. */
function bestTarget(state: RaftState, leaderState: LeaderState): MemberId | undefined {
  let best: Progress | undefined;
  for (const { id } of configurationOf(state.log).voters) {
    const peer = leaderState.peers.get(id);
    if (peer !== undefined && (best === undefined || isBetter(state, peer, best))) best = peer;
  }
  return best?.id;
}

function isBetter(state: RaftState, peer: Progress, best: Progress): boolean {
  const sinceMs = state.nowMs - state.options.electionTimeoutMinMs;
  const isResponsive = peer.lastContactMs >= sinceMs;
  const isBestResponsive = best.lastContactMs >= sinceMs;
  return isResponsive === isBestResponsive ? peer.match > best.match : isResponsive;
}

/** Sends `timeoutNow` once the target is ready. Repeats the message every heartbeat interval in case it was lost. */
export function flushTransfer(state: RaftState, leaderState: LeaderState): void {
  const { transfer } = leaderState;
  if (transfer === undefined) return;
  const { log, nowMs, options, currentTerm: term } = state;
  const peer = leaderState.peers.get(transfer.target);
  if (peer === undefined || !staysVoter(state, transfer.target)) {
    abortTransfer(state, leaderState, "targetRemoved");
    return;
  }
  if (peer.match !== log.lastIndex || state.commitIndex !== log.lastIndex) return;
  if (transfer.timeoutNowSentMs !== undefined && nowMs - transfer.timeoutNowSentMs < options.heartbeatMs) {
    return;
  }
  transfer.timeoutNowSentMs = nowMs;
  post(state, peer.id, { kind: "timeoutNow", term, lastIndex: log.lastIndex, lastTerm: lastTerm(log) });
}

/** Aborts the transfer immediately if the target disconnected. */
export function onTargetLost(state: RaftState, leaderState: LeaderState, peer: MemberId): void {
  if (leaderState.transfer?.target === peer) abortTransfer(state, leaderState, "targetLost");
}

/** Aborts a transfer after one election timeout, which is enough time for a healthy target to take over. */
export function expireTransfer(state: RaftState, leaderState: LeaderState): void {
  const { transfer } = leaderState;
  if (transfer !== undefined && state.nowMs >= transfer.deadlineMs) {
    abortTransfer(state, leaderState, "timedOut");
  }
}

/** Keeps leadership and appends the buffered proposals in order. */
function abortTransfer(state: RaftState, leaderState: LeaderState, reason: TransferAbort): void {
  const { transfer } = leaderState;
  if (transfer === undefined) return;
  leaderState.transfer = undefined;
  for (const id of transfer.ids) reportTransferAborted(state, id, reason);
  for (const { id, kind, data } of drainProposals(transfer.pending)) propose(state, id, kind, data);
}

/**
 * Handles a `timeoutNow` message, which must have the current term. Starts an election without a pre-vote, because
 * voters that have a live leader would reject a pre-vote. If this node lacks the leader's last entry, it waits for the
 * leader to retry. A campaign now would depose the leader, and this node might then lose the election.
 */
export function onTimeoutNow(
  state: RaftState,
  from: MemberId,
  { lastIndex, lastTerm: term }: TimeoutNow,
): void {
  const isFollowing = state.role === "follower" && (state.leader === from || state.leader === undefined);
  if (!isFollowing || !mayCampaign(state) || termAt(state.log, lastIndex) !== term) return;
  campaign(state, true);
}

/**
 * A leader that resigns because of a disk stall waits before it campaigns again. This constant is the longest wait,
 * in units of `diskStallMs`.
 */
const maxBackoffStalls = 4;
/** How long the disk must work normally before the length of the wait is reset, in units of `diskStallMs`. */
const backoffResetStalls = 8;

/**
 * Called on every leader tick. A leader with a stalled disk still sends heartbeats, so no election replaces
 * it (hashicorp/raft#503, #612, #666). The leader therefore transfers leadership to a voter that has durably stored
 * more entries. The old leader then waits for a while before it campaigns again.
 *
 * If there is no such voter, the leader does not resign. This prevents repeated leader changes when all nodes share one
 * slow disk.
 *
 * The transfer waits for the whole log to commit, which may require reads from the stalled disk. The transfer can
 * therefore fail. If it does, the leader steps down without a successor.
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
 * Returns the voter with the highest match index, if that index exceeds the leader's durable index. If the stalled
 * operation is a read and no write is pending, an equal index is enough, because the voter's acks show that its disk
 * works.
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
