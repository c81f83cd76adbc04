/**
 * Leadership transfer (Dissertation §3.10). The leader buffers proposals, lets the target catch up, and sends
 * it `timeoutNow`.
 *
 *     transferRequested ──▶ wait until the target and a quorum have the whole log ──▶ timeoutNow ──▶ a newer term
 *                              │ an election timeout passes, or the target is no longer a voter
 *                              └──▶ abort, and append the buffered proposals
 *
 * The leader waits for the whole log to commit, so that no client is left with an unknown outcome.
 */
import type { TransferAbort } from "./contract.ts";
import { standForElection } from "./election.ts";
import { noneHeld, release } from "./heldProposals.ts";
import { configurationOf, lastTerm, termAt } from "./log.ts";
import type { TimeoutNow } from "./messages.ts";
import { post } from "./outbox.ts";
import type { Progress } from "./progress.ts";
import { propose } from "./replication.ts";
import { mayCampaign } from "./roles.ts";
import type { LeadingState, RaftState } from "./state.ts";
import { answerAborted, answerRefused } from "./transferState.ts";
import type { MemberId } from "./types.ts";

/** Maximum number of requests that can wait for one transfer. */
const maxAskers = 64;

/** The target defaults to the most up-to-date voter. */
export function requestTransfer(state: RaftState, id: number, asked: MemberId | undefined): void {
  const { leading } = state;
  if (leading === undefined) {
    answerRefused(state, id, "notLeader");
    return;
  }
  const { transfer } = leading;
  if (asked === state.options.self) {
    abortTransfer(state, leading, "superseded");
    state.outbox.transfers.push({ kind: "handedOver", id });
  } else if (transfer !== undefined && (asked === undefined || asked === transfer.target)) {
    if (transfer.ids.length < maxAskers) transfer.ids.push(id);
    else answerRefused(state, id, "overloaded");
  } else {
    const target = asked ?? bestTarget(state, leading);
    if (target === undefined) answerRefused(state, id, "nobodyElse");
    else if (!leading.peers.has(target) || !staysVoter(state, target)) {
      answerRefused(state, id, "notVoter");
    } else {
      abortTransfer(state, leading, "superseded");
      beginTransfer(state, leading, target, [id]);
    }
  }
}

export function beginTransfer(
  state: RaftState,
  leading: LeadingState,
  target: MemberId,
  ids: number[],
): void {
  const deadlineMs = state.nowMs + state.options.electionTimeoutMaxMs;
  leading.transfer = { target, deadlineMs, ids, toldMs: undefined, held: noneHeld() };
}

/** An outgoing voter of a joint configuration is not a valid target. */
function staysVoter({ log }: RaftState, id: MemberId): boolean {
  return configurationOf(log).voters.some((voter) => voter.id === id);
}

/** Prefers voters that responded recently, then the highest match index, then configuration order. */
function bestTarget(state: RaftState, leading: LeadingState): MemberId | undefined {
  let best: Progress | undefined;
  for (const { id } of configurationOf(state.log).voters) {
    const peer = leading.peers.get(id);
    if (peer !== undefined && (best === undefined || isBetter(state, peer, best))) best = peer;
  }
  return best?.id;
}

function isBetter(state: RaftState, peer: Progress, best: Progress): boolean {
  const sinceMs = state.nowMs - state.options.electionTimeoutMinMs;
  const [isHeard, isBestHeard] = [peer.heardMs >= sinceMs, best.heardMs >= sinceMs];
  return isHeard === isBestHeard ? peer.match > best.match : isHeard;
}

/** Sends `timeoutNow` once the target is ready, and repeats it every heartbeat interval in case it was lost. */
export function flushTransfer(state: RaftState, leading: LeadingState): void {
  const { transfer } = leading;
  if (transfer === undefined) return;
  const { log, nowMs, options, currentTerm: term } = state;
  const peer = leading.peers.get(transfer.target);
  if (peer === undefined || !staysVoter(state, transfer.target)) {
    abortTransfer(state, leading, "targetRemoved");
    return;
  }
  if (peer.match !== log.lastIndex || state.commitIndex !== log.lastIndex) return;
  if (transfer.toldMs !== undefined && nowMs - transfer.toldMs < options.heartbeatMs) return;
  transfer.toldMs = nowMs;
  post(state, peer.id, { kind: "timeoutNow", term, lastIndex: log.lastIndex, lastTerm: lastTerm(log) });
}

/** Aborts the transfer immediately if the target disconnected. */
export function onTargetLost(state: RaftState, leading: LeadingState, peer: MemberId): void {
  if (leading.transfer?.target === peer) abortTransfer(state, leading, "targetLost");
}

/** Aborts a transfer after one election timeout, which is enough for a healthy target. */
export function expireTransfer(state: RaftState, leading: LeadingState): void {
  const { transfer } = leading;
  if (transfer !== undefined && state.nowMs >= transfer.deadlineMs) abortTransfer(state, leading, "timedOut");
}

/** Keeps leadership and appends the buffered proposals in order. */
function abortTransfer(state: RaftState, leading: LeadingState, reason: TransferAbort): void {
  const { transfer } = leading;
  if (transfer === undefined) return;
  leading.transfer = undefined;
  for (const id of transfer.ids) answerAborted(state, id, reason);
  for (const { id, kind, data } of release(transfer.held)) propose(state, id, kind, data);
}

/**
 * Campaigns without a pre-vote, which voters with a live leader would reject. The message must have the
 * current term. If the leader's last entry is missing, a campaign would only depose the leader, so the node
 * waits for a retry.
 */
export function onTimeoutNow(
  state: RaftState,
  from: MemberId,
  { lastIndex, lastTerm: term }: TimeoutNow,
): void {
  const isFollowing = state.role === "follower" && (state.leader === from || state.leader === undefined);
  if (!isFollowing || !mayCampaign(state) || termAt(state.log, lastIndex) !== term) return;
  standForElection(state, true);
}
