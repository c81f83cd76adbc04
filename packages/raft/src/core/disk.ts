/**
 * Tracks which state is durable, builds the next write, and delays messages until the state behind them is
 * durable.
 *
 * At most one write is outstanding. A truncation also shortens the range of that write, so that its
 * completion never marks an overwritten entry as durable (the ABA problem of asynchronous storage writes).
 */
import type { Persist } from "./contract.ts";
import { invariant } from "./invariant.ts";
import { cachedFrom, type LogState } from "./log.ts";
import type { RaftState } from "./state.ts";
import { asIndex, type Entry, type Index, type MemberId, type RecoveryTarget, type Term } from "./types.ts";

export interface HardState {
  readonly term: Term;
  readonly vote: MemberId | undefined;
  readonly recoveryTarget: RecoveryTarget | undefined;
}

export interface OutstandingWrite {
  readonly sequence: number;
  readonly hardState: HardState;
  readonly sinceMs: number;
  /** The last index that this write makes durable. A truncation lowers it. */
  upTo: Index;
}

export interface DiskState {
  /** Sequence number of the last write that was started. */
  sequence: number;
  outstanding: OutstandingWrite | undefined;
  durable: HardState;
  /** The log on disk matches the log in memory up to this index. */
  durableIndex: Index;
  /** The last index that was submitted to a write. */
  submittedIndex: Index;
  /** The index from which the next write must truncate the log on disk. */
  truncateFrom: Index | undefined;
  /** Time since which reads have been pending without any completing. Undefined if none is pending. */
  readingSinceMs: number | undefined;
}

export function createDisk(durable: HardState, lastIndex: Index): DiskState {
  return {
    sequence: 0,
    outstanding: undefined,
    durable,
    durableIndex: lastIndex,
    submittedIndex: lastIndex,
    truncateFrom: undefined,
    readingSinceMs: undefined,
  };
}

/** Records the start of a disk read for a follower. */
export function recordReadStart(disk: DiskState, nowMs: number): void {
  disk.readingSinceMs ??= nowMs;
}

/** Records that a read completed. Other pending reads are timed again from their next retry. */
export function recordReadDone(disk: DiskState): void {
  disk.readingSinceMs = undefined;
}

/** Returns how long the oldest write or read has been pending, or 0 if the disk is idle. */
export function stalledMs({ outstanding, readingSinceMs }: DiskState, nowMs: number): number {
  return nowMs - Math.min(outstanding?.sinceMs ?? nowMs, readingSinceMs ?? nowMs);
}

/** Records a truncation in memory: entries starting at `from` no longer count as written. */
export function recordTruncation(disk: DiskState, from: Index): void {
  const kept = asIndex(from - 1);
  if (from <= disk.submittedIndex) {
    disk.truncateFrom = from; // A second truncation before the write always has a lower index.
    disk.submittedIndex = kept;
  }
  if (disk.durableIndex > kept) disk.durableIndex = kept;
  if (disk.outstanding !== undefined && disk.outstanding.upTo > kept) disk.outstanding.upTo = kept;
}

/**
 * Returns one write with all changes since the last one. Returns undefined if the disk is busy or nothing
 * changed.
 */
export function nextWrite({
  disk,
  currentTerm: term,
  vote,
  recoveryTarget,
  log,
  snapshots,
  nowMs: sinceMs,
}: RaftState): Persist | undefined {
  if (disk.outstanding !== undefined || snapshots.incoming?.phase === "installing") return undefined;
  const isHardStateDurable =
    term === disk.durable.term &&
    vote === disk.durable.vote &&
    recoveryTarget === disk.durable.recoveryTarget;
  if (isHardStateDurable && disk.truncateFrom === undefined && disk.submittedIndex === log.lastIndex)
    return undefined;
  const from = asIndex(disk.submittedIndex + 1);
  const entries = unwritten(log, from);
  const persist = {
    sequence: disk.sequence + 1,
    term,
    vote,
    recoveryTarget,
    truncateFrom: disk.truncateFrom,
    entries,
  };
  disk.sequence = persist.sequence;
  const { sequence } = persist;
  disk.outstanding = { sequence, hardState: { term, vote, recoveryTarget }, sinceMs, upTo: log.lastIndex };
  disk.submittedIndex = log.lastIndex;
  disk.truncateFrom = undefined;
  return persist;
}

function unwritten(log: LogState, from: Index): readonly Entry[] {
  const entries = cachedFrom(log, from, log.lastIndex, Number.POSITIVE_INFINITY);
  invariant(entries !== undefined, "entries stay in memory until they are durable", { from });
  return entries;
}

/** Returns true if the log on disk is identical to the log in memory. */
export function isLogDurable({ durableIndex, truncateFrom }: DiskState, { lastIndex }: LogState): boolean {
  return durableIndex === lastIndex && truncateFrom === undefined;
}

/** Records that a write completed. Returns false if it was already recorded. */
export function completeWrite(disk: DiskState, sequence: number): boolean {
  const write = disk.outstanding;
  invariant(sequence <= disk.sequence, "a completed write was started earlier", { sequence });
  if (write === undefined || sequence < write.sequence) return false;
  disk.outstanding = undefined;
  disk.durable = write.hardState;
  if (write.upTo > disk.durableIndex) disk.durableIndex = write.upTo;
  return true;
}

/** Returns the sequence of the write that persists `term` (and `vote`, if `withVote`), or 0 if already durable. */
export function writeThatPersists(
  disk: DiskState,
  term: Term,
  vote: MemberId | undefined,
  withVote: boolean,
): number {
  if (holds(disk.durable, term, vote, withVote)) return 0;
  if (disk.outstanding !== undefined && holds(disk.outstanding.hardState, term, vote, withVote)) {
    return disk.outstanding.sequence;
  }
  return disk.sequence + 1;
}

function holds(hardState: HardState, term: Term, vote: MemberId | undefined, withVote: boolean): boolean {
  return hardState.term === term && (!withVote || hardState.vote === vote);
}
