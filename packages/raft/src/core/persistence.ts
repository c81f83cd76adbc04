/**
 * Tracks which state is durable, builds the next write, and delays messages until the state that they
 * depend on is durable.
 *
 * At most one write is outstanding. If the log is truncated during that write, the truncated indexes no longer count as
 * part of the write. Otherwise, completing the write would mark the new entries at those indexes as durable (the ABA
 * problem of asynchronous storage writes).
 */

import { invariant } from "@quorate/base/pure";
import type { Envelope, Persist } from "./contract.ts";
import { cachedFrom, type LogState } from "./log.ts";
import type { Message } from "./messages.ts";
import type { DiskState, HardState, Outbox, RaftState, WaitingEnvelope } from "./state.ts";
import { asIndex, type Entry, type Index, type MemberId, type Term } from "./types.ts";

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

/** Records that the leader has started a disk read to get entries or a snapshot chunk for a follower. */
export function recordReadStart(disk: DiskState, nowMs: number): void {
  disk.readingSinceMs ??= nowMs;
}

/**
 * Records that a read completed, and stops measuring the disk stall. If another read is still pending, the measurement
 * restarts when that read is retried.
 */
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
    disk.truncateFrom = from; // Any earlier unwritten truncation has a higher index.
    disk.submittedIndex = kept;
  }
  if (disk.durableIndex > kept) disk.durableIndex = kept;
  if (disk.outstanding !== undefined && disk.outstanding.upTo > kept) disk.outstanding.upTo = kept;
}

/**
 * Returns a write that contains all unwritten changes. Returns undefined if the disk is busy or nothing changed.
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
  if (isHardStateDurable && disk.truncateFrom === undefined && disk.submittedIndex === log.lastIndex) {
    return undefined;
  }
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
  const entries = cachedFrom(log, from, log.lastIndex, Infinity);
  invariant(entries !== undefined, "entries stay in memory until they are durable", { from });
  return entries;
}

/** Returns true if the log on disk is identical to the log in memory. */
function isLogDurable({ durableIndex, truncateFrom }: DiskState, { lastIndex }: LogState): boolean {
  return durableIndex === lastIndex && truncateFrom === undefined;
}

/** Records that a write completed. Returns false if the completion was already recorded. */
export function completeWrite(disk: DiskState, sequence: number): boolean {
  const write = disk.outstanding;
  invariant(sequence <= disk.sequence, "a completed write was started earlier", { sequence });
  if (write === undefined || sequence < write.sequence) return false;
  disk.outstanding = undefined;
  disk.durable = write.hardState;
  if (write.upTo > disk.durableIndex) disk.durableIndex = write.upTo;
  return true;
}

/**
 * Returns the sequence number of the write that persists `term`. If `withVote` is true, the write must also persist
 * `vote`. Returns 0 if these values are already durable.
 */
function writeThatPersists(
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

/**
 * Sends a message, or queues it until the write that it depends on is durable. The core sends every message through
 * this function.
 */
export function post(state: RaftState, to: MemberId, message: Message): void {
  const sequence = backingWrite(state, message);
  const envelope: Envelope = { to, message };
  if (sequence === 0) state.outbox.sendNow.push(envelope);
  else if (message.kind !== "readIndexResponse") wait(state.outbox, sequence, envelope);
  // A `readIndexResponse` that would have to wait for a write is always a rejection, and is dropped. The follower that
  // sent the request rejects the read itself when the request times out or when the follower learns of the new term.
}

/**
 * Returns the sequence number of the write that must complete before the message is sent, or 0 if there is none.
 *
 * A granted vote needs a durable term and vote. A vote request needs a durable log. Every other message needs a durable
 * term. An acknowledgement need not wait for the log, because it reports only an index that is already durable.
 *
 * A vote request need not wait for the candidate's own vote, which is not counted until it is durable. The request must
 * wait for the log, however. Otherwise the candidate could crash, campaign in the same term with a shorter log, and
 * count a late vote that was granted for the longer log. The write that persists a new term also persists the log and
 * the vote.
 */
function backingWrite({ disk, log, currentTerm, vote }: RaftState, message: Message): number {
  if (message.kind === "voteRequest" && isLogDurable(disk, log)) return 0;
  return writeThatPersists(disk, currentTerm, vote, message.kind === "voteResponse" && message.granted);
}

/** Keeps only the newest message per kind and receiver, so that a slow write cannot make the queue grow. */
function wait(outbox: Outbox, sequence: number, envelope: Envelope): void {
  const { kind } = envelope.message;
  if (kind !== "readIndexRequest") {
    const kept = outbox.sendAfterPersist.filter(
      (other) => other.envelope.to !== envelope.to || other.envelope.message.kind !== kind,
    );
    outbox.sendAfterPersist = kept;
  }
  outbox.sendAfterPersist.push({ sequence, envelope });
}

/** Releases the messages that waited for write `sequence` or an earlier one. */
export function releaseAfter(state: RaftState, sequence: number): void {
  const { outbox } = state;
  const still: WaitingEnvelope[] = [];
  for (const waiting of outbox.sendAfterPersist) {
    if (waiting.sequence > sequence) still.push(waiting);
    else if (!isObsolete(state, waiting.envelope.message)) outbox.sendNow.push(waiting.envelope);
  }
  outbox.sendAfterPersist = still;
}

/**
 * A vote request is dropped if this node is no longer a candidate in the request's term, because the log may have
 * changed since the request was created.
 */
function isObsolete({ role, currentTerm }: RaftState, message: Message): boolean {
  return message.kind === "voteRequest" && !(role === "candidate" && message.term === currentTerm);
}
