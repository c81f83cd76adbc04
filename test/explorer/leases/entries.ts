/**
 * Applies committed entries to the store, the leader's session tracking and the clients, and checks their
 * invariants.
 */

import { LeaseViolation, type Model } from "./model.ts";
import type { Decided } from "./trackers.ts";
import type { Client, Flight, Leader, PendingKeepAlive, World } from "./world.ts";

export interface Pending {
  readonly command: number;
  readonly term: number;
}

/** Commits and applies an entry on the leader. Only entries of its own term affect its session tracking. */
export function applyNext(model: Model, world: World, entry: Pending): World {
  const { stores } = model;
  const { store, result } = stores.apply(world.store, entry.command, entry.term);
  const { command, client, sequence } = stores.commands[entry.command]!;
  checkGrant(model, world.store, store);
  if (command.kind === "expireSessions") checkEnds(model, world, store);
  let next: World = { ...world, store, storeBefore: beforeOf(model, world) };
  if (client >= 0 && world.clients[client]!.awaits === sequence) {
    const term = "term" in result ? result.term : 0;
    next = withClient(next, client, { reply: { kind: result.kind, term } });
  }
  if (
    result.kind === "leaseDone" &&
    result.next?.sequence === next.clients[client]?.sequence &&
    result.next
  ) {
    // The result of the release acts as the response to a claim, and may be just as late. So may a long poll.
    model.probes.add("a grant that a release claimed");
    next = withClient(next, client, {
      phase: "claiming",
      reply: { kind: "leaseDone", term: result.next.term },
    });
  }
  if (entry.term !== world.leader.term) return next;
  if (command.kind === "renewSessions") next = logged(model, next, command.sessions);
  if (command.kind === "recordIdleTimes") model.probes.add("a progress record");
  const tracker = model.trackers.finish(next.leader.tracker, store, entry.command, "applied", next.now);
  return { ...next, leader: updateLeaseTimer(model, { ...next.leader, tracker }, store, next.now) };
}

/** The previous store multiplies the states, and matters only to a leader that starts counting too early. */
function beforeOf(model: Model, { store, storeBefore }: World): number {
  return model.countsUnconfirmed ? store : storeBefore;
}

/** Decides the keep-alives that waited for this logged renewal. */
function logged(model: Model, world: World, sessions: readonly number[]): World {
  let next = world;
  for (const keeping of world.leader.keeping) {
    if (keeping.stage !== "logged" || !sessions.includes(model.stores.sessions[keeping.client]!)) continue;
    model.probes.add("a logged renewal");
    const decided = model.trackers.decideLogged(next.leader.tracker, next.store, keeping, "applied");
    next = answered(model, next, keeping, decided);
  }
  return next;
}

/** The leader responds to a keep-alive. Only a confirmation matters to the client. */
export function answered(model: Model, world: World, one: PendingKeepAlive, decided: Decided<string>): World {
  const keeping = world.leader.keeping.filter((other) => other !== one);
  const next = { ...world, leader: { ...world.leader, keeping, tracker: decided.tracker } };
  return decided.result === "alive" ? confirmed(model, next, next.store, one.client, one.sent) : next;
}

/** A keep-alive is sent, arrives and passes its quorum check within one step. */
export function renewedAtOnce(model: Model, world: World, client: number): World {
  const { trackers } = model;
  const { leader, now, store } = world;
  const keeping: PendingKeepAlive = { client, sent: now, arrived: now, stage: "arrived" };
  const decided = trackers.decide(trackers.arrive(leader.tracker, client), store, keeping, "leader");
  if (decided.result !== "alive") throw new LeaseViolation("a session that was never idle is renewed");
  return answered(model, world, keeping, decided);
}

/** Confirms the keep-alive sent at `sent`. The response reports the session's lease in `store`. */
export function confirmed(model: Model, world: World, store: number, client: number, sent: number): World {
  const { allowedTicks } = model.holders[client]!;
  if (model.stores.session(world.store, client) === undefined && world.now < sent + allowedTicks) {
    throw new LeaseViolation("a session that has ended is not renewed");
  }
  const before = world.clients[client]!;
  const lease = model.stores.lease(store, client, before.sequence);
  const term = lease?.ending === "none" ? lease.term : 0;
  const response: Flight = { client, sent, term };
  const isNews = term > 0 && !world.responses.some((one) => isSameFlight(one, response));
  const responses = isNews ? [...world.responses, response] : world.responses;
  return withClient({ ...world, responses }, client, { confirmed: Math.max(sent, before.confirmed) });
}

export function isSameFlight(one: Flight, other: Flight): boolean {
  return one.client === other.client && one.sent === other.sent && one.term === other.term;
}

export function withClient(world: World, at: number, changes: Partial<Client>): World {
  const clients = world.clients.map((client, each) => (each === at ? { ...client, ...changes } : client));
  return { ...world, clients: clients as unknown as World["clients"] };
}

/** Models how `LeaseTimers` updates a timer: one of the same kind and term keeps running. */
export function updateLeaseTimer(model: Model, leader: Leader, store: number, now: number): Leader {
  const next = model.timers.started(store, leader.term, now, model.trackers.idleSinceMs(leader.tracker));
  const { timer } = leader;
  if (next?.what === timer?.what && next?.term === timer?.term) return leader;
  return { ...leader, timer: next };
}

function checkGrant(model: Model, before: number, after: number): void {
  const old = model.stores.grant(before);
  const next = model.stores.grant(after);
  if (next.term < old.term || (next.term === old.term && next.holder !== 0 && next.holder !== old.holder)) {
    throw new LeaseViolation("terms rise with every grant");
  }
}

/** A session must not expire while a confirmed renewal still lets its client use a lease. */
function checkEnds(model: Model, world: World, after: number): void {
  for (const [client, { confirmed: sent }] of world.clients.entries()) {
    const { session } = { session: model.stores.session(after, client) };
    if (session !== undefined || model.stores.session(world.store, client) === undefined) continue;
    model.probes.add("an expiry");
    if (sent >= 0 && model.holders[client]!.passes(sent, world.now)) {
      throw new LeaseViolation("an expiry ends no session whose confirmed deadline has not passed");
    }
  }
}
