/**
 * The transitions of the leader and the deposed leader. They choose the order of events, and the product's functions in
 * `sessionTracker.ts` make every decision.
 */

import { answered, applyNext, confirmed, isSameFlight, updateLeaseTimer } from "./entries.ts";
import type { Model } from "./model.ts";
import { name } from "./stores.ts";
import type { Arrival, QuorumCheck } from "./trackers.ts";
import type { Deposed, Leader, PendingKeepAlive, World } from "./world.ts";

export type Add = (label: string, make: () => World) => void;

const clientNames = ["A", "B"];

export function addLeaderSteps(model: Model, world: World, add: Add): void {
  const { leader, pending } = world;
  addArrivals(model, world, add);
  for (const keeping of leader.keeping) addKeepAliveResults(model, world, keeping, add);
  if (leader.isSettled) {
    if (pending.length > 0) {
      const [first, ...rest] = pending;
      const { label } = model.stores.commands[first!.command]!;
      add(`${label} is committed`, () => applyNext(model, { ...world, pending: rest }, first!));
    }
    addSweeps(model, world, add);
    addTimer(model, world, add);
    addTimerProgress(model, world, add);
    addBreak(model, world, add);
  } else {
    add(`the leader of term ${leader.term} has applied its no-op`, () => settled(model, world));
  }
  addElection(model, world, add);
  if (world.deposed !== undefined) addDeposedResults(model, world, world.deposed, add);
}

function addArrivals(model: Model, world: World, add: Add): void {
  const { leader, budget } = world;
  for (const request of world.requests) {
    const { client, sent } = request;
    if (leader.keeping.some((one) => one.client === client)) continue;
    const keeping: PendingKeepAlive = { client, sent, arrived: world.now, stage: "arrived" };
    const tracker = model.trackers.arrive(leader.tracker, client);
    const next = { ...world, leader: { ...leader, tracker, keeping: [...leader.keeping, keeping] } };
    const label = `${clientNames[client]}'s keep-alive of ${sent} arrives`;
    add(label, () => ({ ...next, requests: world.requests.filter((one) => !isSameFlight(one, request)) }));
    if (budget.duplicates === 0) continue;
    add(`${label} and is duplicated`, () => {
      return { ...next, budget: { ...budget, duplicates: budget.duplicates - 1 } };
    });
  }
}

/**
 * A batch that does not confirm the keep-alive, and a renewal that fails without confirming it, are left out. They act
 * like a keep-alive that never arrives.
 */
function addKeepAliveResults(model: Model, world: World, keeping: PendingKeepAlive, add: Add): void {
  const { trackers } = model;
  const { leader, store } = world;
  if (keeping.stage === "logged" || !leader.isSettled) return;
  const label = `${clientNames[keeping.client]}'s keep-alive of ${keeping.sent} passes its quorum check`;
  const alone = trackers.decide(leader.tracker, store, keeping, "leader");
  if (alone.result === "alive") model.probes.add("a renewal outside the log");
  if (alone.result === "log") {
    add(`${label} and is logged`, () => withLoggedRenewal(model, world, keeping, alone.tracker));
    const failed = trackers.decideLogged(alone.tracker, store, keeping, "none");
    if (failed.result === "alive") {
      add(`${label}, but its renewal fails`, () => answered(model, world, keeping, failed));
    }
  } else {
    add(`${label} and is handled`, () => answered(model, world, keeping, alone));
  }
  const batched = trackers.decideInBatch(leader.tracker, store, keeping, "leader");
  const isSame = alone.result === batched.result && alone.tracker === batched.tracker;
  if (batched.result !== "alive" || isSame) return;
  add(`${label} and is handled in a batch`, () => answered(model, world, keeping, batched));
}

function withLoggedRenewal(model: Model, world: World, one: PendingKeepAlive, tracker: number): World {
  const { leader, pending } = world;
  const session = model.stores.sessions[one.client]!;
  const label = `a renewal of ${clientNames[one.client]}`;
  const command = model.stores.command(label, { kind: "renewSessions", sessions: [session] });
  const keeping = leader.keeping.map((other) =>
    other === one ? { ...one, stage: "logged" as const } : other,
  );
  const entry = { command, term: leader.term };
  return { ...world, leader: { ...leader, tracker, keeping }, pending: [...pending, entry] };
}

/** A deposed leader confirms a keep-alive that it read before the election, or one that reaches it afterwards. */
function addDeposedResults(model: Model, world: World, deposed: Deposed, add: Add): void {
  const later = world.requests.filter(({ client }) => deposed.confirmsLater.includes(client));
  for (const flight of [...deposed.confirms, ...later]) {
    const { client, sent } = flight;
    add(`${clientNames[client]}'s keep-alive of ${sent} is handled by the deposed leader`, () => {
      model.probes.add("a renewal by a deposed leader");
      const rest = unlessSilent({ ...deposed, confirms: deposed.confirms.filter((one) => one !== flight) });
      return confirmed(model, { ...world, deposed: rest }, deposed.store, client, sent);
    });
  }
}

function addSweeps(model: Model, world: World, add: Add): void {
  const { leader, now, store, pending } = world;
  for (const [client, ttlMs] of model.ttlsMs.entries()) {
    // Progress records of a session that outlives the exploration only multiply the states.
    if (ttlMs > model.bound.ticks * model.tickMs) continue;
    for (const action of ["expired", "idle"] as const) {
      const { tracker, result } = model.trackers.start(leader.tracker, store, client, action, now);
      if (result === undefined) continue;
      const idleMs = result.kind === "recordIdleTimes" ? result.sessions[0]!.idleMs : undefined;
      if (idleMs === model.tickMs) model.probes.add("an early record");
      const what = idleMs === undefined ? "an expiry" : `a progress record of ${idleMs} ms`;
      const { renewals } = result.sessions[0]!;
      const label = `${what} of ${clientNames[client]} after ${renewals} renewals, by the leader of ${result.leaderTerm}`;
      const command = model.stores.command(label, result);
      add(`${label} is proposed`, () => {
        return {
          ...world,
          leader: { ...leader, tracker },
          pending: [...pending, { command, term: leader.term }],
        };
      });
      // A refused proposal normally restores the tracker, and then adds no state.
      const refused = model.trackers.finish(tracker, store, command, "none", now);
      if (refused === leader.tracker) continue;
      add(`${label} is refused`, () => ({ ...world, leader: { ...leader, tracker: refused } }));
    }
  }
}

function addTimer(model: Model, world: World, add: Add): void {
  const { leader, now, pending } = world;
  const { timer, term } = leader;
  if (timer === undefined || timer.isProposed || timer.due > now) return;
  const next = { ...leader, timer: { ...timer, isProposed: true } };
  const entry = { command: timer.command, term };
  model.probes.add(timer.what);
  add(`${model.stores.commands[timer.command]!.label} is proposed`, () => {
    return { ...world, leader: next, pending: [...pending, entry] };
  });
}

/** Any leader with a successor may record a timer here. The product does so only for inherited timers. */
function addTimerProgress(model: Model, world: World, add: Add): void {
  const { leader, now, pending, budget } = world;
  const command = leader.timer?.progress.get(now);
  if (budget.elections === 0 || command === undefined) return;
  if (pending.some((entry) => model.stores.commands[entry.command]!.command.kind === "recordTimers")) return;
  model.probes.add("timer progress");
  add(`${model.stores.commands[command]!.label} is proposed`, () => {
    return { ...world, pending: [...pending, { command, term: leader.term }] };
  });
}

/** An administrator breaks the lease without force. */
function addBreak(model: Model, world: World, add: Add): void {
  const { budget, leader, pending } = world;
  if (budget.breaks === 0) return;
  const command = model.stores.command("a break", { kind: "breakLease", name, afterMs: 0, force: false });
  add("a break is appended", () => {
    const less = { ...budget, breaks: budget.breaks - 1 };
    return { ...world, pending: [...pending, { command, term: leader.term }], budget: less };
  });
}

function settled(model: Model, world: World): World {
  let next: World = { ...world, pending: [] };
  for (const entry of world.pending) next = applyNext(model, next, entry);
  const { leader, now, store } = next;
  // `LeaderTerm` stops asking for a read point once the tracker has begun.
  const { tracker } = model.countsUnconfirmed
    ? leader
    : model.trackers.begin(leader.tracker, store, "leader", now);
  return { ...next, leader: updateLeaseTimer(model, { ...leader, tracker, isSettled: true }, store, now) };
}

/**
 * Any prefix of the uncommitted entries may survive an election. Any pending keep-alive may have passed its
 * quorum check just before, and be answered later.
 */
function addElection(model: Model, world: World, add: Add): void {
  const { leader, pending, budget, store, storeBefore, now } = world;
  if (budget.elections === 0 || !leader.isSettled) return;
  const term = leader.term + 1;
  const fresh = model.trackers.create(term, model.previousTermMs);
  const deposed = depose(model, world);
  for (let survivors = 0; survivors <= pending.length; survivors += 1) {
    // The first quorum check of the new leader fails, possibly before it has applied the last committed entry.
    for (const applied of model.countsUnconfirmed ? [store, storeBefore] : [store]) {
      const { tracker } = model.trackers.begin(fresh, applied, "failed", now);
      const next: Leader = { term, isSettled: false, tracker, keeping: [], timer: undefined };
      add(`a new leader is elected in term ${term}, with ${survivors} of ${pending.length} entries`, () => ({
        ...world,
        pending: pending.slice(0, survivors),
        leader: next,
        deposed,
        budget: { ...budget, elections: budget.elections - 1 },
      }));
    }
  }
}

/**
 * Asks the product what the old leader would still confirm. In the worst case, its proposals end with an unknown
 * outcome before `SessionExpirer` learns that the term is over.
 */
function depose(model: Model, { leader, pending, store, now }: World): Deposed | undefined {
  const { trackers } = model;
  let { tracker } = leader;
  for (const { command } of pending) tracker = trackers.finish(tracker, store, command, "unknown", now);
  const isConfirmed = (one: Arrival, check: QuorumCheck): boolean =>
    trackers.decide(tracker, store, one, check).result === "alive" ||
    trackers.decideInBatch(tracker, store, one, check).result === "alive";
  const confirms = leader.keeping
    .filter((one) => {
      if (one.stage === "arrived") return isConfirmed(one, "leader");
      return trackers.decideLogged(tracker, store, one, "unknown").result === "alive";
    })
    .map(({ client, sent }) => ({ client, sent, term: 0 }));
  const confirmsLater = [0, 1].filter((client) => {
    const later = { client, arrived: now };
    return isConfirmed(later, "failed") || isConfirmed(later, "follower");
  });
  return unlessSilent({ store, confirms, confirmsLater });
}

/** Returns undefined if the deposed leader has nothing left to confirm. */
export function unlessSilent(deposed: Deposed): Deposed | undefined {
  return deposed.confirms.length + deposed.confirmsLater.length === 0 ? undefined : deposed;
}
