/**
 * Buffers proposals while a leadership transfer or an election is about to finish.
 *
 * If this node ends up as the leader, it appends the proposals. Otherwise it waits until it knows a leader or
 * candidate. It then rejects the proposals and redirects their clients to that node. Proposals wait for at most one
 * election timeout, so an isolated node does not block its clients. The limits for uncommitted entries also apply to
 * this buffer.
 */
import type { RefusalReason, TransferAbort, TransferRefusal } from "./contract.ts";
import type { PendingProposal, PendingProposals, RaftState, TransferState } from "./state.ts";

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

function rejectProposals(
  { outbox }: RaftState,
  proposals: readonly PendingProposal[],
  reason: RefusalReason,
): void {
  for (const { id } of proposals) outbox.proposals.push({ kind: "refused", id, reason });
}

export function expectLeader({ election, nowMs, options }: RaftState): void {
  election.leaderExpectedUntilMs = nowMs + options.electionTimeoutMaxMs;
}

export function isLeaderExpected({ election, leader, nowMs }: RaftState): boolean {
  return leader === undefined && nowMs < election.leaderExpectedUntilMs;
}

/** Returns the buffer for new proposals, or undefined if no election is about to finish. */
export function electionBuffer(state: RaftState): PendingProposals | undefined {
  return isLeaderExpected(state) ? state.election.pending : undefined;
}

/**
 * Rejects the buffered proposals. Called when a leader becomes known, when this node votes for another node, or when
 * the wait times out.
 */
export function stopExpectingLeader(state: RaftState): void {
  state.election.leaderExpectedUntilMs = 0;
  rejectProposals(state, drainProposals(state.election.pending), "notLeader");
}

export function expirePendingProposals(state: RaftState): void {
  const { leaderExpectedUntilMs, pending } = state.election;
  if (pending.items.length > 0 && state.nowMs >= leaderExpectedUntilMs) stopExpectingLeader(state);
}

/**
 * Ends a transfer when the leader steps down for any reason, and rejects the buffered proposals. If the state of the
 * transfer outlived the leadership, the node would reject all writes after being re-elected (hashicorp/raft#696).
 */
export function endTransferOnStepDown(state: RaftState, transfer: TransferState, hasNewTerm: boolean): void {
  const isHandedOver = hasNewTerm && transfer.timeoutNowSentMs !== undefined;
  const reason = isHandedOver ? "handedOver" : "notLeader";
  rejectProposals(state, drainProposals(transfer.pending), reason);
  for (const id of transfer.ids) {
    if (isHandedOver) state.outbox.transfers.push({ kind: "handedOver", id });
    else reportTransferAborted(state, id, "leadershipLost");
  }
}

export function reportTransferAborted(state: RaftState, id: number, reason: TransferAbort): void {
  state.outbox.transfers.push({ kind: "aborted", id, reason });
}

export function rejectTransfer(state: RaftState, id: number, reason: TransferRefusal): void {
  state.outbox.transfers.push({ kind: "refused", id, reason });
}
