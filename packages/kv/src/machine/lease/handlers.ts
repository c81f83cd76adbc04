/**
 * Handlers for the lease commands. Clients send most of these commands, and the leader proposes the others when a timer
 * fires. A command that names a lease term affects only the grant with that term.
 */

import {
  type CommandOf,
  type CommandResult,
  type LeaseDue,
  type LeaseRef,
  type leaseCommands,
  maxAcquisitionsPerSession,
  maxLeaseCapacity,
  maxLeases,
  maxWaitersPerName,
  type TimerProgress,
} from "@quorate/protocol";
import { shareRefusal } from "../quota/accounts.ts";
import { bytesOfAcquisition, leaseQuotaRefusal } from "../quota/limits.ts";
import type { ApplyContext, Handlers, SessionState } from "../state/store.ts";
import { type Acquisition, grantOf, isSame, type LeaseState, mutableSession } from "../state/store.ts";
import { endGrace, recordGrace, skipGracePeriod } from "./grace.ts";
import { endIfUnused } from "./sessions.ts";
import {
  addWaiter,
  asksFor,
  canGrant,
  drop,
  endDelay,
  grantTo,
  grantToWaiters,
  hasRoom,
  leaseOf,
  replaceGrant,
} from "./waiters.ts";

type Acquire = CommandOf<"acquireLease">;
type Describe = CommandOf<"updateLease">;
type Break = CommandOf<"breakLease">;
interface Sender {
  readonly id: number;
  readonly sequence: number;
  readonly session: SessionState;
}

const cancelled: CommandResult = { kind: "acquireCancelled" };

export const leaseHandlers: Handlers<keyof typeof leaseCommands> = {
  acquireLease,
  cancelAcquire: (context, { sequence }) => cancelAcquire(context, sequence),
  claimLease: (context, { lease }) => claimLease(context, lease),
  releaseLease: (context, { lease }) => releaseLease(context, lease),
  loseLease: (context, { lease }) => loseLease(context, lease),
  updateLease,
  breakLease,
  requestHandover: (context, { name }) => requestHandover(context, name),
  leasesDue(context, command) {
    if (command.leaderTerm === context.term) for (const due of command.due) leaseDue(context, due);
  },
  recordTimers(context, command) {
    if (command.leaderTerm === context.term) for (const timer of command.timers) recordTimer(context, timer);
  },
  recordGrace: (context, { leaderTerm, remainingMs }) => recordGrace(context, leaderTerm, remainingMs),
  endGrace: (context, { leaderTerm }) => endGrace(context, leaderTerm),
  skipGracePeriod,
};

function acquireLease(context: ApplyContext, command: Acquire): CommandResult {
  const sender = senderOf(context);
  if (sender === undefined) return sessionNeeded;
  const leases = command.names.map((name) => leaseOf(context.state, name));
  const acquisition = acquisitionOf(sender, command, leases);
  const { names, priority, capacity } = acquisition;
  if (command.downgrades !== undefined) return downgrade(context, acquisition, command.downgrades);
  const reason = limitProblem(context, sender.session, leases) ?? tooManyHolders(command, leases);
  if (reason !== undefined) return { kind: "refused", reason };
  const at = leases.findIndex((lease) => lease.queue.length > 0 || !hasRoom(lease, capacity));
  if (!command.wait) {
    if (context.state.graceMs > 0) return { kind: "gracePeriod", forMs: context.state.graceMs };
    if (at >= 0) return unavailable(at, leases[at] as LeaseState);
  }
  const refusal =
    shareRefusal(context, "leases", names.length) ??
    leaseQuotaRefusal(context, bytesOfAcquisition(acquisition));
  if (refusal !== undefined) return refusal;
  if (at < 0 && context.state.graceMs === 0) {
    grantTo(context, acquisition);
    return { kind: "leaseGranted", term: context.state.revision };
  }
  addWaiter(context, acquisition);
  if (command.preempt === true) preempt(context, names, priority);
  grantToWaiters(context);
  const { term } = sender.session.acquisitions.get(sender.sequence) as Acquisition;
  if (term > 0) return { kind: "leaseGranted", term };
  if (command.requestHandover) {
    for (const grant of grantsOf(context, names)) {
      if (asksFor(acquisition, grant)) markHandover(context, grant);
    }
  }
  return queued(context, acquisition);
}

function acquisitionOf(sender: Sender, command: Acquire, leases: readonly LeaseState[]): Acquisition {
  const { names, priority, holder, data, format, lockDelayMs } = command;
  let ticket = 0;
  for (const { queue } of leases) for (const waiter of queue) ticket = Math.max(ticket, waiter.ticket + 1);
  return {
    session: sender.id,
    owner: sender.session.owner,
    sequence: sender.sequence,
    ticket,
    names,
    priority,
    holder,
    data,
    format,
    lockDelayMs,
    isElection: command.isElection,
    requestHandover: command.requestHandover,
    capacity: command.capacity ?? 0,
    fromMs: 0,
    term: 0,
    claimed: false,
    ending: "none",
    breakAfterMs: undefined,
    handover: false,
  };
}

/** Replaces an exclusive grant with a shared one. The new term invalidates the exclusive fencing token. */
function downgrade(context: ApplyContext, shared: Acquisition, term: number): CommandResult {
  const lease = leaseOf(context.state, shared.names[0] as string);
  const grant = grantOf(lease, term);
  if (grant?.session !== shared.session || grant.capacity > 0) return notHeld(lease);
  // Reject the downgrade if the grant is being revoked. Otherwise the holder could use a downgrade to keep the lease.
  if (grant.ending !== "none" || grant.breakAfterMs !== undefined) return notHeld(lease);
  const refusal = leaseQuotaRefusal(context, bytesOfAcquisition(shared) - bytesOfAcquisition(grant));
  if (refusal !== undefined) return refusal;
  drop(context, grant, "released");
  grantTo(context, { ...shared, handover: grant.handover });
  return { kind: "leaseGranted", term: context.state.revision };
}

/** If the acquire request has not arrived yet, the order of the session prevents it from running later. */
function cancelAcquire(context: ApplyContext, sequence: number): CommandResult {
  const sender = senderOf(context);
  if (sender === undefined) return sessionNeeded;
  const acquisition = sender.session.acquisitions.get(sequence);
  if (acquisition !== undefined) drop(context, acquisition, "cancelled");
  return cancelled;
}

function claimLease(context: ApplyContext, lease: LeaseRef): CommandResult {
  return withOwnGrant(context, lease, (grant) => {
    if (!grant.claimed) replaceGrant(context, { ...grant, claimed: true });
  });
}

/**
 * Releases a grant. If the next waiter belongs to the same session, that waiter receives a grant that is already
 * claimed, and the result reports it. The only purpose of a claim is to prove that the waiter's process is alive, and
 * the release has just proved that.
 */
function releaseLease(context: ApplyContext, lease: LeaseRef): CommandResult {
  return withOwnGrant(context, lease, (grant) => {
    drop(context, grant, "released");
    const next = leaseOf(context.state, lease.name).queue[0];
    if (next === undefined || !mayHandOver(grant, next) || !canGrant(context.state, next)) return undefined;
    grantTo(context, next, true);
    const granted = { sequence: next.sequence, term: context.state.revision };
    return { kind: "leaseDone", term: lease.term, next: granted };
  });
}

/** The waiter must want no other names, because the permission of a release is checked only for the released names. */
function mayHandOver(from: Acquisition, to: Acquisition): boolean {
  return to.session === from.session && to.names.every((name) => from.names.includes(name));
}

/**
 * Ends a grant that its holder has lost. The lock delay applies, as it does after an expiry, because the holder's work
 * was interrupted.
 */
function loseLease(context: ApplyContext, lease: LeaseRef): CommandResult {
  return withOwnGrant(context, lease, (grant) => {
    drop(context, grant, grant.ending === "none" ? "lost" : grant.ending);
  });
}

function updateLease(context: ApplyContext, { lease, data, format }: Describe): CommandResult {
  return withOwnGrant(context, lease, (grant) => {
    const refusal = leaseQuotaRefusal(context, data.length - grant.data.length);
    if (refusal === undefined) replaceGrant(context, { ...grant, data, format });
    return refusal;
  });
}

function breakLease(context: ApplyContext, command: Break): CommandResult {
  const lease = leaseOf(context.state, command.name);
  const isMeant = ({ term }: Acquisition | LeaseState): boolean => term === (command.ifTerm ?? term);
  const grants = lease.grants.filter(isMeant);
  if (lease.delayMs > 0 && isMeant(lease)) endDelay(context, lease);
  else if (grants.length === 0) return notHeld(lease);
  for (const grant of grants) breakGrant(context, grant, command);
  return { kind: "leaseDone", term: lease.term };
}

function breakGrant(context: ApplyContext, grant: Acquisition, { afterMs, force }: Break): void {
  // An unclaimed grant can end immediately, because no client is using it.
  if (force || !grant.claimed) {
    drop(context, grant, "forced");
    if (force) endIfUnused(context, grant.session);
  } else if (grant.ending === "none") {
    if (afterMs === 0) {
      replaceGrant(context, { ...grant, ending: "revoked" });
    } else {
      replaceGrant(context, {
        ...grant,
        breakAfterMs: Math.min(afterMs, grant.breakAfterMs ?? afterMs),
        handover: true,
      });
    }
  }
}

function requestHandover(context: ApplyContext, name: string): CommandResult {
  const lease = leaseOf(context.state, name);
  if (lease.grants.length === 0) return notHeld(lease);
  for (const grant of lease.grants) markHandover(context, grant);
  return { kind: "leaseDone", term: lease.term };
}

function leaseDue(context: ApplyContext, { what, name, term }: LeaseDue): void {
  const lease = leaseOf(context.state, name);
  if (what === "grant") {
    context.touched.add(name);
    return;
  }
  if (what === "endDelay") {
    if (lease.term === term && lease.delayMs > 0) endDelay(context, lease);
    return;
  }
  const grant = grantOf(lease, term);
  if (grant === undefined) return;
  if (what === "passOn" && !grant.claimed) {
    drop(context, grant, "unclaimed");
    endIfUnused(context, grant.session);
  }
  if (what === "finish" && grant.ending !== "none") drop(context, grant, grant.ending);
  if (what === "revoke" && grant.breakAfterMs !== undefined && grant.ending === "none") {
    replaceGrant(context, { ...grant, ending: "revoked" });
  }
}

/** Records a timer's progress. Clients cannot see this progress, so the lease does not count as changed. */
function recordTimer({ state }: ApplyContext, { what, name, term, remainingMs }: TimerProgress): void {
  const lease = leaseOf(state, name);
  const isCurrent = lease.delayMs > 0 ? lease.term === term : grantOf(lease, term) !== undefined;
  if (!isCurrent) return;
  const others = lease.timers.filter((timer) => timer.term !== term);
  state.leases.set(name, { ...lease, timers: [...others, { what, term, remainingMs }] });
}

const sessionNeeded: CommandResult = {
  kind: "malformed",
  reason: "The command is malformed: lease commands require a session.",
};

function senderOf({ state, sender }: ApplyContext): Sender | undefined {
  const session = sender === undefined ? undefined : mutableSession(state, sender.session);
  if (sender === undefined || session === undefined) return undefined;
  return { id: sender.session, sequence: sender.sequence, session };
}

/** Calls `run` if the sender holds the grant with this name and term. The default result is `leaseDone`. */
function withOwnGrant(
  context: ApplyContext,
  { name, term }: LeaseRef,
  run: (grant: Acquisition) => CommandResult | undefined,
): CommandResult {
  const sender = senderOf(context);
  if (sender === undefined) return sessionNeeded;
  const lease = leaseOf(context.state, name);
  const grant = grantOf(lease, term);
  if (grant?.session !== sender.id) return notHeld(lease);
  return run(grant) ?? { kind: "leaseDone", term };
}

function notHeld({ grants }: LeaseState): CommandResult {
  return { kind: "leaseNotHeld", term: grants.at(-1)?.term ?? 0 };
}

function markHandover(context: ApplyContext, grant: Acquisition): void {
  if (!grant.handover) replaceGrant(context, { ...grant, handover: true });
}

/** Returns the distinct grants that hold any of the names. */
function grantsOf({ state }: ApplyContext, names: Acquire["names"]): ReadonlySet<Acquisition> {
  return new Set(names.flatMap((name) => leaseOf(state, name).grants));
}

/**
 * Preempts the holders of the leases in `names`, but only if `priority` exceeds all of theirs. Preempting only some
 * holders would not lead to a grant.
 */
function preempt(context: ApplyContext, names: Acquire["names"], priority: number): void {
  const grants = [...grantsOf(context, names)];
  if (!grants.every((grant) => priority > grant.priority)) return;
  for (const grant of grants) {
    // An unclaimed grant can end immediately, because no client is using it.
    if (!grant.claimed) {
      drop(context, grant, "unclaimed");
    } else if (grant.ending === "none") {
      replaceGrant(context, { ...grant, ending: "preempted", handover: true });
    }
  }
}

function unavailable(at: number, { grants: [grant] }: LeaseState): CommandResult {
  return { kind: "leaseUnavailable", at, term: grant?.term ?? 0, holder: grant?.holder ?? "" };
}

/** Reports the waiter's place in the queue in which it has the most holders and waiters ahead of it. */
function queued({ state }: ApplyContext, waiter: Acquisition): CommandResult {
  let ahead = 0;
  let before: Acquisition | undefined;
  for (const name of waiter.names) {
    const { grants, queue } = leaseOf(state, name);
    const at = queue.findLastIndex((other) => isSame(other, waiter));
    if (at + grants.length <= ahead) continue;
    ahead = at + grants.length;
    before = queue[at - 1] ?? grants[0];
  }
  if (before?.capacity !== 0 || !mayHandOver(before, waiter)) return { kind: "leaseQueued", ahead };
  return { kind: "leaseQueued", ahead, follows: before.sequence };
}

/** Bounds the number of grants that one acquire request can preempt or mark for a handover. */
function tooManyHolders(command: Acquire, leases: readonly LeaseState[]): string | undefined {
  const holders = leases.reduce((sum, { grants }) => sum + grants.length, 0);
  if (holders <= maxLeaseCapacity || !(command.preempt || command.requestHandover)) return undefined;
  return `One acquire can displace at most ${maxLeaseCapacity} holders, but these leases have ${holders}.`;
}

function limitProblem(
  { state }: ApplyContext,
  session: SessionState,
  leases: readonly LeaseState[],
): string | undefined {
  if (session.leaseNames + leases.length > maxAcquisitionsPerSession) {
    return `A session can hold or wait for at most ${maxAcquisitionsPerSession} leases. Release some first.`;
  }
  const unknown = leases.filter(({ name }) => !state.leases.has(name)).length;
  if (state.leases.size + unknown > maxLeases) {
    return `The store has ${state.leases.size} leases, and its limit is ${maxLeases}. Wait until some are released.`;
  }
  if (leases.some(({ queue }) => queue.length >= maxWaitersPerName)) {
    return `The lease has reached its limit of ${maxWaitersPerName} waiters. Try again later.`;
  }
  return undefined;
}
