/**
 * The follower's side of log replication (§5.3).
 *
 * A follower acknowledges an entry only if it is durable and was verified in the current epoch. It never
 * truncates a committed entry.
 */
import { commitUpTo } from "./commit.ts";
import { noteTruncation } from "./disk.ts";
import { invariant } from "./invariant.ts";
import { appendEntry, lastIndexOfTermAtMost, termAt, truncateLog } from "./log.ts";
import type { AppendRequest, Heartbeat } from "./messages.ts";
import { post } from "./outbox.ts";
import { becomeFollower } from "./roles.ts";
import { isPending } from "./snapshots.ts";
import { createFollowing, type RaftState } from "./state.ts";
import { armElectionTimer } from "./timers.ts";
import { asIndex, type Entry, type Index, type MemberId, type Term } from "./types.ts";

/** The request must have the current term. */
export function onAppendRequest(state: RaftState, from: MemberId, request: AppendRequest): void {
  hearLeader(state, from);
  if (!enterSession(state, request.session) || !isWellFormed(request)) return;
  if (isPending(state.snapshots.incoming)) return; // The log is frozen until the snapshot is installed.
  const { prevIndex, prevTerm, entries } = request;
  // Committed entries always match the leader's log, even if a stale message disagrees (openraft#511).
  if (prevIndex >= state.commitIndex && termAt(state.log, prevIndex) !== prevTerm) {
    reject(state, prevIndex, prevTerm);
    return;
  }
  state.snapshots.incoming = undefined; // The log matches, so no snapshot is needed.
  storeEntries(state, entries);
  const end = Math.max(prevIndex + entries.length, state.commitIndex);
  const { following } = state;
  if (end > following.verified) following.verified = asIndex(end);
  commitUpTo(state, asIndex(Math.min(request.commitIndex, end)));
  // If entries are being written, acknowledge after the write. The first ack of an epoch is always sent
  // immediately, because it ends the leader's probing.
  if (end <= state.disk.durableIndex || following.acked < 0) following.ackOwed = true;
}

/**
 * Responds without waiting for entries to be written, so that a slow disk cannot depose the leader. Commits
 * only entries that were verified in this epoch.
 */
export function onHeartbeat(state: RaftState, from: MemberId, heartbeat: Heartbeat): void {
  hearLeader(state, from);
  const { session, token, commitIndex } = heartbeat;
  post(state, from, { kind: "heartbeatResponse", term: state.currentTerm, session, token });
  if (!enterSession(state, session)) return;
  const { verified } = state.following;
  commitUpTo(state, asIndex(Math.min(commitIndex, verified)));
  // This node restarted and forgot which entries it had verified. Make the leader probe again, or the commit
  // index would never advance.
  if (commitIndex > Math.max(verified, state.commitIndex)) reject(state, commitIndex, state.currentTerm);
}

export function hearLeader(state: RaftState, from: MemberId): void {
  const isNews = state.role !== "follower" || state.leader === undefined;
  invariant(state.role !== "leader" && (isNews || state.leader === from), "a term has one leader", {
    term: state.currentTerm,
    leader: state.leader,
    from,
  });
  if (isNews) becomeFollower(state, state.currentTerm, from);
  state.election.leaderHeardMs = state.nowMs;
  armElectionTimer(state);
}

/** Adopts a newer replication epoch. Returns false if the given epoch is stale. */
export function enterSession(state: RaftState, session: number): boolean {
  if (session > state.following.session) state.following = { ...createFollowing(), session };
  return session === state.following.session;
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
  while (at < entries.length && isHeld(state, entries[at]!)) at += 1;
  const first = entries[at];
  if (first === undefined) return;
  if (first.index <= log.lastIndex) {
    invariant(first.index > commitIndex, "a leader never contradicts a committed entry", {
      index: first.index,
      term: first.term,
      commitIndex,
    });
    truncateLog(log, first.index);
    noteTruncation(state.disk, first.index);
  }
  for (; at < entries.length; at += 1) appendEntry(log, entries[at]!);
}

/** Compacted entries count as present: they are committed, although their terms are no longer known. */
function isHeld(state: RaftState, entry: Entry): boolean {
  return entry.index < state.log.boundary.index || termAt(state.log, entry.index) === entry.term;
}

/** Rejects an append with a hint that lets the leader skip a whole term at a time. */
function reject(state: RaftState, rejectedIndex: Index, prevTerm: Term): void {
  const { log, currentTerm: term, leader, following } = state;
  if (leader === undefined) return;
  const hintIndex = lastIndexOfTermAtMost(log, rejectedIndex, prevTerm);
  const hintTerm = termAt(log, hintIndex);
  invariant(hintTerm !== undefined, "the rejection hint is within the log", { hintIndex });
  const result = { kind: "rejected", rejectedIndex, hintIndex, hintTerm } as const;
  post(state, leader, { kind: "appendResponse", term, session: following.session, result });
}

/** Sends one ack for all appends of the turn, once the current term is durable. */
export function flushFollower(state: RaftState): void {
  const { following, disk, leader, currentTerm: term } = state;
  if (!following.ackOwed || leader === undefined || disk.durable.term < term) return;
  const matchIndex = asIndex(Math.min(following.verified, disk.durableIndex));
  following.ackOwed = false;
  following.acked = matchIndex;
  const result = { kind: "matched", matchIndex } as const;
  post(state, leader, { kind: "appendResponse", term, session: following.session, result });
}

/** Schedules an ack if more verified entries have become durable. */
export function oweAck(state: RaftState): void {
  const { following, disk } = state;
  if (Math.min(following.verified, disk.durableIndex) > following.acked && following.verified > 0) {
    following.ackOwed = true;
  }
}
