/**
 * Linearizable reads with ReadIndex (Dissertation §6.4).
 *
 * The leader batches reads into a round and then sends a new token (a counter) in its heartbeats. The round is
 * confirmed when a quorum echoes that token. The leader generates a higher token for each round, so a late or duplicate
 * response cannot confirm a newer read (etcd#20418).
 *
 * A follower's request needs no round if the follower and the leader are a quorum. The package's README has the safety
 * argument, under "Reads".
 */

import type { RefusalReason } from "./contract.ts";
import { configurationOf } from "./log.ts";
import type { ReadIndexRequest, ReadIndexResponse } from "./messages.ts";
import { post } from "./persistence.ts";
import { hasQuorum } from "./quorum.ts";
import { isBehind } from "./snapshot/compaction.ts";
import type { LeaderRead, LeaderState, RaftState } from "./state.ts";
import { asIndex, type MemberId } from "./types.ts";

export function requestRead(state: RaftState, id: number): void {
  const { leaderState, forwarding, leader } = state;
  if (leaderState !== undefined) admitRead(state, leaderState, { kind: "local", id });
  else if (leader === undefined) rejectRead(state, id, "notLeader");
  else if (isBehind(state)) rejectRead(state, id, "receivingSnapshot");
  else if (forwardedReads(state) >= state.options.maxPendingReads) rejectRead(state, id, "overloaded");
  else forwarding.waiting.push(id);
}

function rejectRead(state: RaftState, id: number, reason: RefusalReason): void {
  state.outbox.reads.push({ kind: "refused", id, reason });
}

// --- Leader

export function onReadIndexRequest(state: RaftState, from: MemberId, request: ReadIndexRequest): void {
  const { leaderState } = state;
  const read: LeaderRead = { kind: "remote", from, requestId: request.requestId };
  if (leaderState === undefined || request.term !== state.currentTerm) {
    rejectLeaderRead(state, read, "notLeader");
  } else if (mayConfirm(state, leaderState) && isQuorumWith(state, from)) {
    respond(state, from, request.requestId, state.commitIndex);
  } else {
    admitRead(state, leaderState, read);
  }
}

export function holdReads({ leaderState, currentTerm }: RaftState, term: number, isHeld: boolean): void {
  if (leaderState !== undefined && term === currentTerm) leaderState.holdsReads = isHeld;
}

/** Until a leader has committed an entry of its own term, its commit index may be stale (etcd#7331). */
function mayConfirm(state: RaftState, leaderState: LeaderState): boolean {
  return state.commitIndex >= leaderState.noopIndex && !leaderState.holdsReads;
}

/**
 * A request shows that its sender was in this term after the request's reads began, just as an echo would. It shows
 * nothing about any other read, because it may have been delayed.
 */
function isQuorumWith({ log, options }: RaftState, sender: MemberId): boolean {
  return hasQuorum(configurationOf(log), (id) => id === sender || id === options.self);
}

function admitRead(state: RaftState, leaderState: LeaderState, read: LeaderRead): void {
  const pending = leaderState.readsWaiting.length + (leaderState.readRound?.reads.length ?? 0);
  if (pending >= state.options.maxPendingReads) rejectLeaderRead(state, read, "overloaded");
  else leaderState.readsWaiting.push(read);
}

function rejectLeaderRead(state: RaftState, read: LeaderRead, reason: RefusalReason): void {
  if (read.kind === "local") rejectRead(state, read.id, reason);
  else respond(state, read.from, read.requestId, -1);
}

function respond(
  state: RaftState,
  to: MemberId,
  requestId: ReadIndexResponse["requestId"],
  readIndex: number,
): void {
  post(state, to, { kind: "readIndexResponse", term: state.currentTerm, requestId, readIndex });
}

/** Starts one round for all waiting reads, unless a round is in flight. */
export function startReadRound(state: RaftState, leaderState: LeaderState): void {
  if (leaderState.readRound !== undefined || leaderState.readsWaiting.length === 0) return;
  if (!mayConfirm(state, leaderState)) return;
  leaderState.token += 1;
  leaderState.readRound = {
    token: leaderState.token,
    index: state.commitIndex,
    reads: leaderState.readsWaiting,
  };
  leaderState.readsWaiting = [];
  leaderState.heartbeatPending = true;
  confirmReads(state, leaderState); // A sole voter is its own quorum.
}

/** Confirms the round's reads once a quorum has echoed its token or a newer one. */
export function confirmReads(state: RaftState, leaderState: LeaderState): void {
  const round = leaderState.readRound;
  if (round === undefined) return;
  const hasEchoed = (id: MemberId): boolean =>
    id === state.options.self || (leaderState.peers.get(id)?.token ?? 0) >= round.token;
  if (!hasQuorum(configurationOf(state.log), hasEchoed)) return;
  leaderState.readRound = undefined;
  const { index } = round;
  const term = state.currentTerm;
  for (const read of round.reads) {
    if (read.kind === "remote") respond(state, read.from, read.requestId, index);
    else state.outbox.reads.push({ kind: "confirmed", id: read.id, index, term, asLeader: true });
  }
}

/**
 * Called after the process was paused. Moves the reads of the current round to a new round, because responses from
 * before the pause may be stale.
 */
export function restartReadRound(leaderState: LeaderState): void {
  if (leaderState.readRound === undefined) return;
  leaderState.readsWaiting = [...leaderState.readRound.reads, ...leaderState.readsWaiting];
  leaderState.readRound = undefined;
}

/** Rejects all pending reads of a leader that stepped down. `state` must already have the new role. */
export function rejectLeaderReads(state: RaftState, leaderState: LeaderState): void {
  for (const read of leaderState.readRound?.reads ?? []) rejectLeaderRead(state, read, "notLeader");
  for (const read of leaderState.readsWaiting) rejectLeaderRead(state, read, "notLeader");
}

// --- Follower

function forwardedReads(state: RaftState): number {
  let count = state.forwarding.waiting.length;
  for (const round of state.forwarding.rounds) count += round.ids.length;
  return count;
}

/** Sends one request to the leader for all reads of this turn. */
export function forwardReads(state: RaftState): void {
  const { forwarding, leader } = state;
  if (forwarding.waiting.length === 0 || leader === undefined) return;
  forwarding.counter += 1;
  const { counter } = forwarding;
  const deadlineMs = state.nowMs + state.options.electionTimeoutMaxMs;
  forwarding.rounds.push({ counter, ids: forwarding.waiting, deadlineMs });
  forwarding.waiting = [];
  const requestId = { bootCount: state.bootCount, counter };
  post(state, leader, { kind: "readIndexRequest", term: state.currentTerm, requestId });
}

export function onReadIndexResponse(state: RaftState, from: MemberId, response: ReadIndexResponse): void {
  const { forwarding } = state;
  if (from !== state.leader || response.requestId.bootCount !== state.bootCount) return;
  const at = forwarding.rounds.findIndex((round) => round.counter === response.requestId.counter);
  if (at < 0) return;
  const [round] = forwarding.rounds.splice(at, 1);
  const index = response.readIndex;
  for (const id of round!.ids) {
    if (index < 0) rejectRead(state, id, "notLeader");
    else confirmForwarded(state, id, index);
  }
}

function confirmForwarded(state: RaftState, id: number, index: number): void {
  state.outbox.reads.push({
    kind: "confirmed",
    id,
    index: asIndex(index),
    term: state.currentTerm,
    asLeader: false,
  });
}

/** Rejects all forwarded reads, because the leader changed or this node is too far behind to serve them. */
export function rejectForwardedReads(state: RaftState, reason: RefusalReason): void {
  const { forwarding } = state;
  for (const round of forwarding.rounds) for (const id of round.ids) rejectRead(state, id, reason);
  for (const id of forwarding.waiting) rejectRead(state, id, reason);
  forwarding.rounds = [];
  forwarding.waiting = [];
}

export function expireForwardedReads(state: RaftState): void {
  const { rounds } = state.forwarding;
  while (rounds.length > 0 && rounds[0]!.deadlineMs <= state.nowMs) {
    for (const id of rounds.shift()!.ids) rejectRead(state, id, "notLeader");
  }
}
