/**
 * The follower's side of a snapshot transfer.
 *
 * A follower accepts only a snapshot beyond its commit index. After the last chunk, the log is frozen and
 * nothing is acknowledged until the log store, the state machine and the core have all installed the
 * snapshot.
 */
import { commitUpTo } from "./commit.ts";
import type { ReceivedChunk } from "./contract.ts";
import { enterSession, hearLeader } from "./follower.ts";
import { invariant } from "./invariant.ts";
import { compactLog, lastTerm, replaceLog, termAt } from "./log.ts";
import type { SnapshotChunk } from "./messages.ts";
import { post } from "./outbox.ts";
import { refuseForwardedReads } from "./reads.ts";
import { isHeld, isPending } from "./snapshots.ts";
import { clearReachedFloor, type RaftState } from "./state.ts";
import { asIndex, type MemberId, type SnapshotHeader } from "./types.ts";

/** The chunk must have the current term. */
export function onSnapshotChunk(state: RaftState, from: MemberId, message: SnapshotChunk): void {
  hearLeader(state, from);
  if (!enterSession(state, message.session)) return;
  const { header } = message;
  const { snapshots } = state;
  checkAgainstCommitted(state, header);
  if (isPending(snapshots.incoming)) {
    answerPending(state, from, message);
    return;
  }
  if (isHeld(state, header.boundary)) {
    snapshots.incoming = undefined;
    acknowledge(state, header);
    return;
  }
  snapshots.incoming = { header, phase: "receiving", heardMs: state.nowMs };
  refuseForwardedReads(state, "elsewhere");
  state.outbox.chunks.push({ from, message });
}

/**
 * Stops the node if the snapshot's last entry cannot be in one log with the committed entries (State Machine Safety,
 * §5.4.3). Terms never decrease along a log, so the nearest committed entry also bounds the term at any other index.
 */
function checkAgainstCommitted({ log, commitIndex }: RaftState, { boundary }: SnapshotHeader): void {
  const index = asIndex(Math.max(log.boundary.index, Math.min(boundary.index, commitIndex)));
  const term = termAt(log, index)!;
  const isConsistent =
    boundary.term === term || Math.sign(boundary.term - term) === Math.sign(boundary.index - index);
  invariant(isConsistent, "a snapshot never contradicts a committed entry", { boundary, index, term });
}

/** Acknowledges a snapshot that the local log already covers, so that the leader stops sending it. */
function acknowledge(state: RaftState, { boundary }: SnapshotHeader): void {
  const { following } = state;
  const end = Math.max(boundary.index, state.commitIndex);
  if (end > following.verified && end <= state.log.lastIndex) following.verified = asIndex(end);
  commitUpTo(state, asIndex(Math.min(boundary.index, state.log.lastIndex)));
  following.ackOwed = true;
}

function answerPending(state: RaftState, from: MemberId, message: SnapshotChunk): void {
  const { incoming } = state.snapshots;
  if (incoming?.header.checksum === message.header.checksum && isSame(incoming.header, message.header)) {
    respond(state, from, message, message.header.bytes);
  }
}

function isSame(one: SnapshotHeader, other: SnapshotHeader): boolean {
  return one.boundary.index === other.boundary.index && one.boundary.term === other.boundary.term;
}

export function onChunkStored(state: RaftState, { from, message }: ReceivedChunk, offset: number): void {
  if (message.term !== state.currentTerm || state.leader !== from) return;
  if (message.session === state.following.session) respond(state, from, message, offset);
}

function respond(state: RaftState, to: MemberId, message: SnapshotChunk, offset: number): void {
  const { session, header, offset: answers } = message;
  const { index } = header.boundary;
  post(state, to, { kind: "snapshotResponse", term: state.currentTerm, session, index, answers, offset });
}

/** A snapshot that is no longer needed stays on disk until the next one replaces it. */
export function onSnapshotReceived(state: RaftState, header: SnapshotHeader): void {
  const { snapshots } = state;
  const { incoming } = snapshots;
  if (incoming === undefined || isPending(incoming) || !isSame(incoming.header, header)) return;
  checkAgainstCommitted(state, header);
  if (isHeld(state, header.boundary)) {
    snapshots.incoming = undefined;
    acknowledge(state, header);
  } else incoming.phase = "received";
}

/**
 * Returns the snapshot to install. Waits until the log is durable, so that the store can decide which entries
 * to keep.
 */
export function nextInstall({ snapshots, disk }: RaftState): SnapshotHeader | undefined {
  const { incoming } = snapshots;
  if (incoming?.phase !== "received" || disk.outstanding !== undefined) return undefined;
  incoming.phase = "installing";
  return incoming.header;
}

export function onSnapshotInstalled(state: RaftState, header: SnapshotHeader): void {
  const { snapshots, log, disk, following } = state;
  const { index } = header.boundary;
  invariant(snapshots.incoming?.phase === "installing", "a completed snapshot installation was started earlier", { index });
  invariant(index > state.commitIndex, "an installed snapshot is beyond the commit index", {
    index,
    commitIndex: state.commitIndex,
  });
  snapshots.incoming = undefined;
  snapshots.newest = header;
  snapshots.isDoubtful = false;
  snapshots.compactableTo = index;
  if (isHeld(state, header.boundary)) compactLog(log, index);
  else replaceLog(log, header);
  invariant(lastTerm(log) <= state.currentTerm, "no entry has a term above the current term", { index });
  disk.durableIndex = log.lastIndex;
  disk.handedIndex = log.lastIndex;
  state.commitIndex = index;
  state.appliedIndex = index;
  clearReachedFloor(state);
  if (index > following.verified) following.verified = index;
  if (state.leader !== undefined && following.session > 0) following.ackOwed = true;
}
