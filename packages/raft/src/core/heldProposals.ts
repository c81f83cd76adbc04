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

export interface HeldProposal {
  readonly id: number;
  readonly kind: EntryKind;
  readonly data: Uint8Array;
}

export interface HeldProposals {
  items: HeldProposal[];
  bytes: number;
}

export function noneHeld(): HeldProposals {
  return { items: [], bytes: 0 };
}

export function hold(state: RaftState, held: HeldProposals, proposal: HeldProposal): void {
  const { maxUncommittedBytes, maxUncommittedEntries } = state.options;
  const bytes = held.bytes + proposal.data.length;
  const fits = held.items.length === 0 || bytes <= maxUncommittedBytes;
  if (held.items.length < maxUncommittedEntries && fits) {
    held.items.push(proposal);
    held.bytes = bytes;
  } else refuse(state, [proposal], "overloaded");
}

/** Empties the buffer. The caller must append or reject the returned proposals. */
export function release(held: HeldProposals): readonly HeldProposal[] {
  const { items } = held;
  held.items = [];
  held.bytes = 0;
  return items;
}

export function refuse(
  { outbox }: RaftState,
  proposals: readonly HeldProposal[],
  reason: RefusalReason,
): void {
  for (const { id } of proposals) outbox.proposals.push({ kind: "refused", id, reason });
}
