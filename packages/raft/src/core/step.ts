/**
 * The entry points of the core. `step` dispatches one event and only updates the state. `takeEffects` returns
 * the accumulated output once per turn.
 */

import { invariant, unreachable } from "@quorate/base/pure";
import type { Effects, Event, MembershipView, RoleChange } from "./contract.ts";
import {
  countOwnVote,
  onElectionTimeout,
  onPeerLost,
  onPreVoteRequest,
  onPreVoteResponse,
  onVoteRequest,
  onVoteResponse,
} from "./election.ts";
import { newestConfiguration, trimCache } from "./log.ts";
import { continueMembership, isSameView, membershipView, requestMembership } from "./membership.ts";
import type { AppendRequest, Heartbeat, Message, SnapshotChunk } from "./messages.ts";
import { expirePendingProposals } from "./pendingProposals.ts";
import { completeWrite, nextWrite, post, recordReadDone, releaseAfter } from "./persistence.ts";
import { membersOf } from "./quorum.ts";
import {
  expireForwardedReads,
  forwardReads,
  holdReads,
  onReadIndexRequest,
  onReadIndexResponse,
  requestRead,
  restartReadRound,
} from "./reads.ts";
import { advanceCommitIndex } from "./replication/commit.ts";
import {
  flushFollower,
  onAppendRequest,
  onHeartbeat,
  onReceiving,
  scheduleAck,
} from "./replication/follower.ts";
import {
  flushLeader,
  onAppendResponse,
  onHeartbeatResponse,
  onLoaded,
  propose,
} from "./replication/leader.ts";
import {
  nextInstall,
  onChunkStored,
  onSnapshotChunk,
  onSnapshotInstalled,
  onSnapshotReceived,
} from "./replication/snapshotReceiver.ts";
import { becomeFollower } from "./roles.ts";
import { nextCompaction, onSnapshotTaken } from "./snapshot/compaction.ts";
import { onChunkLoaded, onSnapshotResponse } from "./snapshot/sender.ts";
import { finishRecoveryIfCaughtUp, type LeaderState, type Outbox, type RaftState } from "./state.ts";
import {
  advanceClock,
  armElectionTimer,
  isElectionTimerLate,
  nextDeadlineMs,
  quorumLostMs,
  restartTimers,
} from "./timers.ts";
import {
  checkDiskStall,
  expireTransfer,
  flushTransfer,
  onTargetLost,
  onTimeoutNow,
  requestTransfer,
} from "./transfer.ts";
import { asIndex, asTerm, type Index, type MemberId } from "./types.ts";

export function step(state: RaftState, event: Event, nowMs: number): void {
  if (advanceClock(state, nowMs)) {
    restartTimers(state);
    if (state.leaderState !== undefined) restartReadRound(state.leaderState);
  }
  switch (event.kind) {
    case "tick":
      onTick(state);
      break;
    case "received":
      receive(state, event.from, event.message);
      break;
    case "receiving":
      onReceiving(state, event.from);
      break;
    case "proposed":
      propose(state, event.id, event.entry, event.data);
      break;
    case "membershipRequested":
      requestMembership(state, event.id, event.changes, event.ifIndex);
      break;
    case "readRequested":
      requestRead(state, event.id);
      break;
    case "readsHeld":
      holdReads(state, event.term, event.isHeld);
      break;
    case "persisted":
      onPersisted(state, event.sequence);
      break;
    case "loaded":
      recordReadDone(state.disk);
      if (state.leaderState !== undefined) onLoaded(state, state.leaderState, event.load, event.entries);
      break;
    case "applied":
      onApplied(state, event.upTo);
      break;
    case "peerLost":
      if (state.leaderState !== undefined) onTargetLost(state, state.leaderState, event.peer);
      else onPeerLost(state, event.peer);
      break;
    case "transferRequested":
      requestTransfer(state, event.id, event.target);
      break;
    case "snapshotTaken":
      onSnapshotTaken(state, event.header, event.compactableTo, event.maxTailBytes);
      break;
    case "chunkLoaded":
      recordReadDone(state.disk);
      if (state.leaderState !== undefined) onChunkLoaded(state, state.leaderState, event.load, event.data);
      break;
    case "chunkStored":
      onChunkStored(state, event.chunk, event.offset);
      break;
    case "snapshotReceived":
      onSnapshotReceived(state, event.header);
      break;
    case "snapshotInstalled":
      onSnapshotInstalled(state, event.header);
      break;
    default:
      unreachable(event);
  }
}

function onTick(state: RaftState): void {
  expireForwardedReads(state);
  expirePendingProposals(state);
  if (state.leaderState !== undefined) onLeaderTick(state, state.leaderState);
  else if (isElectionTimerLate(state)) armElectionTimer(state);
  else if (state.nowMs >= state.election.deadlineMs) onElectionTimeout(state);
}

/** A leader steps down if it has not heard from a quorum within an election timeout (check-quorum, openraft#2080). */
function onLeaderTick(state: RaftState, leaderState: LeaderState): void {
  const { nowMs } = state;
  if (nowMs >= leaderState.quorumCheckMs) {
    leaderState.quorumCheckMs = quorumLostMs(state, leaderState, nowMs);
    if (nowMs >= leaderState.quorumCheckMs) {
      becomeFollower(state, state.currentTerm, undefined);
      return;
    }
  }
  expireTransfer(state, leaderState);
  checkDiskStall(state, leaderState);
  if (nowMs >= leaderState.heartbeatDueMs) leaderState.heartbeatPending = true;
}

function onApplied(state: RaftState, upTo: Index): void {
  invariant(upTo <= state.commitIndex, "only committed entries are applied", {
    upTo,
    commitIndex: state.commitIndex,
  });
  if (upTo > state.appliedIndex) state.appliedIndex = upTo;
}

function receive(state: RaftState, from: MemberId, message: Message): void {
  if (from === state.options.self) return;
  if (message.term > state.currentTerm && updatesTerm(message)) {
    becomeFollower(state, message.term, undefined);
  }
  const isStale = message.term < state.currentTerm;
  const { leaderState } = state;
  switch (message.kind) {
    case "preVoteRequest":
      onPreVoteRequest(state, from, message);
      break;
    case "preVoteResponse":
      onPreVoteResponse(state, from, message);
      break;
    case "voteRequest":
      onVoteRequest(state, from, message);
      break;
    case "voteResponse":
      if (!isStale) onVoteResponse(state, from, message);
      break;
    case "appendRequest":
      if (isStale) rejectStaleAppend(state, from, message);
      else onAppendRequest(state, from, message);
      break;
    case "appendResponse":
      if (!isStale && leaderState !== undefined) onAppendResponse(state, leaderState, from, message);
      break;
    case "heartbeat":
      if (isStale) rejectStaleHeartbeat(state, from, message);
      else onHeartbeat(state, from, message);
      break;
    case "heartbeatResponse":
      if (!isStale && leaderState !== undefined) onHeartbeatResponse(state, leaderState, from, message);
      break;
    case "timeoutNow":
      if (!isStale) onTimeoutNow(state, from, message);
      break;
    case "snapshotChunk":
      if (isStale) rejectStaleHeartbeat(state, from, message);
      else onSnapshotChunk(state, from, message);
      break;
    case "snapshotResponse":
      if (!isStale && leaderState !== undefined) onSnapshotResponse(state, leaderState, from, message);
      break;
    case "readIndexRequest":
      onReadIndexRequest(state, from, message);
      break;
    case "readIndexResponse":
      if (!isStale) onReadIndexResponse(state, from, message);
      break;
    default:
      unreachable(message);
  }
}

/**
 * A node adopts any higher term that it sees (§5.1), with two exceptions. First, the term of a pre-vote is only a
 * proposal. Second, a node that has a live leader rejects a vote request without changing its own term.
 */
function updatesTerm(message: Message): boolean {
  if (message.kind === "preVoteResponse") return !message.granted;
  return message.kind !== "preVoteRequest" && message.kind !== "voteRequest";
}

/** Responds with the current term, so that the stale leader steps down. */
function rejectStaleAppend(state: RaftState, to: MemberId, request: AppendRequest): void {
  const { epoch, prevIndex: rejectedIndex } = request;
  const result = { kind: "rejected", rejectedIndex, hintIndex: asIndex(0), hintTerm: asTerm(0) } as const;
  post(state, to, { kind: "appendResponse", term: state.currentTerm, epoch, result });
}

function rejectStaleHeartbeat(state: RaftState, to: MemberId, heartbeat: Heartbeat | SnapshotChunk): void {
  const { epoch } = heartbeat;
  post(state, to, { kind: "heartbeatResponse", term: state.currentTerm, epoch, token: 0 });
}

/** Ends the turn and returns its effects, including the messages that are due and the next write. */
export function takeEffects(state: RaftState): Effects {
  if (state.leaderState !== undefined) continueMembership(state, state.leaderState);
  const { leaderState } = state;
  if (leaderState !== undefined) {
    flushTransfer(state, leaderState);
    flushLeader(state, leaderState);
  } else {
    flushFollower(state);
    forwardReads(state);
  }
  const { outbox } = state;
  state.reportedDeadlineMs = nextDeadlineMs(state);
  const persist = nextWrite(state);
  const effects: Effects = {
    persist,
    send: takeList(outbox.sendNow),
    loads: takeList(outbox.loads),
    chunkLoads: takeList(outbox.chunkLoads),
    chunks: takeList(outbox.chunks),
    install: nextInstall(state),
    compactTo: nextCompaction(state),
    snapshots: takeList(outbox.snapshots),
    snapshotWanted: outbox.snapshotWanted,
    commitIndex: state.commitIndex,
    proposals: takeList(outbox.proposals),
    reads: takeList(outbox.reads),
    memberships: takeList(outbox.memberships),
    membership: membershipChange(state),
    transfers: takeList(outbox.transfers),
    roleChange: roleChange(state),
    nextDeadlineMs: state.reportedDeadlineMs,
  };
  emptyOutbox(outbox, effects);
  trimMemory(state);
  return effects;
}

function emptyOutbox(outbox: Outbox, effects: Effects): void {
  if (effects.send.length > 0) outbox.sendNow = [];
  if (effects.loads.length > 0) outbox.loads = [];
  if (effects.chunkLoads.length > 0) outbox.chunkLoads = [];
  if (effects.chunks.length > 0) outbox.chunks = [];
  if (effects.snapshots.length > 0) outbox.snapshots = [];
  if (effects.proposals.length > 0) outbox.proposals = [];
  if (effects.reads.length > 0) outbox.reads = [];
  if (effects.memberships.length > 0) outbox.memberships = [];
  if (effects.transfers.length > 0) outbox.transfers = [];
  outbox.snapshotWanted = false;
}

/** Most lists are empty in most turns. Returning a shared empty array avoids allocating new ones. */
function takeList<T>(gathered: readonly T[]): readonly T[] {
  return gathered.length > 0 ? gathered : emptyList;
}

/** Not frozen, because V8 represents frozen arrays differently, which slows down the loops that read these lists. */
const emptyList: readonly never[] = [];

function roleChange(state: RaftState): RoleChange | undefined {
  const { role, currentTerm: term, leader, outbox } = state;
  const { reportedRole: reported } = outbox;
  if (reported.role === role && reported.term === term && reported.leader === leader) return undefined;
  outbox.reportedRole = { role, term, leader };
  return outbox.reportedRole;
}

/**
 * Returns the membership view if it changed. This function runs in every turn, so it builds a new view only while a
 * membership change is in progress.
 */
function membershipChange({ log, commitIndex, leaderState, outbox }: RaftState): MembershipView | undefined {
  const { reportedMembership: reported } = outbox;
  const isSettled = membersOf(reported.effective.configuration).length === reported.peers.length;
  if (isSettled && newestConfiguration(log) === reported.effective) return undefined;
  const view = membershipView(log, commitIndex, leaderState?.leaving);
  if (isSameView(reported, view)) return undefined;
  outbox.reportedMembership = view;
  return view;
}

/** Every node caches this many applied entries, because it may become the leader of a follower that lacks them. */
const spareEntries = 16;

/**
 * Trims the entry cache, starting with applied entries. Those that no follower needs are evicted at once, because a
 * cached entry outlives the young generation, and then holds its network buffer until a full collection. If the state
 * machine lags far behind, unapplied entries are evicted too, and are later read from the log store.
 */
function trimMemory(state: RaftState): void {
  const { maxCachedBytes, maxUncommittedBytes } = state.options;
  const settled = Math.min(state.disk.durableIndex, state.commitIndex);
  const applied = Math.min(settled, state.appliedIndex);
  let unneeded = Math.max(0, applied - spareEntries);
  for (const { match } of state.leaderState?.peers.values() ?? []) unneeded = Math.min(unneeded, match);
  trimCache(state.log, asIndex(unneeded), 0);
  trimCache(state.log, asIndex(applied), maxCachedBytes);
  trimCache(state.log, asIndex(settled), maxCachedBytes + maxUncommittedBytes);
}

/**
 * Releases the messages that waited for a write. Also counts this node's own vote and log entries towards a quorum, now
 * that they are durable.
 */
function onPersisted(state: RaftState, sequence: number): void {
  const before = state.disk.durable;
  if (!completeWrite(state.disk, sequence)) return;
  releaseAfter(state, sequence);
  finishRecoveryIfCaughtUp(state);
  const { durable } = state.disk;
  const isNewVote =
    durable.vote !== undefined && (durable.term !== before.term || durable.vote !== before.vote);
  switch (state.role) {
    case "leader":
      if (state.leaderState !== undefined) advanceCommitIndex(state, state.leaderState);
      break;
    case "candidate":
      if (durable.term === state.currentTerm) countOwnVote(state);
      break;
    case "follower":
      scheduleAck(state);
      // Give the candidate a full timeout from the moment the vote is sent (RATIS-980).
      if (isNewVote && durable.term === state.currentTerm) armElectionTimer(state);
      break;
    case "preCandidate":
      break;
    default:
      unreachable(state.role);
  }
}
