import type { TransferAbort, TransferRefusal } from "./contract.ts";
import { drainProposals, type PendingProposals, rejectProposals } from "./heldProposals.ts";
import type { RaftState } from "./state.ts";
import type { MemberId } from "./types.ts";

export interface TransferState {
  readonly target: MemberId;
  readonly deadlineMs: number;
  /** Ids of the waiting requests. Empty if the core started the transfer itself. */
  readonly ids: number[];
  /** When `timeoutNow` was last sent. */
  timeoutNowSentMs: number | undefined;
  /** Proposals are buffered during a transfer, or the target might never catch up (hashicorp/raft#581). */
  readonly pending: PendingProposals;
}

/**
 * Ends a transfer when the leader steps down for any reason, and rejects the buffered proposals. Transfer
 * state must not outlive the leadership, or the node would reject all writes when it is re-elected
 * (hashicorp/raft#696).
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
