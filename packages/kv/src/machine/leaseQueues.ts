/**
 * Maintains lease queues and grants on behalf of the command handlers. `settleQueues` runs at the end of each
 * entry and grants the leases that have become free.
 *
 * A waiter for several leases receives them when all are free and the waiter is first in every queue. All
 * queues use the same order, so such waiters cannot deadlock.
 */
import {
  type ByteString,
  type GrantEnd,
  maxIdleLeases,
  maxPastGrants,
  maxPastGrantsPerName,
  type PastGrant,
} from "@quorate/protocol";
import { bytesOfAcquisition, bytesOfDelay } from "./limits.ts";
import {
  type Acquisition,
  type ApplyContext,
  comesBefore,
  entryRevision,
  isSame,
  type LeaseState,
  mutableSession,
  type StoreState,
} from "./state.ts";

export function leaseOf(state: Pick<StoreState, "leases">, name: ByteString): LeaseState {
  const known = state.leases.get(name);
  if (known !== undefined) return known;
  return { name, term: 0, transitions: 0, changed: 0, grant: undefined, queue: [], delayMs: 0, past: [] };
}

/** Returns whether the lease has no holder, waiter or lock delay. */
export function isFree({ grant, queue, delayMs }: LeaseState): boolean {
  return grant === undefined && delayMs === 0 && queue.length === 0;
}

/** Adds the acquisition to the queue of each of its names. */
export function enqueue(context: ApplyContext, acquisition: Acquisition): void {
  for (const name of acquisition.names) {
    const lease = leaseOf(context.state, name);
    // This is the only way for an idle lease to become active again.
    context.state.idleLeases.delete(idleKey(lease));
    const at = firstAfter(lease.queue, acquisition);
    update(context, { ...lease, queue: lease.queue.toSpliced(at, 0, acquisition) });
  }
  addToSession(context, acquisition);
}

/** Updates the fields of an existing grant. */
export function replaceGrant(context: ApplyContext, acquisition: Acquisition): void {
  for (const name of acquisition.names) {
    update(context, { ...leaseOf(context.state, name), grant: acquisition });
  }
  addToSession(context, acquisition);
}

/** Removes a waiter or ends a grant. An unclean end starts the lock delay. */
export function drop(context: ApplyContext, acquisition: Acquisition, end: GrantEnd): void {
  removeFromSession(context, acquisition);
  for (const name of acquisition.names) {
    const lease = leaseOf(context.state, name);
    if (isSame(lease.grant, acquisition)) {
      const delayMs = isUnclean(end) ? acquisition.lockDelayMs : 0;
      const past = appendGrantHistory(context.state, lease, acquisition, end);
      update(context, { ...lease, grant: undefined, delayMs, past });
      context.ended.push({ name, end });
    } else {
      update(context, { ...lease, queue: lease.queue.filter((waiter) => !isSame(waiter, acquisition)) });
    }
  }
}

/** Like `drop` for many acquisitions, but scans each queue only once. */
export function dropAll(context: ApplyContext, gone: readonly Acquisition[], end: GrantEnd): void {
  const waiters = new Map<ByteString, Set<number>>();
  for (const acquisition of gone) {
    if (acquisition.term > 0) {
      drop(context, acquisition, end);
      continue;
    }
    removeFromSession(context, acquisition);
    for (const name of acquisition.names) {
      const tickets = waiters.get(name) ?? new Set();
      waiters.set(name, tickets.add(acquisition.ticket));
    }
  }
  for (const [name, tickets] of waiters) {
    const lease = leaseOf(context.state, name);
    update(context, { ...lease, queue: lease.queue.filter(({ ticket }) => !tickets.has(ticket)) });
  }
}

export function endDelay(context: ApplyContext, lease: LeaseState): void {
  update(context, { ...lease, delayMs: 0 });
}

/** Grants the changed leases to their next waiters if possible, and evicts the oldest idle leases. */
export function settleQueues(context: ApplyContext): void {
  const { state, touched } = context;
  if (touched.size === 0) return;
  for (const name of [...touched].sort()) grantNext(context, leaseOf(state, name));
  for (const name of touched) {
    const lease = leaseOf(state, name);
    if (isFree(lease)) markIdle(state, lease);
  }
  while (state.idleLeases.size > maxIdleLeases) {
    const [key, name] = state.idleLeases.getPairOrNextHigher("") as [ByteString, ByteString];
    state.idleLeases.delete(key);
    forgetPast(state, leaseOf(state, name));
    state.leases.delete(name);
  }
}

/** Sorts by last change and then by name, which makes the eviction order deterministic. */
export function idleKey({ name, changed }: LeaseState): ByteString {
  return String(changed).padStart(16, "0") + name;
}

/** Keeps a free lease until it is evicted. A lease that was never granted is deleted immediately. */
function markIdle(state: StoreState, lease: LeaseState): void {
  if (lease.term > 0) state.idleLeases.set(idleKey(lease), lease.name);
  else state.leases.delete(lease.name);
}

/** Returns whether all of the waiter's names are available and it is first in each queue. */
export function canGrant(state: Pick<StoreState, "leases" | "graceMs">, waiter: Acquisition): boolean {
  if (state.graceMs > 0) return false;
  return waiter.names.every((name) => {
    const { grant, delayMs, queue } = leaseOf(state, name);
    return grant === undefined && delayMs === 0 && isSame(queue[0], waiter);
  });
}

function grantNext(context: ApplyContext, { queue }: LeaseState): void {
  const first = queue[0];
  if (first === undefined || !canGrant(context.state, first)) return;
  const leases = first.names.map((name) => leaseOf(context.state, name));
  // An immediate grant needs no claim, because the response to the acquire reports it.
  const grant: Acquisition = {
    ...first,
    term: entryRevision(context),
    claimed: first.ticket === context.index,
  };
  for (const lease of leases) {
    update(context, {
      ...lease,
      term: grant.term,
      transitions: lease.transitions + 1,
      grant,
      queue: lease.queue.slice(1),
    });
  }
  addToSession(context, grant);
}

function firstAfter(queue: readonly Acquisition[], acquisition: Acquisition): number {
  let [low, high] = [0, queue.length];
  while (low < high) {
    const middle = Math.floor((low + high) / 2);
    if (comesBefore(queue[middle] as Acquisition, acquisition)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function update({ state, index, touched }: ApplyContext, lease: LeaseState): void {
  state.leaseBytes += bytesOfDelay(lease) - bytesOfDelay(leaseOf(state, lease.name));
  state.leases.set(lease.name, { ...lease, changed: index });
  touched.add(lease.name);
}

function addToSession(context: ApplyContext, acquisition: Acquisition): void {
  const session = mutableSession(context.state, acquisition.session);
  if (session === undefined) return;
  const previous = session.acquisitions.get(acquisition.sequence);
  if (previous !== undefined) context.state.leaseBytes -= bytesOfAcquisition(previous);
  else session.leaseNames += acquisition.names.length;
  context.state.leaseBytes += bytesOfAcquisition(acquisition);
  session.acquisitions.set(acquisition.sequence, acquisition);
  session.version = context.index;
  context.sessions.add(acquisition.session);
}

function removeFromSession(context: ApplyContext, acquisition: Acquisition): void {
  context.state.leaseBytes -= bytesOfAcquisition(acquisition);
  const session = mutableSession(context.state, acquisition.session);
  if (session === undefined) return;
  if (session.acquisitions.delete(acquisition.sequence)) session.leaseNames -= acquisition.names.length;
  session.version = context.index;
  context.sessions.add(acquisition.session);
}

/** Returns whether the grant ended before its holder could finish its work. */
export function isUnclean(end: GrantEnd): boolean {
  return end === "expired" || end === "revoked" || end === "preempted" || end === "lost";
}

/**
 * Returns the lease's grant history with this grant appended. Each lease keeps its most recent grants, or
 * only this one if the store has reached `maxPastGrants`.
 */
export function appendGrantHistory(
  state: StoreState,
  { past }: LeaseState,
  { term, session, holder }: Acquisition,
  end: GrantEnd,
): readonly PastGrant[] {
  const kept = state.pastGrants < maxPastGrants ? maxPastGrantsPerName : 1;
  const next = [...past, { term, session, holder, toRevision: state.revision, end }].slice(-kept);
  state.pastGrants += next.length - past.length;
  return next;
}

export function forgetPast(state: StoreState, { past }: LeaseState): void {
  state.pastGrants -= past.length;
}
