/**
 * The leader's side of log replication (§5.3).
 *
 * `flushLeader` sends messages only at the end of a turn, so all proposals of the turn share one append per peer. The
 * leader checks for lost appends whenever a follower responds to a heartbeat.
 */

import { invariant } from "@quorate/base/pure";
import type { Load, RefusalReason } from "../contract.ts";
import { cachedFrom, firstCachedIndex, lastIndexOfTermAtMost, termAt } from "../log.ts";
import type { AppendResponse, AppendResult, HeartbeatResponse } from "../messages.ts";
import { bufferProposal, electionBuffer } from "../pendingProposals.ts";
import { post, recordReadStart } from "../persistence.ts";
import {
  beginEpoch,
  clearInflight,
  enterProbe,
  hasRoom,
  isOverdue,
  type Progress,
  raiseMatch,
  recordResponse,
  recordSent,
} from "../progress.ts";
import { confirmReads, startReadRound } from "../reads.ts";
import { appendOwn } from "../roles.ts";
import {
  abandonUpload,
  beginUpload,
  continueUpload,
  needsSnapshot,
  onMatchRaised,
  resumeUpload,
} from "../snapshot/sender.ts";
import type { LeaderState, RaftState } from "../state.ts";
import { asIndex, type Entry, type EntryKind, type MemberId } from "../types.ts";
import { advanceCommitIndex } from "./commit.ts";

/** One packet, which costs no more to send again than to ask about. */
const maxResentBytes = 1_024;

export function propose(state: RaftState, id: number, kind: EntryKind, data: Uint8Array): void {
  const { leaderState } = state;
  const buffer = leaderState === undefined ? electionBuffer(state) : leaderState.transfer?.pending;
  if (buffer !== undefined) {
    bufferProposal(state, buffer, { id, kind, data });
    return;
  }
  const reason = leaderState === undefined ? "notLeader" : overloadReason(state, leaderState, data.length);
  if (leaderState === undefined || reason !== undefined) {
    state.outbox.proposals.push({ kind: "refused", id, reason: reason ?? "notLeader" });
    return;
  }
  invariant(kind !== "configuration", "a proposal is not a configuration entry", { id });
  const term = state.currentTerm;
  const index = appendOwn(state.log, term, kind, data);
  leaderState.uncommittedBytes += data.length;
  state.outbox.proposals.push({ kind: "appended", id, index, term });
}

/**
 * Checks the limits on uncommitted entries, not counting the no-op. An entry above the byte limit is accepted if
 * nothing else is uncommitted.
 */
function overloadReason(
  state: RaftState,
  leaderState: LeaderState,
  bytes: number,
): RefusalReason | undefined {
  const { maxUncommittedBytes, maxUncommittedEntries } = state.options;
  const entries = state.log.lastIndex - Math.max(state.commitIndex, leaderState.noopIndex);
  const fits = entries === 0 || leaderState.uncommittedBytes + bytes <= maxUncommittedBytes;
  return entries < maxUncommittedEntries && fits ? undefined : "overloaded";
}

// --- Responses

export function onAppendResponse(
  state: RaftState,
  leaderState: LeaderState,
  from: MemberId,
  response: AppendResponse,
): void {
  const peer = leaderState.peers.get(from);
  if (peer === undefined) return;
  recordResponse(peer, state.nowMs);
  if (response.epoch !== peer.epoch) return;
  const { result } = response;
  if (result.kind === "rejected") onRejected(state, leaderState, peer, result);
  else if (result.matchIndex <= state.log.lastIndex && raiseMatch(peer, result.matchIndex)) {
    onMatchRaised(state, peer);
    advanceCommitIndex(state, leaderState);
  }
}

function onRejected(
  state: RaftState,
  leaderState: LeaderState,
  peer: Progress,
  result: Extract<AppendResult, { kind: "rejected" }>,
): void {
  const { rejectedIndex, hintIndex, hintTerm } = result;
  if (rejectedIndex === 0) return; // Index 0 matches in every log.
  if (rejectedIndex <= peer.match) {
    // The follower rejected an index that it had acknowledged. Either the rejection is stale or the follower lost
    // entries. To find out which, reset the follower's progress and probe again. The reset starts a new epoch, so older
    // responses are ignored.
    leaderState.epoch += 1;
    abandonUpload(state, peer);
    beginEpoch(peer, leaderState.epoch);
    return;
  }
  if (peer.mode === "snapshot") return; // The append was sent before the snapshot.
  if (peer.mode === "probe" && rejectedIndex !== peer.next - 1) return; // A response to an earlier probe.
  // If the hinted entry was compacted, its term cannot be compared, and the follower will need a snapshot.
  const isCompacted = hintIndex < state.log.lastIncluded.index;
  const agreed = isCompacted ? hintIndex : lastIndexOfTermAtMost(state.log, hintIndex, hintTerm);
  const next = Math.max(peer.match, Math.min(rejectedIndex - 1, agreed)) + 1;
  enterProbe(peer, asIndex(next));
}

/** If a follower responds to heartbeats but not to appends, the appends are presumed lost. */
export function onHeartbeatResponse(
  state: RaftState,
  leaderState: LeaderState,
  from: MemberId,
  response: HeartbeatResponse,
): void {
  const peer = leaderState.peers.get(from);
  if (peer === undefined) return;
  resumeUpload(state, peer);
  recordResponse(peer, state.nowMs);
  if (response.token > peer.token && response.token <= leaderState.token) {
    peer.token = response.token;
    confirmReads(state, leaderState);
  }
  if (response.epoch !== peer.epoch) return;
  if (!isOverdue(peer, state.nowMs, state.options.heartbeatMs)) return;
  // A large probe may still be in transit, so ask with an empty append instead of sending it again.
  if (peer.mode === "probe" && peer.inflightBytes <= maxResentBytes) clearInflight(peer);
  else peer.emptyAppendDue = true;
}

export function onLoaded(
  state: RaftState,
  leaderState: LeaderState,
  load: Load,
  entries: readonly Entry[],
): void {
  const peer = leaderState.peers.get(load.peer);
  if (peer?.load === undefined || load.term !== state.currentTerm) return;
  if (load.epoch !== peer.epoch || load.from !== peer.load.from) return;
  if (!matchesLog(state, load, entries)) return; // The load is retried after a timeout.
  peer.load = undefined;
  if (needsSnapshot(state, peer)) return; // The entries were compacted during the read.
  if (peer.mode === "replicate" && peer.next === load.from) sendAppend(state, peer, entries);
}

/** Returns true if the loaded entries still match the log, which may have changed during the read. */
function matchesLog(state: RaftState, load: Load, entries: readonly Entry[]): boolean {
  let index = load.from as number;
  for (const entry of entries) {
    if (entry.index !== index || termAt(state.log, entry.index) !== entry.term) return false;
    index += 1;
  }
  return entries.length > 0;
}

// --- Sending

/** Sends the heartbeats and appends that are due at the end of a turn. */
export function flushLeader(state: RaftState, leaderState: LeaderState): void {
  appendAfterUnusableSnapshot(state, leaderState);
  startReadRound(state, leaderState);
  if (leaderState.heartbeatPending) sendHeartbeats(state, leaderState);
  for (const peer of leaderState.peers.values()) sendAppends(state, peer);
}

/**
 * Appends a no-op if the newest snapshot is unusable and covers the whole log, because a replacement snapshot needs a
 * higher index. Does nothing during a leadership transfer, because a new entry could make the target lose its election.
 */
function appendAfterUnusableSnapshot(state: RaftState, leaderState: LeaderState): void {
  const { snapshots, log } = state;
  if (!snapshots.isUnusable || leaderState.transfer !== undefined) return;
  if (log.lastIndex === snapshots.newest?.lastIncluded.index) {
    appendOwn(log, state.currentTerm, "noop", new Uint8Array(0));
  }
}

/**
 * Sends a heartbeat to every peer and restarts the heartbeat interval. Sending an append does not restart the interval.
 */
function sendHeartbeats(state: RaftState, leaderState: LeaderState): void {
  leaderState.heartbeatPending = false;
  leaderState.heartbeatDueMs = state.nowMs + state.options.heartbeatMs;
  const { currentTerm: term } = state;
  for (const peer of leaderState.peers.values()) {
    const commitIndex = asIndex(Math.min(peer.match, state.commitIndex));
    const { epoch } = peer;
    post(state, peer.id, { kind: "heartbeat", term, epoch, commitIndex, token: leaderState.token });
    if (commitIndex > peer.sentCommit) peer.sentCommit = commitIndex;
  }
}

function sendAppends(state: RaftState, peer: Progress): void {
  if (needsSnapshot(state, peer)) beginUpload(state, peer);
  if (peer.mode === "snapshot") {
    continueUpload(state, peer);
    return;
  }
  if (needsSnapshot(state, peer)) return; // The peer is unreachable, or there is no usable snapshot yet.
  if (peer.mode === "probe") {
    if (peer.inflight.length === 0) sendAppend(state, peer, nextEntries(state, peer) ?? []);
    else if (peer.emptyAppendDue) sendAppend(state, peer, []);
    peer.emptyAppendDue = false;
    return;
  }
  let sent = false;
  while (peer.next <= state.log.lastIndex && hasRoom(peer, state.options)) {
    const entries = nextEntries(state, peer);
    if (entries === undefined) {
      requestEntries(state, peer);
      break;
    }
    sendAppend(state, peer, entries);
    sent = true;
  }
  const hasNewCommit = peer.sentCommit < Math.min(state.commitIndex, peer.next - 1);
  if (!sent && (peer.emptyAppendDue || hasNewCommit)) sendAppend(state, peer, []);
  peer.emptyAppendDue = false;
}

function nextEntries(state: RaftState, peer: Progress): readonly Entry[] | undefined {
  return cachedFrom(state.log, peer.next, state.log.lastIndex, state.options.maxAppendBytes);
}

function sendAppend(state: RaftState, peer: Progress, entries: readonly Entry[]): void {
  const prevIndex = asIndex(peer.next - 1);
  const prevTerm = termAt(state.log, prevIndex);
  invariant(prevTerm !== undefined, "the previous entry of an append is within the log", {
    prevIndex,
    lastIncluded: state.log.lastIncluded,
  });
  const lastIndex = asIndex(prevIndex + entries.length);
  const { currentTerm: term, commitIndex } = state;
  const { epoch } = peer;
  post(state, peer.id, { kind: "appendRequest", term, epoch, prevIndex, prevTerm, commitIndex, entries });
  peer.sentCommit = asIndex(Math.max(peer.sentCommit, Math.min(commitIndex, lastIndex)));
  if (entries.length === 0 && (peer.mode === "replicate" || peer.inflight.length > 0)) return;
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  recordSent(peer, lastIndex, bytes, state.nowMs);
}

/** Requests entries for the peer from the log store. A pending request is repeated only after a timeout. */
function requestEntries(state: RaftState, peer: Progress): void {
  const timeoutMs = state.options.electionTimeoutMaxMs;
  if (peer.load !== undefined && state.nowMs - peer.loadSentMs < timeoutMs) return;
  peer.load = {
    peer: peer.id,
    term: state.currentTerm,
    epoch: peer.epoch,
    from: peer.next,
    to: asIndex(firstCachedIndex(state.log) - 1),
    maxBytes: state.options.maxAppendBytes,
  };
  peer.loadSentMs = state.nowMs;
  state.outbox.loads.push(peer.load);
  recordReadStart(state.disk, state.nowMs);
}
