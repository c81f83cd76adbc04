import type { Envelope } from "./contract.ts";
import { isLogDurable, writeThatPersists } from "./disk.ts";
import type { Message } from "./messages.ts";
import type { Outbox, RaftState, WaitingEnvelope } from "./state.ts";
import type { MemberId } from "./types.ts";

export function post(state: RaftState, to: MemberId, message: Message): void {
  const sequence = backingWrite(state, message);
  const envelope: Envelope = { to, message };
  if (sequence === 0) state.outbox.sendNow.push(envelope);
  else if (message.kind !== "readIndexResponse") wait(state.outbox, sequence, envelope);
  // A rejected read index can be dropped: the requester's timeout or the new term ends the read anyway.
}

/**
 * Returns the sequence of the write that must complete before the message is sent, or 0 if there is none.
 *
 * A granted vote needs a durable term and vote. A vote request needs a durable log. Every other message needs
 * a durable term. Acks only ever contain durable indexes.
 *
 * A vote request need not wait for the candidate's own vote, which is not counted until it is durable. It
 * must wait for the log: after a crash the candidate could campaign in the same term with a shorter log, and
 * count a late vote for the longer one. The write that persists a new term also persists the log and the
 * vote.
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

/** A vote request is dropped if its candidacy has ended, because the log may have changed since. */
function isObsolete({ role, currentTerm }: RaftState, message: Message): boolean {
  return message.kind === "voteRequest" && !(role === "candidate" && message.term === currentTerm);
}
