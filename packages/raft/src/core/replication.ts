/**
 * The leader's side of log replication (§5.3).
 *
 * `flushLeader` sends once at the end of a turn, so all proposals of the turn share one append per peer.
 * Heartbeats detect lost messages.
 */
import { heldForLeader } from "./awaitedLeader.ts";
import { commitByCount } from "./commit.ts";
import type { Load, RefusalReason } from "./contract.ts";
import { noteRead } from "./disk.ts";
import { hold } from "./heldProposals.ts";
import { invariant } from "./invariant.ts";
import { cachedFrom, firstCachedIndex, lastIndexOfTermAtMost, termAt } from "./log.ts";
import type { AppendResponse, AppendResult, HeartbeatResponse } from "./messages.ts";
import { post } from "./outbox.ts";
import {
  beginSession,
  clearInflight,
  enterProbe,
  hasRoom,
  isOverdue,
  noteAnswer,
  type Progress,
  raiseMatch,
  recordSent,
} from "./progress.ts";
import { confirmReads, startReadRound } from "./reads.ts";
import { appendOwn } from "./roles.ts";
import {
  abandonTransfer,
  beginTransfer,
  continueTransfer,
  needsSnapshot,
  onMatchRaised,
  resumeTransfer,
} from "./snapshotSending.ts";
import type { LeadingState, RaftState } from "./state.ts";
import { asIndex, type Entry, type EntryKind, type MemberId } from "./types.ts";

export function propose(state: RaftState, id: number, kind: EntryKind, data: Uint8Array): void {
  const { leading } = state;
  const holder = leading === undefined ? heldForLeader(state) : leading.transfer?.held;
  if (holder !== undefined) {
    hold(state, holder, { id, kind, data });
    return;
  }
  const reason = leading === undefined ? "notLeader" : overload(state, leading, data.length);
  if (leading === undefined || reason !== undefined) {
    state.outbox.proposals.push({ kind: "refused", id, reason: reason ?? "notLeader" });
    return;
  }
  invariant(kind !== "configuration", "a proposal is not a configuration entry", { id });
  const term = state.currentTerm;
  const index = appendOwn(state.log, term, kind, data);
  leading.uncommittedBytes += data.length;
  state.outbox.proposals.push({ kind: "appended", id, index, term });
}

/** The no-op does not count. An entry larger than the limit is accepted if nothing else is uncommitted. */
function overload(state: RaftState, leading: LeadingState, bytes: number): RefusalReason | undefined {
  const { maxUncommittedBytes, maxUncommittedEntries } = state.options;
  const entries = state.log.lastIndex - Math.max(state.commitIndex, leading.noopIndex);
  const fits = entries === 0 || leading.uncommittedBytes + bytes <= maxUncommittedBytes;
  return entries < maxUncommittedEntries && fits ? undefined : "overloaded";
}

// --- Responses

export function onAppendResponse(
  state: RaftState,
  leading: LeadingState,
  from: MemberId,
  response: AppendResponse,
): void {
  const peer = leading.peers.get(from);
  if (peer === undefined) return;
  noteAnswer(peer, state.nowMs);
  if (response.session !== peer.session) return;
  const { result } = response;
  if (result.kind === "rejected") onRejected(state, leading, peer, result);
  else if (result.matchIndex <= state.log.lastIndex && raiseMatch(peer, result.matchIndex)) {
    onMatchRaised(state, peer);
    commitByCount(state, leading);
  }
}

function onRejected(
  state: RaftState,
  leading: LeadingState,
  peer: Progress,
  result: Extract<AppendResult, { kind: "rejected" }>,
): void {
  const { rejectedIndex, hintIndex, hintTerm } = result;
  if (rejectedIndex === 0) return; // Index 0 matches in every log.
  if (rejectedIndex <= peer.match) {
    // Either the rejection is stale or the follower lost acknowledged entries. Start a new epoch to find out.
    leading.session += 1;
    abandonTransfer(state, peer);
    beginSession(peer, leading.session);
    return;
  }
  if (peer.mode === "snapshot") return; // The append was sent before the snapshot.
  if (peer.mode === "probe" && rejectedIndex !== peer.next - 1) return; // A response to an earlier probe.
  // The terms of compacted entries are unknown, so the follower will need a snapshot.
  const isCompacted = hintIndex < state.log.boundary.index;
  const agreed = isCompacted ? hintIndex : lastIndexOfTermAtMost(state.log, hintIndex, hintTerm);
  const next = Math.max(peer.match, Math.min(rejectedIndex - 1, agreed)) + 1;
  enterProbe(peer, asIndex(next));
}

/** If a follower responds to heartbeats but not to appends, the appends are presumed lost. */
export function onHeartbeatResponse(
  state: RaftState,
  leading: LeadingState,
  from: MemberId,
  response: HeartbeatResponse,
): void {
  const peer = leading.peers.get(from);
  if (peer === undefined) return;
  resumeTransfer(state, peer);
  noteAnswer(peer, state.nowMs);
  if (response.token > peer.token && response.token <= leading.token) {
    peer.token = response.token;
    confirmReads(state, leading);
  }
  if (response.session !== peer.session) return;
  if (!isOverdue(peer, state.nowMs, state.options.heartbeatMs)) return;
  if (peer.mode === "probe") clearInflight(peer);
  else peer.emptyOwed = true;
}

export function onLoaded(
  state: RaftState,
  leading: LeadingState,
  load: Load,
  entries: readonly Entry[],
): void {
  const peer = leading.peers.get(load.peer);
  if (peer?.load === undefined || load.term !== state.currentTerm) return;
  if (load.session !== peer.session || load.from !== peer.load.from) return;
  if (!areOurs(state, load, entries)) return; // The load is retried after a timeout.
  peer.load = undefined;
  if (needsSnapshot(state, peer)) return; // The entries were compacted during the read.
  if (peer.mode === "replicate" && peer.next === load.from) sendAppend(state, peer, entries);
}

/** The log may have changed during the asynchronous read. */
function areOurs(state: RaftState, load: Load, entries: readonly Entry[]): boolean {
  let index = load.from as number;
  for (const entry of entries) {
    if (entry.index !== index || termAt(state.log, entry.index) !== entry.term) return false;
    index += 1;
  }
  return entries.length > 0;
}

// --- Sending

/** Sends the heartbeats and appends that are due at the end of a turn. */
export function flushLeader(state: RaftState, leading: LeadingState): void {
  startReadRound(state, leading);
  if (leading.heartbeatOwed) sendHeartbeats(state, leading);
  for (const peer of leading.peers.values()) sendAppends(state, peer);
}

/** Sends a heartbeat to every peer and restarts the heartbeat interval. Appends do not restart it. */
function sendHeartbeats(state: RaftState, leading: LeadingState): void {
  leading.heartbeatOwed = false;
  leading.heartbeatDueMs = state.nowMs + state.options.heartbeatMs;
  const { currentTerm: term } = state;
  for (const peer of leading.peers.values()) {
    const commitIndex = asIndex(Math.min(peer.match, state.commitIndex));
    const { session } = peer;
    post(state, peer.id, { kind: "heartbeat", term, session, commitIndex, token: leading.token });
    if (commitIndex > peer.sentCommit) peer.sentCommit = commitIndex;
  }
}

function sendAppends(state: RaftState, peer: Progress): void {
  if (needsSnapshot(state, peer)) beginTransfer(state, peer);
  if (peer.mode === "snapshot") {
    continueTransfer(state, peer);
    return;
  }
  if (needsSnapshot(state, peer)) return; // The peer is unreachable, or there is no usable snapshot yet.
  if (peer.mode === "probe") {
    if (peer.inflight.length === 0) sendAppend(state, peer, nextEntries(state, peer) ?? []);
    return;
  }
  let sent = false;
  while (peer.next <= state.log.lastIndex && hasRoom(peer, state.options)) {
    const entries = nextEntries(state, peer);
    if (entries === undefined) {
      askForEntries(state, peer);
      break;
    }
    sendAppend(state, peer, entries);
    sent = true;
  }
  const tellsCommit = peer.sentCommit < Math.min(state.commitIndex, peer.next - 1);
  if (!sent && (peer.emptyOwed || tellsCommit)) sendAppend(state, peer, []);
  peer.emptyOwed = false;
}

function nextEntries(state: RaftState, peer: Progress): readonly Entry[] | undefined {
  return cachedFrom(state.log, peer.next, state.log.lastIndex, state.options.maxAppendBytes);
}

function sendAppend(state: RaftState, peer: Progress, entries: readonly Entry[]): void {
  const prevIndex = asIndex(peer.next - 1);
  const prevTerm = termAt(state.log, prevIndex);
  invariant(prevTerm !== undefined, "the previous entry of an append is within the log", {
    prevIndex,
    boundary: state.log.boundary,
  });
  const lastIndex = asIndex(prevIndex + entries.length);
  const { currentTerm: term, commitIndex } = state;
  const { session } = peer;
  post(state, peer.id, { kind: "appendRequest", term, session, prevIndex, prevTerm, commitIndex, entries });
  peer.sentCommit = asIndex(Math.max(peer.sentCommit, Math.min(commitIndex, lastIndex)));
  if (entries.length === 0 && peer.mode === "replicate") return;
  let bytes = 0;
  for (const entry of entries) bytes += entry.data.length;
  recordSent(peer, lastIndex, bytes, state.nowMs);
}

/** Requests one load at a time, and retries it after a timeout. */
function askForEntries(state: RaftState, peer: Progress): void {
  const patienceMs = state.options.electionTimeoutMaxMs;
  if (peer.load !== undefined && state.nowMs - peer.loadSentMs < patienceMs) return;
  peer.load = {
    peer: peer.id,
    term: state.currentTerm,
    session: peer.session,
    from: peer.next,
    to: asIndex(firstCachedIndex(state.log) - 1),
    maxBytes: state.options.maxAppendBytes,
  };
  peer.loadSentMs = state.nowMs;
  state.outbox.loads.push(peer.load);
  noteRead(state.disk, state.nowMs);
}
