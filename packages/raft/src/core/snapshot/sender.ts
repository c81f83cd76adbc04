/**
 * The leader's side of a snapshot transfer. If a follower's next entry was compacted, the leader sends the newest
 * snapshot, one chunk at a time and with a rate limit.
 *
 *     query offset ──▶ load ──▶ send ──▶ response ──▶ … ──▶ all received ──▶ the follower acknowledges
 *                       └── no response: retry with back-off ──┘
 *
 * A transfer is aborted if the term changes, the epoch changes, or the follower is removed. The follower keeps the
 * partial file, so a later transfer of the same snapshot resumes at the end of that file.
 */

import { invariant } from "@quorate/base/pure";
import type { ChunkLoad, SnapshotProgress } from "../contract.ts";
import { termAt } from "../log.ts";
import type { SnapshotResponse } from "../messages.ts";
import { post, recordReadStart } from "../persistence.ts";
import { enterProbe, type Progress, recordResponse, type SnapshotTransfer } from "../progress.ts";
import type { LeaderState, RaftState } from "../state.ts";
import { asIndex, type MemberId } from "../types.ts";

const noData = new Uint8Array(0);

/** The retry delay doubles with each attempt, up to this multiple of the maximum election timeout. */
const maxRetryTimeouts = 16;
const maxAttempts = 8;
/** How many times a follower may reject the complete snapshot before the leader considers its own copy corrupt. */
const maxRestarts = 2;

/** Returns true if the follower's next entry was compacted. */
export function needsSnapshot({ log }: RaftState, peer: Progress): boolean {
  return peer.mode !== "snapshot" && peer.next <= log.lastIncluded.index;
}

/**
 * Starts sending the newest snapshot. Does nothing if the follower is unreachable. In that case, the transfer starts
 * when the follower responds again.
 */
export function beginTransfer(state: RaftState, peer: Progress): void {
  const { snapshots, nowMs, options, log } = state;
  const header = snapshots.newest;
  if (header === undefined || snapshots.isUnusable) return;
  if (nowMs - peer.lastContactMs > options.electionTimeoutMaxMs) return;
  invariant(
    header.lastIncluded.index >= log.lastIncluded.index,
    "the log is not compacted beyond the newest snapshot",
    {
      lastIncluded: log.lastIncluded,
      snapshot: header.lastIncluded,
    },
  );
  enterProbe(peer, asIndex(header.lastIncluded.index + 1));
  peer.mode = "snapshot";
  peer.transfer = {
    header,
    offset: 0,
    hasResponded: false,
    inFlight: undefined,
    load: undefined,
    attempts: 0,
    restarts: 0,
    pendingQueries: 0,
    dueMs: nowMs,
    notBeforeMs: nowMs,
  };
  peer.compactionHold = { from: header.lastIncluded.index, newer: 0 };
  reportProgress(state, peer, "started");
}

/** Takes the next step of the transfer if it is due. Called at the end of a turn. */
export function continueTransfer(state: RaftState, peer: Progress): void {
  const { transfer } = peer;
  if (transfer === undefined || state.nowMs < transfer.dueMs) return;
  if (transfer.attempts >= maxAttempts) {
    endTransfer(state, peer, "aborted");
    return;
  }
  const timeoutMs = Math.min(2 ** transfer.attempts, maxRetryTimeouts) * state.options.electionTimeoutMaxMs;
  transfer.attempts += 1;
  transfer.dueMs = state.nowMs + timeoutMs;
  if (transfer.hasResponded && transfer.offset < transfer.header.bytes) loadChunk(state, peer, transfer);
  else sendChunk(state, peer, transfer, noData);
}

/**
 * Called before a heartbeat response is recorded. If the follower was unreachable until now, the leader asks how many
 * bytes the follower has. When the follower responds, the transfer continues without waiting for the retry delay. The
 * request carries no data, because the previous chunk may still be in flight on a slow link.
 */
export function resumeTransfer(state: RaftState, peer: Progress): void {
  const { transfer, epoch } = peer;
  if (transfer?.inFlight === undefined) return;
  if (state.nowMs - peer.lastResponseMs <= state.options.electionTimeoutMaxMs) return;
  const { header, offset } = transfer;
  if (offset === 0) transfer.pendingQueries += 1;
  post(state, peer.id, {
    kind: "snapshotChunk",
    term: state.currentTerm,
    epoch,
    header,
    offset,
    data: noData,
  });
}

function loadChunk(state: RaftState, peer: Progress, { header, offset }: SnapshotTransfer): void {
  const load: ChunkLoad = {
    peer: peer.id,
    term: state.currentTerm,
    epoch: peer.epoch,
    header,
    offset,
    bytes: Math.min(state.options.snapshotChunkBytes, header.bytes - offset),
  };
  peer.transfer!.load = load;
  state.outbox.chunkLoads.push(load);
  recordReadStart(state.disk, state.nowMs);
}

export function onChunkLoaded(
  state: RaftState,
  leaderState: LeaderState,
  load: ChunkLoad,
  data: Uint8Array | undefined,
): void {
  const peer = leaderState.peers.get(load.peer);
  const transfer = peer?.transfer;
  if (peer === undefined || transfer === undefined || !isSame(transfer.load, load)) return;
  transfer.load = undefined;
  if (data === undefined || data.length === 0) markUnusable(state, peer, transfer);
  else sendChunk(state, peer, transfer, data);
}

function isSame(awaited: ChunkLoad | undefined, load: ChunkLoad): boolean {
  return awaited?.term === load.term && awaited.epoch === load.epoch && awaited.offset === load.offset;
}

function sendChunk(state: RaftState, peer: Progress, transfer: SnapshotTransfer, data: Uint8Array): void {
  const { currentTerm: term, nowMs, options } = state;
  const { epoch } = peer;
  const { header, offset } = transfer;
  transfer.inFlight = { offset };
  if (offset === 0 && data.length === 0) transfer.pendingQueries += 1;
  transfer.notBeforeMs = nowMs + (data.length * 1_000) / options.maxSnapshotBytesPerSecond;
  post(state, peer.id, { kind: "snapshotChunk", term, epoch, header, offset, data });
}

export function onSnapshotResponse(
  state: RaftState,
  leaderState: LeaderState,
  from: MemberId,
  response: SnapshotResponse,
): void {
  const peer = leaderState.peers.get(from);
  if (peer === undefined) return;
  recordResponse(peer, state.nowMs);
  const { transfer } = peer;
  if (transfer === undefined || response.epoch !== peer.epoch) return;
  const { header } = transfer;
  if (response.index !== header.lastIncluded.index || response.offset > header.bytes) return;
  // A query is an empty chunk that asks for the follower's offset. A response with offset 0 can either answer a query
  // or reject a snapshot that consists of one chunk. While a query is pending, treat the response as the answer to that
  // query.
  const mayBeQuery = response.requestOffset === 0 && transfer.pendingQueries > 0;
  if (mayBeQuery) transfer.pendingQueries -= 1;
  if (transfer.inFlight?.offset !== response.requestOffset) return; // A response to an earlier chunk.
  const wasLastChunk =
    transfer.hasResponded && response.requestOffset + state.options.snapshotChunkBytes >= header.bytes;
  transfer.inFlight = undefined;
  transfer.hasResponded = true;
  transfer.attempts = 0;
  transfer.offset = response.offset;
  if (response.offset === 0 && !mayBeQuery && wasLastChunk) transfer.restarts += 1;
  if (transfer.restarts > maxRestarts) markUnusable(state, peer, transfer);
  // While the follower installs the complete snapshot, only poll it occasionally.
  else if (response.offset === header.bytes)
    transfer.dueMs = state.nowMs + state.options.electionTimeoutMaxMs;
  else transfer.dueMs = Math.max(state.nowMs, transfer.notBeforeMs);
}

/** Aborts the transfer and requests a new snapshot, because the local file appears to be corrupt or missing. */
function markUnusable(state: RaftState, peer: Progress, { header }: SnapshotTransfer): void {
  if (state.snapshots.newest === header) state.snapshots.isUnusable = true;
  state.outbox.snapshotWanted = true;
  endTransfer(state, peer, "aborted");
}

/** Ends the transfer if the follower has installed the snapshot or can continue from the log. */
export function onMatchRaised(state: RaftState, peer: Progress): void {
  const newest = state.snapshots.newest?.lastIncluded.index ?? 0;
  if (peer.compactionHold !== undefined && peer.match >= newest) peer.compactionHold = undefined;
  const { transfer } = peer;
  if (transfer === undefined) return;
  // The transfer counts as complete even without a response to the last chunk. That response may be late or lost.
  const isComplete =
    transfer.hasResponded && transfer.offset + state.options.snapshotChunkBytes >= transfer.header.bytes;
  if (peer.match >= transfer.header.lastIncluded.index)
    endTransfer(state, peer, isComplete ? "sent" : "superseded");
  else if (termAt(state.log, peer.match) !== undefined) endTransfer(state, peer, "superseded");
}

/** Puts the follower back in probe mode, starting at the entry after its match index. */
function endTransfer(state: RaftState, peer: Progress, how: SnapshotProgress["kind"]): void {
  reportProgress(state, peer, how);
  if (how === "aborted") peer.compactionHold = undefined;
  enterProbe(peer, asIndex(peer.match + 1));
}

/** Called when the follower's epoch ends, this node stops being the leader, or the follower is removed. */
export function abandonTransfer(state: RaftState, peer: Progress): void {
  reportProgress(state, peer, "aborted");
}

function reportProgress(
  { outbox }: RaftState,
  { id, transfer }: Progress,
  kind: SnapshotProgress["kind"],
): void {
  if (transfer !== undefined) outbox.snapshots.push({ kind, peer: id, header: transfer.header });
}

export function nextTransferMs(leaderState: LeaderState): number {
  let dueMs = Number.POSITIVE_INFINITY;
  for (const { transfer } of leaderState.peers.values()) {
    if (transfer !== undefined && transfer.dueMs < dueMs) dueMs = transfer.dueMs;
  }
  return dueMs;
}
