/**
 * Maintains lease queues and grants on behalf of the command handlers. `settleQueues` runs at the end of each
 * entry and grants the leases that have become free.
 *
 * A waiter for several names is granted when all are free and it is first in every queue. All queues use the
 * same order, so such waiters cannot deadlock.
 */
import { type ByteString, type GrantEnd, maxIdleLeases } from "@quorate/client/protocol";
import { type Change, raisedRevision } from "./change.ts";
import { type Acquisition, comesBefore, isSame, type LeaseState } from "./leaseState.ts";
import { forgetPast, isUnclean, pastWith } from "./pastGrants.ts";
import { sessionToChange } from "./sessionToChange.ts";
import { bytesOfAcquisition, bytesOfDelay } from "./storeLimits.ts";
import type { StoreState } from "./storeState.ts";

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
export function enqueue(change: Change, acquisition: Acquisition): void {
  for (const name of acquisition.names) {
    const lease = leaseOf(change.state, name);
    // This is the only way for an idle lease to become active again.
    change.state.idleLeases.delete(idleKey(lease));
    const at = firstAfter(lease.queue, acquisition);
    update(change, { ...lease, queue: lease.queue.toSpliced(at, 0, acquisition) });
  }
  keep(change, acquisition);
}

/** Updates the fields of an existing grant. */
export function replaceGrant(change: Change, acquisition: Acquisition): void {
  for (const name of acquisition.names) {
    update(change, { ...leaseOf(change.state, name), grant: acquisition });
  }
  keep(change, acquisition);
}

/** Removes a waiter or ends a grant. An unclean end starts the lock delay. */
export function drop(change: Change, acquisition: Acquisition, end: GrantEnd): void {
  forget(change, acquisition);
  for (const name of acquisition.names) {
    const lease = leaseOf(change.state, name);
    if (isSame(lease.grant, acquisition)) {
      const delayMs = isUnclean(end) ? acquisition.lockDelayMs : 0;
      const past = pastWith(change.state, lease, acquisition, end);
      update(change, { ...lease, grant: undefined, delayMs, past });
      change.ended.push({ name, end });
    } else {
      update(change, { ...lease, queue: lease.queue.filter((place) => !isSame(place, acquisition)) });
    }
  }
}

/** Like `drop` for many acquisitions, but scans each queue only once. */
export function dropAll(change: Change, gone: readonly Acquisition[], end: GrantEnd): void {
  const places = new Map<ByteString, Set<number>>();
  for (const acquisition of gone) {
    if (acquisition.term > 0) {
      drop(change, acquisition, end);
      continue;
    }
    forget(change, acquisition);
    for (const name of acquisition.names) {
      const tickets = places.get(name) ?? new Set();
      places.set(name, tickets.add(acquisition.ticket));
    }
  }
  for (const [name, tickets] of places) {
    const lease = leaseOf(change.state, name);
    update(change, { ...lease, queue: lease.queue.filter(({ ticket }) => !tickets.has(ticket)) });
  }
}

export function endDelay(change: Change, lease: LeaseState): void {
  update(change, { ...lease, delayMs: 0 });
}

/** Grants the changed leases to their next waiters if possible, and evicts the oldest idle leases. */
export function settleQueues(change: Change): void {
  const { state, touched } = change;
  if (touched.size === 0) return;
  for (const name of [...touched].sort()) grantNext(change, leaseOf(state, name));
  for (const name of touched) {
    const lease = leaseOf(state, name);
    if (isFree(lease)) rest(state, lease);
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
function rest(state: StoreState, lease: LeaseState): void {
  if (lease.term > 0) state.idleLeases.set(idleKey(lease), lease.name);
  else state.leases.delete(lease.name);
}

/** Returns whether all of the waiter's names are available and it is first in each queue. */
export function isItsTurn(state: Pick<StoreState, "leases" | "graceMs">, waiter: Acquisition): boolean {
  if (state.graceMs > 0) return false;
  return waiter.names.every((name) => {
    const { grant, delayMs, queue } = leaseOf(state, name);
    return grant === undefined && delayMs === 0 && isSame(queue[0], waiter);
  });
}

function grantNext(change: Change, { queue }: LeaseState): void {
  const first = queue[0];
  if (first === undefined || !isItsTurn(change.state, first)) return;
  const leases = first.names.map((name) => leaseOf(change.state, name));
  // An immediate grant needs no claim, because the response to the acquire reports it.
  const grant: Acquisition = {
    ...first,
    term: raisedRevision(change),
    claimed: first.ticket === change.index,
  };
  for (const lease of leases) {
    update(change, {
      ...lease,
      term: grant.term,
      transitions: lease.transitions + 1,
      grant,
      queue: lease.queue.slice(1),
    });
  }
  keep(change, grant);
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

function update({ state, index, touched }: Change, lease: LeaseState): void {
  state.leaseBytes += bytesOfDelay(lease) - bytesOfDelay(leaseOf(state, lease.name));
  state.leases.set(lease.name, { ...lease, changed: index });
  touched.add(lease.name);
}

function keep(change: Change, acquisition: Acquisition): void {
  const session = sessionToChange(change.state, acquisition.session);
  if (session === undefined) return;
  const previous = session.acquisitions.get(acquisition.sequence);
  if (previous !== undefined) change.state.leaseBytes -= bytesOfAcquisition(previous);
  else session.leaseNames += acquisition.names.length;
  change.state.leaseBytes += bytesOfAcquisition(acquisition);
  session.acquisitions.set(acquisition.sequence, acquisition);
  session.version = change.index;
  change.sessions.add(acquisition.session);
}

function forget(change: Change, acquisition: Acquisition): void {
  change.state.leaseBytes -= bytesOfAcquisition(acquisition);
  const session = sessionToChange(change.state, acquisition.session);
  if (session === undefined) return;
  if (session.acquisitions.delete(acquisition.sequence)) session.leaseNames -= acquisition.names.length;
  session.version = change.index;
  change.sessions.add(acquisition.session);
}
