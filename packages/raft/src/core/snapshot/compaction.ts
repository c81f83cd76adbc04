/** Tracks the newest local snapshot, the incoming snapshot, and how far the log may be compacted. */
import { compactLog, tailBefore, termAt } from "../log.ts";
import type { IncomingSnapshot, LeaderState, RaftState, SnapshotsState } from "../state.ts";
import { asIndex, type Index, type LastIncluded, type SnapshotHeader } from "../types.ts";

export function createSnapshots(newest: SnapshotHeader | undefined, lastIncluded: Index): SnapshotsState {
  return { newest, isUnusable: false, compactableTo: lastIncluded, incoming: undefined };
}

/**
 * How long this node continues to reject reads if a snapshot download stalls, as a multiple of `electionTimeoutMaxMs`.
 * The time is measured from the most recent chunk.
 */
const stalledDownloadTimeouts = 10;

/** Returns true if this node must receive a snapshot before it can apply committed entries. */
export function isBehind({ snapshots, nowMs, options }: RaftState): boolean {
  const { incoming } = snapshots;
  if (incoming === undefined) return false;
  return (
    isPending(incoming) ||
    nowMs - incoming.lastContactMs < stalledDownloadTimeouts * options.electionTimeoutMaxMs
  );
}

/** Returns true if the snapshot is fully received. Its installation can then no longer be cancelled. */
export function isPending(incoming: IncomingSnapshot | undefined): boolean {
  return incoming !== undefined && incoming.phase !== "receiving";
}

/** Returns true if the local log already covers a snapshot, so there is nothing to install. */
export function isCoveredByLog({ commitIndex, log }: RaftState, { index, term }: LastIncluded): boolean {
  return index <= commitIndex || termAt(log, index) === term;
}

/**
 * Records a local snapshot, unless a newer snapshot from the leader was installed while the local one was being taken.
 */
export function onSnapshotTaken(
  state: RaftState,
  header: SnapshotHeader,
  compactableTo: Index | undefined,
  maxTailBytes: number = Infinity,
): void {
  const { snapshots, log, options, leaderState } = state;
  if (header.lastIncluded.index < log.lastIncluded.index) return;
  // The event repeats the newest snapshot if only `compactableTo` has changed.
  const isNewer = header.lastIncluded.index !== snapshots.newest?.lastIncluded.index;
  snapshots.newest = header;
  snapshots.isUnusable = false;
  const { compactionTailEntries } = options;
  const compactionTailBytes = Math.min(options.compactionTailBytes, maxTailBytes);
  const tail = tailBefore(log, header.lastIncluded.index, compactionTailEntries, compactionTailBytes);
  snapshots.compactableTo = asIndex(Math.min(tail, compactableTo ?? 0));
  if (leaderState === undefined || !isNewer) return;
  for (const peer of leaderState.peers.values()) {
    if (peer.compactionHold !== undefined) peer.compactionHold.newer += 1;
  }
}

/**
 * Returns the index up to which the store should compact, if any. The core removes the entries from its own log first,
 * so it never asks the store for an entry that is being deleted.
 */
export function nextCompaction(state: RaftState): Index | undefined {
  const { log, snapshots, leaderState } = state;
  let upTo: number = snapshots.compactableTo;
  if (upTo <= log.lastIncluded.index) return undefined;
  if (leaderState !== undefined) upTo = limitForFollowers(leaderState, upTo);
  if (upTo <= log.lastIncluded.index || isPending(snapshots.incoming)) return undefined;
  compactLog(log, asIndex(upTo));
  return log.lastIncluded.index;
}

/** How many newer snapshots may be taken while compaction waits for a follower. */
const maxNewer = 4;

/**
 * Delays compaction for followers that received a snapshot. If the entries that follow the snapshot were
 * compacted, those followers would need one snapshot after another (hashicorp/raft#697). Compaction stops waiting once
 * the leader has taken more than `maxNewer` further snapshots, so the log stays bounded.
 */
function limitForFollowers(leaderState: LeaderState, upTo: number): number {
  let least = upTo;
  for (const { compactionHold, match } of leaderState.peers.values()) {
    if (compactionHold !== undefined && compactionHold.newer <= maxNewer) {
      least = Math.min(least, Math.max(compactionHold.from, match));
    }
  }
  return least;
}
