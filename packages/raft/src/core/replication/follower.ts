/**
 * The follower's side of log replication (§5.3).
 *
 * A follower acknowledges an entry only if the entry is durable and was found to match the leader's log in the current
 * epoch. A new epoch starts whenever the leader resets its progress for this follower. A follower never truncates a
 * committed entry.
 */
import { invariant } from "@quorate/base/pure";
import { appendEntry, lastIndexOfTermAtMost, termAt, truncateLog } from "../log.ts";
import type { AppendRequest, Heartbeat } from "../messages.ts";
import { post, recordTruncation } from "../persistence.ts";
import { becomeFollower } from "../roles.ts";
import { isPending } from "../snapshot/compaction.ts";
import { createFollowerState, type RaftState } from "../state.ts";
import { armElectionTimer } from "../timers.ts";
import { asIndex, type Entry, type Index, type MemberId, type Term } from "../types.ts";
import { commitUpTo } from "./commit.ts";

/** The request must have the current term. */
export function onAppendRequest(state: RaftState, from: MemberId, request: AppendRequest): void {
  recordLeaderContact(state, from);
  if (!enterEpoch(state, request.epoch) || !isWellFormed(request)) return;
  if (isPending(state.snapshots.incoming)) return; // Ignore appends until the snapshot is installed.
  const { prevIndex, prevTerm, entries } = request;
  // Committed entries always match the leader's log, even if a stale message disagrees (openraft#511).
  if (prevIndex >= state.commitIndex && termAt(state.log, prevIndex) !== prevTerm) {
    reject(state, prevIndex, prevTerm);
    return;
  }
  state.snapshots.incoming = undefined; // The log matches, so no snapshot is needed.
  storeEntries(state, entries);
  const end = Math.max(prevIndex + entries.length, state.commitIndex);
  const { followerState } = state;
  if (end > followerState.verified) followerState.verified = asIndex(end);
  const { commitIndex: before } = state;
  commitUpTo(state, asIndex(Math.min(request.commitIndex, end)));
  // A commit update needs no second ack. If the first was lost, the leader sends empty appends until it gets one.
  if (entries.length === 0 && state.commitIndex > before && end <= followerState.acked) return;
  // If entries are being written, acknowledge after the write. The first ack of an epoch is always sent immediately,
  // because the leader waits for that ack before it pipelines appends.
  if (end <= state.disk.durableIndex || followerState.acked < 0) followerState.ackDue = true;
}

/**
 * Responds without waiting for entries to be written, so that a slow disk cannot depose the leader. Commits
 * only entries that were verified in this epoch.
 */
export function onHeartbeat(state: RaftState, from: MemberId, heartbeat: Heartbeat): void {
  recordLeaderContact(state, from);
  const { epoch, token, commitIndex } = heartbeat;
  post(state, from, { kind: "heartbeatResponse", term: state.currentTerm, epoch, token });
  if (!enterEpoch(state, epoch)) return;
  const { verified } = state.followerState;
  commitUpTo(state, asIndex(Math.min(commitIndex, verified)));
  // This node restarted and forgot which entries it had verified. Send a rejection, so that the leader checks again
  // where the logs match. Otherwise this node's commit index would never advance.
  if (commitIndex > Math.max(verified, state.commitIndex)) reject(state, commitIndex, state.currentTerm);
}

/**
 * Bytes from the leader count as contact in both directions, because its heartbeats wait behind them. The response has
 * no token and no epoch, so it neither confirms a read nor causes a retransmission.
 */
export function onReceiving(state: RaftState, from: MemberId): void {
  const { nowMs, options } = state;
  if (state.role !== "follower" || state.leader !== from) return;
  if (nowMs - state.election.leaderContactMs < options.heartbeatMs / 2) return;
  recordLeaderContact(state, from);
  post(state, from, { kind: "heartbeatResponse", term: state.currentTerm, epoch: 0, token: 0 });
  const deadlineMs = nowMs + options.electionTimeoutMaxMs;
  state.forwarding.rounds = state.forwarding.rounds.map((round) => ({ ...round, deadlineMs }));
}

export function recordLeaderContact(state: RaftState, from: MemberId): void {
  const isNew = state.role !== "follower" || state.leader === undefined;
  invariant(state.role !== "leader" && (isNew || state.leader === from), "a term has one leader", {
    term: state.currentTerm,
    leader: state.leader,
    from,
  });
  if (isNew) becomeFollower(state, state.currentTerm, from);
  state.election.leaderContactMs = state.nowMs;
  armElectionTimer(state);
}

/** Adopts a newer replication epoch. Returns false if the given epoch is stale. */
export function enterEpoch(state: RaftState, epoch: number): boolean {
  if (epoch > state.followerState.epoch) state.followerState = { ...createFollowerState(), epoch };
  return epoch === state.followerState.epoch;
}

/** Returns true if the indexes are consecutive and the terms are valid. A malformed append gets no response. */
function isWellFormed(request: AppendRequest): boolean {
  let index: number = request.prevIndex;
  let term: Term = request.prevTerm;
  for (const entry of request.entries) {
    index += 1;
    if (entry.index !== index || entry.term < term) return false;
    term = entry.term;
  }
  return term <= request.term;
}

function storeEntries(state: RaftState, entries: readonly Entry[]): void {
  const { log, commitIndex } = state;
  let at = 0;
  while (at < entries.length && hasEntry(state, entries[at]!)) at += 1;
  const first = entries[at];
  if (first === undefined) return;
  if (first.index <= log.lastIndex) {
    invariant(first.index > commitIndex, "a leader never contradicts a committed entry", {
      index: first.index,
      term: first.term,
      commitIndex,
    });
    truncateLog(log, first.index);
    recordTruncation(state.disk, first.index);
  }
  for (; at < entries.length; at += 1) appendEntry(log, entries[at]!);
}

/**
 * The terms of compacted entries are no longer known. These entries count as present, because they are committed and
 * therefore match the leader's log.
 */
function hasEntry(state: RaftState, entry: Entry): boolean {
  return entry.index < state.log.lastIncluded.index || termAt(state.log, entry.index) === entry.term;
}

/** Rejects an append with a hint that lets the leader skip a whole term at a time. */
function reject(state: RaftState, rejectedIndex: Index, prevTerm: Term): void {
  const { log, currentTerm: term, leader, followerState } = state;
  if (leader === undefined) return;
  const hintIndex = lastIndexOfTermAtMost(log, rejectedIndex, prevTerm);
  const hintTerm = termAt(log, hintIndex);
  invariant(hintTerm !== undefined, "the rejection hint is within the log", { hintIndex });
  const result = { kind: "rejected", rejectedIndex, hintIndex, hintTerm } as const;
  post(state, leader, { kind: "appendResponse", term, epoch: followerState.epoch, result });
}

/** Sends one ack for all appends of the turn, once the current term is durable. */
export function flushFollower(state: RaftState): void {
  const { followerState, disk, leader, currentTerm: term } = state;
  if (!followerState.ackDue || leader === undefined || disk.durable.term < term) return;
  const matchIndex = asIndex(Math.min(followerState.verified, disk.durableIndex));
  followerState.ackDue = false;
  followerState.acked = matchIndex;
  const result = { kind: "matched", matchIndex } as const;
  post(state, leader, { kind: "appendResponse", term, epoch: followerState.epoch, result });
}

/** Schedules an ack if more verified entries have become durable. */
export function scheduleAck(state: RaftState): void {
  const { followerState, disk } = state;
  if (
    Math.min(followerState.verified, disk.durableIndex) > followerState.acked &&
    followerState.verified > 0
  ) {
    followerState.ackDue = true;
  }
}
