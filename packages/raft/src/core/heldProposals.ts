/**
 * Buffers proposals while a leadership transfer or an election is about to finish.
 *
 * If this node ends up as the leader, it appends them. Otherwise it rejects them as soon as it can name a
 * leader or a candidate to redirect to. They wait for at most one election timeout, so an isolated node does
 * not block its clients. The limits for uncommitted entries also apply to this buffer.
 */
import type { RefusalReason } from "./contract.ts";
import type { RaftState } from "./state.ts";
import type { EntryKind } from "./types.ts";

export interface PendingProposal {
  readonly id: number;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

export interface PendingProposals {
  items: PendingProposal[];
  bytes: number;
}

export function createPendingProposals(): PendingProposals {
  return { items: [], bytes: 0 };
}

export function bufferProposal(state: RaftState, pending: PendingProposals, proposal: PendingProposal): void {
  const { maxUncommittedBytes, maxUncommittedEntries } = state.options;
  const bytes = pending.bytes + proposal.data.length;
  const fits = pending.items.length === 0 || bytes <= maxUncommittedBytes;
  if (pending.items.length < maxUncommittedEntries && fits) {
    pending.items.push(proposal);
    pending.bytes = bytes;
  } else rejectProposals(state, [proposal], "overloaded");
}

/** Empties the buffer. The caller must append or reject the returned proposals. */
export function drainProposals(pending: PendingProposals): readonly PendingProposal[] {
  const { items } = pending;
  pending.items = [];
  pending.bytes = 0;
  return items;
}

export function rejectProposals(
  { outbox }: RaftState,
  proposals: readonly PendingProposal[],
  reason: RefusalReason,
): void {
  for (const { id } of proposals) outbox.proposals.push({ kind: "refused", id, reason });
}
