/**
 * The follower's side of sending a snapshot.
 *
 * A follower accepts a snapshot only if the snapshot ends after the follower's commit index. After the last chunk, the
 * follower neither appends nor acknowledges entries until the log store, the state machine and the core have all
 * installed the snapshot.
 */

import { invariant } from "@quorate/base/pure";
import type { ReceivedChunk } from "../contract.ts";
import { compactLog, lastTerm, replaceLog, termAt } from "../log.ts";
import type { SnapshotChunk } from "../messages.ts";
import { post } from "../persistence.ts";
import { rejectForwardedReads } from "../reads.ts";
import { isCoveredByLog, isPending } from "../snapshot/compaction.ts";
import { finishRecoveryIfCaughtUp, type RaftState } from "../state.ts";
import { asIndex, type MemberId, type SnapshotHeader, sameSnapshot } from "../types.ts";
import { commitUpTo } from "./commit.ts";
import { enterEpoch, recordLeaderContact } from "./follower.ts";

/** The chunk must have the current term. */
export function onSnapshotChunk(state: RaftState, from: MemberId, message: SnapshotChunk): void {
  recordLeaderContact(state, from);
  if (!enterEpoch(state, message.epoch)) return;
  const { header } = message;
  const { snapshots } = state;
  checkAgainstCommitted(state, header);
  if (isPending(snapshots.incoming)) {
    respondWhileInstalling(state, from, message);
    return;
  }
  if (isCoveredByLog(state, header.lastIncluded)) {
    snapshots.incoming = undefined;
    acknowledge(state, header);
    return;
  }
  snapshots.incoming = { header, phase: "receiving", lastContactMs: state.nowMs };
  rejectForwardedReads(state, "receivingSnapshot");
  state.outbox.chunks.push({ from, message });
}

/**
 * Stops the node if the snapshot's last entry conflicts with the committed entries. Such a conflict violates State
 * Machine Safety (§5.4.3). If the log has no committed entry at the snapshot's index, the check compares the snapshot's
 * term with the term of the nearest committed entry. This works because terms never decrease along a log.
 */
function checkAgainstCommitted({ log, commitIndex }: RaftState, { lastIncluded }: SnapshotHeader): void {
  const index = asIndex(Math.max(log.lastIncluded.index, Math.min(lastIncluded.index, commitIndex)));
  const term = termAt(log, index)!;
  const isConsistent =
    lastIncluded.term === term ||
    Math.sign(lastIncluded.term - term) === Math.sign(lastIncluded.index - index);
  invariant(isConsistent, "a snapshot never contradicts a committed entry", { lastIncluded, index, term });
}

/** Acknowledges a snapshot that the local log already covers, so that the leader stops sending it. */
function acknowledge(state: RaftState, { lastIncluded }: SnapshotHeader): void {
  const { followerState } = state;
  const end = Math.max(lastIncluded.index, state.commitIndex);
  if (end > followerState.verified && end <= state.log.lastIndex) followerState.verified = asIndex(end);
  commitUpTo(state, asIndex(Math.min(lastIncluded.index, state.log.lastIndex)));
  followerState.ackDue = true;
}

function respondWhileInstalling(state: RaftState, from: MemberId, message: SnapshotChunk): void {
  const { incoming } = state.snapshots;
  if (incoming !== undefined && sameSnapshot(incoming.header, message.header)) {
    respond(state, from, message, message.header.bytes);
  }
}

export function onChunkStored(state: RaftState, { from, message }: ReceivedChunk, offset: number): void {
  if (message.term !== state.currentTerm || state.leader !== from) return;
  if (message.epoch === state.followerState.epoch) respond(state, from, message, offset);
}

function respond(state: RaftState, to: MemberId, message: SnapshotChunk, offset: number): void {
  const { epoch, header, offset: requestOffset } = message;
  const { index } = header.lastIncluded;
  post(state, to, { kind: "snapshotResponse", term: state.currentTerm, epoch, index, requestOffset, offset });
}

/**
 * Marks a received snapshot for installation, unless the log now covers it. An unneeded snapshot stays on disk until
 * the next received snapshot replaces it.
 */
export function onSnapshotReceived(state: RaftState, header: SnapshotHeader): void {
  const { snapshots } = state;
  const { incoming } = snapshots;
  if (incoming === undefined || isPending(incoming) || !sameSnapshot(incoming.header, header)) return;
  checkAgainstCommitted(state, header);
  if (isCoveredByLog(state, header.lastIncluded)) {
    snapshots.incoming = undefined;
    acknowledge(state, header);
  } else incoming.phase = "received";
}

/**
 * Returns the snapshot to install. Returns undefined until the log is durable, because the store uses the log on disk
 * to decide which entries to keep.
 */
export function nextInstall({ snapshots, disk }: RaftState): SnapshotHeader | undefined {
  const { incoming } = snapshots;
  if (incoming?.phase !== "received" || disk.outstanding !== undefined) return undefined;
  incoming.phase = "installing";
  return incoming.header;
}

export function onSnapshotInstalled(state: RaftState, header: SnapshotHeader): void {
  const { snapshots, log, disk, followerState } = state;
  const { index } = header.lastIncluded;
  invariant(
    snapshots.incoming?.phase === "installing",
    "a completed snapshot installation was started earlier",
    { index },
  );
  invariant(index > state.commitIndex, "an installed snapshot is beyond the commit index", {
    index,
    commitIndex: state.commitIndex,
  });
  snapshots.incoming = undefined;
  snapshots.newest = header;
  snapshots.isUnusable = false;
  snapshots.compactableTo = index;
  if (isCoveredByLog(state, header.lastIncluded)) compactLog(log, index);
  else replaceLog(log, header);
  invariant(lastTerm(log) <= state.currentTerm, "no entry has a term above the current term", { index });
  disk.durableIndex = log.lastIndex;
  disk.submittedIndex = log.lastIndex;
  state.commitIndex = index;
  state.appliedIndex = index;
  finishRecoveryIfCaughtUp(state);
  if (index > followerState.verified) followerState.verified = index;
  if (state.leader !== undefined && followerState.epoch > 0) followerState.ackDue = true;
}
