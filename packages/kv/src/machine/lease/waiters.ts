/**
 * Maintains the waiters and the grants of each lease on behalf of the command handlers. `grantToWaiters` runs at the
 * end of each command and grants the leases that have become free.
 *
 * If a waiter has requested several leases, it receives them when all are free and it is first in every queue. All
 * queues use the same order, so such waiters cannot deadlock.
 *
 * Only the first waiter can get a grant. Requests for a shared grant therefore cannot starve a request for an exclusive
 * grant. A command makes at most one grant per lease. This limit bounds the work per command. It also keeps lease terms
 * unique, because the term of a grant is the revision of the command. If a shared lease has room for more holders, the
 * next claim or the leader's `grant` timer triggers the next grant.
 */
import { invariant, partitionPoint } from "@quorate/base/pure";
import {
  type ByteString,
  type GrantEnd,
  maxIdleLeases,
  maxPastGrants,
  maxPastGrantsPerName,
  type PastGrant,
} from "@quorate/protocol";
import { countAcquisition, countDelay } from "../quota/limits.ts";
import {
  type Acquisition,
  type ApplyContext,
  comesBefore,
  entryRevision,
  isSame,
  type LeaseState,
  mutableSession,
  type StoreState,
} from "../state/store.ts";

export function leaseOf(state: Pick<StoreState, "leases">, name: ByteString): LeaseState {
  const known = state.leases.get(name);
  if (known !== undefined) return known;
  return {
    name,
    term: 0,
    transitions: 0,
    changed: 0,
    grants: [],
    queue: [],
    delayMs: 0,
    delayOwner: 0,
    timers: [],
    past: [],
  };
}

/** Returns whether the lease has no holder, waiter or lock delay. */
export function isFree({ grants, queue, delayMs }: LeaseState): boolean {
  return grants.length === 0 && delayMs === 0 && queue.length === 0;
}

/** Returns whether the holders and the lock delay allow another grant. `capacity` is 0 for an exclusive grant. */
export function hasRoom({ grants, delayMs }: LeaseState, capacity: number): boolean {
  if (grants[0] === undefined) return delayMs === 0;
  return grants[0].capacity > 0 && grants.length < capacity;
}

/** Adds the acquisition to the queue of each of its names. */
export function addWaiter(context: ApplyContext, acquisition: Acquisition): void {
  for (const name of acquisition.names) {
    const lease = leaseOf(context.state, name);
    const at = partitionPoint(0, lease.queue.length, (n) =>
      comesBefore(lease.queue[n] as Acquisition, acquisition),
    );
    update(context, lease, { queue: lease.queue.toSpliced(at, 0, acquisition) });
  }
  addToSession(context, acquisition);
}

/** Updates the fields of an existing grant. */
export function replaceGrant(context: ApplyContext, acquisition: Acquisition): void {
  for (const name of acquisition.names) {
    const lease = leaseOf(context.state, name);
    update(context, lease, { grants: lease.grants.with(slotOf(lease, acquisition), acquisition) });
  }
  addToSession(context, acquisition);
}

/** Removes a waiter or ends a grant. If the holder's work was interrupted (see `isUnclean`), the lock delay starts. */
export function drop(context: ApplyContext, acquisition: Acquisition, end: GrantEnd): void {
  removeFromSession(context, acquisition);
  for (const name of acquisition.names) {
    const lease = leaseOf(context.state, name);
    if (acquisition.term > 0) {
      const delayMs = isUnclean(end) ? acquisition.lockDelayMs : 0;
      const past = appendGrantHistory(context, lease, acquisition, end);
      const grants = lease.grants.toSpliced(slotOf(lease, acquisition), 1);
      const timers = lease.timers.filter(({ term }) => term !== acquisition.term);
      update(context, lease, {
        grants,
        timers,
        delayMs,
        delayOwner: delayMs > 0 ? acquisition.owner : 0,
        past,
      });
      context.ended.push({ name, end });
    } else {
      dequeue(context, lease, new Set([acquisition]));
    }
  }
}

/** Like `drop` for many acquisitions, but scans each queue only once. */
export function dropAll(context: ApplyContext, gone: readonly Acquisition[], end: GrantEnd): void {
  const waiters = new Map<ByteString, Set<Acquisition>>();
  for (const acquisition of gone) {
    if (acquisition.term > 0) {
      drop(context, acquisition, end);
      continue;
    }
    removeFromSession(context, acquisition);
    for (const name of acquisition.names) {
      waiters.set(name, (waiters.get(name) ?? new Set()).add(acquisition));
    }
  }
  for (const [name, ofName] of waiters) dequeue(context, leaseOf(context.state, name), ofName);
}

function dequeue(context: ApplyContext, lease: LeaseState, waiters: ReadonlySet<Acquisition>): void {
  const queue = lease.queue.filter((waiter) => !waiters.has(waiter));
  invariant(queue.length === lease.queue.length - waiters.size, "a waiter is in each of its queues once");
  update(context, lease, { queue });
}

export function endDelay(context: ApplyContext, lease: LeaseState): void {
  update(context, lease, { delayMs: 0, delayOwner: 0, timers: [] });
}

/**
 * For each lease that this command changed, grants the lease to the next waiter if possible. Then evicts the oldest
 * idle leases if there are more than `maxIdleLeases`.
 */
export function grantToWaiters(context: ApplyContext): void {
  const { state, touched } = context;
  if (touched.size === 0) return;
  for (const name of [...touched].sort()) {
    const lease = leaseOf(state, name);
    if (isFree(lease)) markIdle(state, lease);
    else grantNext(context, lease);
  }
  while (state.idleLeases.size > maxIdleLeases) {
    const [key, name] = state.idleLeases.getPairOrNextHigher("") as [ByteString, ByteString];
    state.idleLeases.delete(key);
    const lease = leaseOf(state, name);
    invariant(isFree(lease), "an idle lease has no holder, waiter or lock delay");
    forgetPast(state, lease);
    state.leases.delete(name);
  }
}

/**
 * Returns the lease's key in `idleLeases`. These keys sort by last change and then by name, which makes the eviction
 * order deterministic.
 */
export function idleKey({ name, changed }: LeaseState): ByteString {
  return String(changed).padStart(16, "0") + name;
}

/** Keeps a free lease until it is evicted. A lease that was never granted is deleted immediately. */
function markIdle(state: StoreState, lease: LeaseState): void {
  if (lease.term > 0) state.idleLeases.set(idleKey(lease), lease.name);
  else state.leases.delete(lease.name);
}

/** Returns whether every lease that the waiter requested is available and the waiter is first in each queue. */
export function canGrant(state: Pick<StoreState, "leases" | "graceMs">, waiter: Acquisition): boolean {
  if (state.graceMs > 0) return false;
  return waiter.names.every((name) => {
    const lease = leaseOf(state, name);
    return hasRoom(lease, waiter.capacity) && isSame(lease.queue[0], waiter);
  });
}

function grantNext(context: ApplyContext, { queue: [first], term }: LeaseState): void {
  if (first !== undefined && term !== context.revision && canGrant(context.state, first)) {
    grantTo(context, first);
  }
}

/**
 * Grants the leases that `first` requested. `first` is usually the first waiter in the queue. It can also be a request
 * to downgrade an exclusive grant, or an acquire request that does not need to wait.
 */
export function grantTo(context: ApplyContext, first: Acquisition, isClaimed = false): void {
  const leases = first.names.map((name) => leaseOf(context.state, name));
  // An immediate grant needs no claim, because the client learns of the grant from the response to its acquire request.
  const grant: Acquisition = {
    ...first,
    term: entryRevision(context),
    claimed: isClaimed || isSame(context.sender, first),
    fromMs: context.timeMs,
    handover: first.handover || leases.some(({ queue }) => queue.some((waiter) => asksFor(waiter, first))),
  };
  for (const lease of leases) {
    invariant(hasRoom(lease, grant.capacity), "a lease is granted only if it has room");
    invariant(grant.term > (lease.grants.at(-1)?.term ?? 0), "the terms of a lease's grants ascend");
    update(context, lease, {
      term: grant.term,
      transitions: lease.transitions + 1,
      grants: [...lease.grants, grant],
      queue: isSame(lease.queue[0], first) ? lease.queue.slice(1) : lease.queue,
    });
  }
  addToSession(context, grant);
}

/** Candidates of equal priority all request handovers, so they would pass the leadership around forever. */
export function asksFor(waiter: Acquisition, holder: Acquisition): boolean {
  if (!waiter.requestHandover || isSame(waiter, holder)) return false;
  return waiter.isElection ? waiter.priority > holder.priority : waiter.priority >= holder.priority;
}

function slotOf({ grants }: LeaseState, { term }: Acquisition): number {
  const at = partitionPoint(0, grants.length, (n) => (grants[n] as Acquisition).term < term);
  invariant(grants[at]?.term === term, "a grant is in each of its leases");
  return at;
}

/** Replaces the current record of a lease. Copying each field by name is several times faster than object spread. */
function update(
  { state, index, touched }: ApplyContext,
  lease: LeaseState,
  changes: Partial<LeaseState>,
): void {
  const next: LeaseState = {
    name: lease.name,
    term: changes.term ?? lease.term,
    transitions: changes.transitions ?? lease.transitions,
    changed: index,
    grants: changes.grants ?? lease.grants,
    queue: changes.queue ?? lease.queue,
    delayMs: changes.delayMs ?? lease.delayMs,
    delayOwner: changes.delayOwner ?? lease.delayOwner,
    timers: changes.timers ?? lease.timers,
    past: changes.past ?? lease.past,
  };
  if (isFree(lease)) state.idleLeases.delete(idleKey(lease));
  countDelay(state, lease, -1);
  countDelay(state, next, 1);
  state.leases.set(lease.name, next);
  touched.add(lease.name);
}

function addToSession(context: ApplyContext, acquisition: Acquisition): void {
  const session = mutableSession(context.state, acquisition.session);
  if (session === undefined) return;
  const previous = session.acquisitions.get(acquisition.sequence);
  if (previous !== undefined) countAcquisition(context.state, previous, -1);
  else session.leaseNames += acquisition.names.length;
  countAcquisition(context.state, acquisition, 1);
  session.acquisitions.set(acquisition.sequence, acquisition);
  session.version = context.index;
  context.sessions.add(acquisition.session);
}

function removeFromSession(context: ApplyContext, acquisition: Acquisition): void {
  countAcquisition(context.state, acquisition, -1);
  const session = mutableSession(context.state, acquisition.session);
  if (session === undefined) return;
  if (session.acquisitions.delete(acquisition.sequence)) session.leaseNames -= acquisition.names.length;
  session.version = context.index;
  context.sessions.add(acquisition.session);
}

/** Returns whether the grant ended before its holder could finish its work. */
export function isUnclean(end: GrantEnd): boolean {
  return ["expired", "revoked", "preempted", "lost", "crashed", "disconnected"].includes(end);
}

/**
 * Returns the lease's grant history with this grant appended. Each lease normally keeps its `maxPastGrantsPerName` most
 * recent grants. If the store has reached `maxPastGrants`, the lease keeps only this grant.
 */
export function appendGrantHistory(
  { state, timeMs }: ApplyContext,
  { past }: LeaseState,
  { term, session, holder, capacity, fromMs }: Acquisition,
  end: GrantEnd,
): readonly PastGrant[] {
  const kept = state.pastGrants < maxPastGrants ? maxPastGrantsPerName : 1;
  // Keep the end time at or after the start time, because a new leader's clock may be behind the old leader's.
  const toMs = Math.max(fromMs, timeMs);
  const ended = {
    term,
    session,
    holder,
    toRevision: state.revision,
    end,
    shared: capacity > 0,
    fromMs,
    toMs,
  };
  const next = [...past, ended].slice(-kept);
  state.pastGrants += next.length - past.length;
  return next;
}

export function forgetPast(state: StoreState, { past }: LeaseState): void {
  state.pastGrants -= past.length;
}
