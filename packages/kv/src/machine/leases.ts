/**
 * Handlers for the lease commands of clients and of the leader's timers. A command that names a term affects
 * only the grant with that term.
 */

import type { leaseCommands } from "@quorate/client/protocol";
import {
  type CommandOf,
  type CommandResult,
  type LeaseAt,
  type LeaseDue,
  maxAcquisitionsOfSession,
  maxLeases,
  maxPlacesOfName,
  plainCandidacy,
  sessionWindow,
  type TimerProgress,
} from "@quorate/client/protocol";
import type { Change, Handlers } from "./change.ts";
import { areAnswersFull, keepAnswer } from "./exactlyOnce.ts";
import { endGrace, grantAtOnce, markGrace } from "./grace.ts";
import { drop, endDelay, enqueue, isFree, leaseOf, replaceGrant, settleQueues } from "./leaseQueues.ts";
import { type Acquisition, isBetter, type LeaseState, type Rank } from "./leaseState.ts";
import { endBroken } from "./sessions.ts";
import { sessionToChange } from "./sessionToChange.ts";
import { bytesOfAcquisition, leaseQuotaRefusal } from "./storeLimits.ts";
import type { SessionState } from "./storeState.ts";

type Acquire = CommandOf<"acquireLease">;
type Describe = CommandOf<"describeLease">;
type Break = CommandOf<"breakLease">;
interface Sender {
  readonly id: number;
  readonly sequence: number;
  readonly session: SessionState;
}

const cancelled: CommandResult = { kind: "acquireCancelled" };
const beyondWindow: CommandResult = { kind: "beyondWindow" };

export const leaseHandlers: Handlers<keyof typeof leaseCommands> = {
  acquireLease,
  cancelAcquire: (change, { sequence }) => cancelAcquire(change, sequence),
  claimLease: (change, { lease }) => claimLease(change, lease),
  releaseLease: (change, { lease }) => releaseLease(change, lease),
  loseLease: (change, { lease }) => loseLease(change, lease),
  describeLease,
  breakLease,
  requestHandover: (change, { name }) => requestHandover(change, name),
  leasesDue(change, command) {
    if (command.office === change.term) for (const due of command.due) leaseDue(change, due);
  },
  markTimers(change, command) {
    if (command.office === change.term) for (const timer of command.timers) markTimer(change, timer);
  },
  markGrace: (change, { office, remainingMs }) => markGrace(change, office, remainingMs),
  endGrace: (change, { office }) => endGrace(change, office),
  grantAtOnce,
};

function acquireLease(change: Change, command: Acquire): CommandResult {
  const sender = senderOf(change);
  if (sender === undefined) return sessionNeeded;
  const leases = command.names.map((name) => leaseOf(change.state, name));
  const reason = fullness(change, sender.session, leases);
  if (reason !== undefined) return { kind: "refused", reason };
  if (!command.wait) {
    if (change.state.graceMs > 0) return { kind: "gracePeriod", forMs: change.state.graceMs };
    const at = leases.findIndex((lease) => !isFree(lease));
    if (at >= 0) return unavailable(at, leases[at] as LeaseState);
  }
  const { names, priority, holder, data, format, lockDelayMs, candidate = plainCandidacy } = command;
  const acquisition: Acquisition = {
    session: sender.id,
    sequence: sender.sequence,
    ticket: change.index,
    names,
    priority,
    candidate,
    holder,
    data,
    format,
    lockDelayMs,
    term: 0,
    claimed: false,
    ending: "none",
    breakAfterMs: undefined,
    handover: false,
  };
  const refusal = leaseQuotaRefusal(change.state, bytesOfAcquisition(acquisition));
  if (refusal !== undefined) return refusal;
  enqueue(change, acquisition);
  const rank = { priority, candidate };
  if (command.preempts === true) preempt(change, names, rank);
  settleQueues(change);
  const { term } = sender.session.acquisitions.get(sender.sequence) as Acquisition;
  if (term > 0) return { kind: "leaseGranted", term };
  if (command.asksHandover) {
    for (const grant of grantsOf(change, names)) if (isBetter(rank, grant)) ask(change, grant);
  }
  return { kind: "leaseQueued", ahead: ahead(change, command) };
}

/**
 * Cancels an acquire. If it has not arrived yet, stores `acquireCancelled` as its response so that it never
 * runs.
 */
function cancelAcquire(change: Change, sequence: number): CommandResult {
  const sender = senderOf(change);
  if (sender === undefined) return sessionNeeded;
  const { acquisitions, answers, ackedBelow } = sender.session;
  if (sequence - ackedBelow >= sessionWindow) return beyondWindow;
  // Cancelling future sequences would store responses that the session's reserve does not cover.
  if (sequence > sender.sequence && areAnswersFull(change.state)) return { kind: "answersFull" };
  if (sequence >= ackedBelow && !answers.has(sequence))
    keepAnswer(change.state, sender.session, sequence, cancelled);
  const acquisition = acquisitions.get(sequence);
  if (acquisition !== undefined) drop(change, acquisition, "cancelled");
  return cancelled;
}

function claimLease(change: Change, lease: LeaseAt): CommandResult {
  return ofHolder(change, lease, (grant) => {
    if (!grant.claimed) replaceGrant(change, { ...grant, claimed: true });
  });
}

function releaseLease(change: Change, lease: LeaseAt): CommandResult {
  return ofHolder(change, lease, (grant) => drop(change, grant, "released"));
}

/**
 * Ends a grant that its holder has lost. The end is unclean, as after a timeout, because the holder's work
 * was interrupted.
 */
function loseLease(change: Change, lease: LeaseAt): CommandResult {
  return ofHolder(change, lease, (grant) =>
    drop(change, grant, grant.ending === "none" ? "lost" : grant.ending),
  );
}

function describeLease(change: Change, { lease, data, format }: Describe): CommandResult {
  let refusal: CommandResult | undefined;
  const result = ofHolder(change, lease, (grant) => {
    refusal = leaseQuotaRefusal(change.state, data.length - grant.data.length);
    if (refusal === undefined) replaceGrant(change, { ...grant, data, format });
  });
  return refusal ?? result;
}

function breakLease(change: Change, { name, afterMs, force }: Break): CommandResult {
  const lease = leaseOf(change.state, name);
  const { grant } = lease;
  if (grant === undefined) {
    if (lease.delayMs === 0) return { kind: "leaseNotHeld", term: 0 };
    endDelay(change, lease);
    return { kind: "leaseDone", term: lease.term };
  }
  // No client uses an unclaimed grant, so it can end immediately.
  if (force || !grant.claimed) {
    drop(change, grant, "forced");
    if (force) endBroken(change, grant.session);
  } else if (grant.ending === "none") {
    if (afterMs === 0) replaceGrant(change, { ...grant, ending: "revoked" });
    else
      replaceGrant(change, {
        ...grant,
        breakAfterMs: Math.min(afterMs, grant.breakAfterMs ?? afterMs),
        handover: true,
      });
  }
  return { kind: "leaseDone", term: grant.term };
}

function requestHandover(change: Change, name: string): CommandResult {
  const { grant } = leaseOf(change.state, name);
  if (grant === undefined) return { kind: "leaseNotHeld", term: 0 };
  ask(change, grant);
  return { kind: "leaseDone", term: grant.term };
}

function leaseDue(change: Change, { what, name, term }: LeaseDue): void {
  const lease = leaseOf(change.state, name);
  const { grant } = lease;
  if (what === "grant") {
    change.touched.add(name);
    return;
  }
  if (what === "endDelay") {
    if (lease.term === term && lease.delayMs > 0) endDelay(change, lease);
    return;
  }
  if (grant === undefined || grant.term !== term) return;
  if (what === "passOn" && !grant.claimed) {
    drop(change, grant, "unclaimed");
    endBroken(change, grant.session);
  }
  if (what === "finish" && grant.ending !== "none") drop(change, grant, grant.ending);
  if (what === "revoke" && grant.breakAfterMs !== undefined && grant.ending === "none") {
    replaceGrant(change, { ...grant, ending: "revoked" });
  }
}

/** Records a timer's progress. Clients cannot see it, so the lease does not count as changed. */
function markTimer({ state }: Change, { what, name, term, remainingMs }: TimerProgress): void {
  const lease = state.leases.get(name);
  if (lease?.term === term) state.leases.set(name, { ...lease, timer: { what, term, remainingMs } });
}

const sessionNeeded: CommandResult = {
  kind: "malformed",
  reason: "The command is malformed: lease commands require a session.",
};

function senderOf({ state, sender }: Change): Sender | undefined {
  const session = sender === undefined ? undefined : sessionToChange(state, sender.session);
  if (sender === undefined || session === undefined) return undefined;
  return { id: sender.session, sequence: sender.sequence, session };
}

/** Calls `run` if the sender holds the grant with this name and term. */
function ofHolder(change: Change, { name, term }: LeaseAt, run: (grant: Acquisition) => void): CommandResult {
  const sender = senderOf(change);
  if (sender === undefined) return sessionNeeded;
  const { grant } = leaseOf(change.state, name);
  if (grant === undefined || grant.term !== term || grant.session !== sender.id) {
    return { kind: "leaseNotHeld", term: grant?.term ?? 0 };
  }
  run(grant);
  return { kind: "leaseDone", term };
}

function ask(change: Change, grant: Acquisition): void {
  if (!grant.handover) replaceGrant(change, { ...grant, handover: true });
}

/** Returns the distinct grants that hold any of the names. */
function grantsOf({ state }: Change, names: Acquire["names"]): ReadonlySet<Acquisition> {
  const grants = names.map((name) => leaseOf(state, name).grant);
  return new Set(grants.filter((grant) => grant !== undefined));
}

/** Preempts all holders of the names or none, because preempting only some would not lead to a grant. */
function preempt(change: Change, names: Acquire["names"], rank: Rank): void {
  const grants = [...grantsOf(change, names)];
  if (!grants.every((grant) => isBetter(rank, grant))) return;
  for (const grant of grants) {
    // No client uses an unclaimed grant, so it can end immediately.
    if (!grant.claimed) drop(change, grant, "unclaimed");
    else if (grant.ending === "none") replaceGrant(change, { ...grant, ending: "preempted", handover: true });
  }
}

function unavailable(at: number, { grant }: LeaseState): CommandResult {
  return { kind: "leaseUnavailable", at, term: grant?.term ?? 0, holder: grant?.holder ?? "" };
}

/** Returns the largest number of holders and waiters ahead of this acquire in any of its queues. */
function ahead({ state, index }: Change, { names }: Acquire): number {
  return Math.max(
    ...names.map((name) => {
      const { grant, queue } = leaseOf(state, name);
      return queue.findIndex(({ ticket }) => ticket === index) + (grant === undefined ? 0 : 1);
    }),
  );
}

function fullness(
  { state }: Change,
  session: SessionState,
  leases: readonly LeaseState[],
): string | undefined {
  if (session.leaseNames + leases.length > maxAcquisitionsOfSession) {
    return `A session can hold or wait for at most ${maxAcquisitionsOfSession} leases. Release some first.`;
  }
  const unknown = leases.filter(({ name }) => !state.leases.has(name)).length;
  if (state.leases.size + unknown > maxLeases) {
    return `The store has ${state.leases.size} leases, and its limit is ${maxLeases}. Wait until some are released.`;
  }
  if (leases.some(({ queue }) => queue.length >= maxPlacesOfName)) {
    return `The lease has reached its limit of ${maxPlacesOfName} waiters. Try again later.`;
  }
  return undefined;
}
