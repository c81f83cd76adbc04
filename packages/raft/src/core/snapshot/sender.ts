/**
 * The leader's side of sending a snapshot. If a follower's next entry was compacted, the leader sends the newest
 * snapshot, one chunk at a time and with a rate limit.
 *
 *     query offset ──▶ load ──▶ send ──▶ response ──▶ … ──▶ all received ──▶ the follower acknowledges
 *                       └── no response: query with back-off ──┘
 *
 * An upload is aborted if the term changes, the epoch changes, or the follower is removed. The follower keeps the
 * partial file, so a later upload of the same snapshot resumes at the end of that file.
 */

import { invariant } from "@quorate/base/pure";
import type { ChunkLoad, SnapshotProgress } from "../contract.ts";
import { termAt } from "../log.ts";
import type { SnapshotResponse } from "../messages.ts";
import { post, recordReadStart } from "../persistence.ts";
import { enterProbe, type Progress, recordResponse, type SnapshotUpload } from "../progress.ts";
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
 * Starts sending the newest snapshot. Does nothing if the follower is unreachable. In that case, the upload starts
 * when the follower responds again.
 */
export function beginUpload(state: RaftState, peer: Progress): void {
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
  peer.upload = {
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

/** Takes the next step of the upload if it is due. Called at the end of a turn. */
export function continueUpload(state: RaftState, peer: Progress): void {
  const { upload } = peer;
  if (upload === undefined || state.nowMs < upload.dueMs) return;
  if (upload.attempts >= maxAttempts) {
    endUpload(state, peer, "aborted");
    return;
  }
  const timeoutMs = Math.min(2 ** upload.attempts, maxRetryTimeouts) * state.options.electionTimeoutMaxMs;
  upload.attempts += 1;
  upload.dueMs = state.nowMs + timeoutMs;
  // An unanswered chunk may still be in transit. It is sent again only if the response to a query asks for it.
  if (upload.hasResponded && upload.inFlight === undefined && upload.offset < upload.header.bytes) {
    loadChunk(state, peer, upload);
  } else {
    sendChunk(state, peer, upload, noData);
  }
}

/**
 * Called before a heartbeat response is recorded. If the follower was unreachable until now, the leader asks how many
 * bytes the follower has. When the follower responds, the upload continues without waiting for the retry delay. The
 * request carries no data, because the previous chunk may still be in flight on a slow link.
 */
export function resumeUpload(state: RaftState, peer: Progress): void {
  const { upload, epoch } = peer;
  if (upload?.inFlight === undefined) return;
  if (state.nowMs - peer.lastResponseMs <= state.options.electionTimeoutMaxMs) return;
  const { header, offset } = upload;
  if (offset === 0) upload.pendingQueries += 1;
  post(state, peer.id, {
    kind: "snapshotChunk",
    term: state.currentTerm,
    epoch,
    header,
    offset,
    data: noData,
  });
}

function loadChunk(state: RaftState, peer: Progress, { header, offset }: SnapshotUpload): void {
  const load: ChunkLoad = {
    peer: peer.id,
    term: state.currentTerm,
    epoch: peer.epoch,
    header,
    offset,
    bytes: Math.min(state.options.snapshotChunkBytes, header.bytes - offset),
  };
  peer.upload!.load = load;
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
  const upload = peer?.upload;
  if (peer === undefined || upload === undefined || !isSame(upload.load, load)) return;
  upload.load = undefined;
  if (data === undefined || data.length === 0) markUnusable(state, peer, upload);
  else sendChunk(state, peer, upload, data);
}

function isSame(awaited: ChunkLoad | undefined, load: ChunkLoad): boolean {
  return awaited?.term === load.term && awaited.epoch === load.epoch && awaited.offset === load.offset;
}

function sendChunk(state: RaftState, peer: Progress, upload: SnapshotUpload, data: Uint8Array): void {
  const { currentTerm: term, nowMs, options } = state;
  const { epoch } = peer;
  const { header, offset } = upload;
  upload.inFlight = { offset };
  if (offset === 0 && data.length === 0) upload.pendingQueries += 1;
  upload.notBeforeMs = nowMs + (data.length * 1_000) / options.maxSnapshotBytesPerSecond;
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
  const { upload } = peer;
  if (upload === undefined || response.epoch !== peer.epoch) return;
  const { header } = upload;
  if (response.index !== header.lastIncluded.index || response.offset > header.bytes) return;
  // A query is an empty chunk that asks for the follower's offset. A response with offset 0 can either answer a query
  // or reject a snapshot that consists of one chunk. While a query is pending, treat the response as the answer to that
  // query.
  const mayBeQuery = response.requestOffset === 0 && upload.pendingQueries > 0;
  if (mayBeQuery) upload.pendingQueries -= 1;
  if (upload.inFlight?.offset !== response.requestOffset) return; // A response to an earlier chunk.
  const wasLastChunk =
    upload.hasResponded && response.requestOffset + state.options.snapshotChunkBytes >= header.bytes;
  upload.inFlight = undefined;
  upload.hasResponded = true;
  upload.attempts = 0;
  upload.offset = response.offset;
  if (response.offset === 0 && !mayBeQuery && wasLastChunk) upload.restarts += 1;
  if (upload.restarts > maxRestarts) markUnusable(state, peer, upload);
  // While the follower installs the complete snapshot, only poll it occasionally.
  else if (response.offset === header.bytes) upload.dueMs = state.nowMs + state.options.electionTimeoutMaxMs;
  else upload.dueMs = Math.max(state.nowMs, upload.notBeforeMs);
}

/** Aborts the upload and requests a new snapshot, because the local file appears to be corrupt or missing. */
function markUnusable(state: RaftState, peer: Progress, { header }: SnapshotUpload): void {
  if (state.snapshots.newest === header) state.snapshots.isUnusable = true;
  state.outbox.snapshotWanted = true;
  endUpload(state, peer, "aborted");
}

/** Ends the upload if the follower has installed the snapshot or can continue from the log. */
export function onMatchRaised(state: RaftState, peer: Progress): void {
  const newest = state.snapshots.newest?.lastIncluded.index ?? 0;
  if (peer.compactionHold !== undefined && peer.match >= newest) peer.compactionHold = undefined;
  const { upload } = peer;
  if (upload === undefined) return;
  // The upload counts as complete even without a response to the last chunk. That response may be late or lost.
  const isComplete =
    upload.hasResponded && upload.offset + state.options.snapshotChunkBytes >= upload.header.bytes;
  if (peer.match >= upload.header.lastIncluded.index) {
    endUpload(state, peer, isComplete ? "sent" : "superseded");
  } else if (termAt(state.log, peer.match) !== undefined) {
    endUpload(state, peer, "superseded");
  }
}

/** Puts the follower back in probe mode, starting at the entry after its match index. */
function endUpload(state: RaftState, peer: Progress, how: SnapshotProgress["kind"]): void {
  reportProgress(state, peer, how);
  if (how === "aborted") peer.compactionHold = undefined;
  enterProbe(peer, asIndex(peer.match + 1));
}

/** Called when the follower's epoch ends, this node stops being the leader, or the follower is removed. */
export function abandonUpload(state: RaftState, peer: Progress): void {
  reportProgress(state, peer, "aborted");
}

function reportProgress(
  { outbox }: RaftState,
  { id, upload }: Progress,
  kind: SnapshotProgress["kind"],
): void {
  if (upload !== undefined) outbox.snapshots.push({ kind, peer: id, header: upload.header });
}

export function nextUploadMs(leaderState: LeaderState): number {
  let dueMs = Infinity;
  for (const { upload } of leaderState.peers.values()) {
    if (upload !== undefined && upload.dueMs < dueMs) dueMs = upload.dueMs;
  }
  return dueMs;
}
