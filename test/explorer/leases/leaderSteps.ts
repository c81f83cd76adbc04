/**
 * The transitions of the leader and the deposed leader. They model `SessionExpirer`, and `mirrored` lists the
 * corresponding source lines.
 */

import { applyNext, confirmed, isSameFlight, seen, updateLeaseTimer } from "./entries.ts";
import type { Model } from "./model.ts";
import { name } from "./stores.ts";
import { never, trackerOf, untracked, withTracked } from "./tracker.ts";
import { type Deadlines, type Leader, leaderText, type PendingKeepAlive, type World } from "./world.ts";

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
  for (const keeping of world.deposed?.leader.keeping ?? []) addDeposedResult(model, world, keeping, add);
}

function addArrivals(model: Model, world: World, add: Add): void {
  for (const request of world.requests) {
    const { client, sent } = request;
    const arrive = (leader: Leader): Leader => {
      const keeping: PendingKeepAlive = { client, sent, arrived: world.now, stage: "arrived" };
      return { ...leader, keeping: [...leader.keeping, keeping] };
    };
    const rest = world.requests.filter((one) => !isSameFlight(one, request));
    const label = `${clientNames[client]}'s keep-alive of ${sent} arrives`;
    const isBusy = ({ keeping }: Leader): boolean => keeping.some((one) => one.client === client);
    if (!isBusy(world.leader)) {
      add(label, () => ({ ...world, requests: rest, leader: arrive(world.leader) }));
      const { budget } = world;
      if (budget.duplicates > 0) {
        const less = { ...budget, duplicates: budget.duplicates - 1 };
        add(`${label} and is duplicated`, () => ({ ...world, leader: arrive(world.leader), budget: less }));
      }
    }
    const { deposed } = world;
    if (deposed !== undefined && model.breaks("no quorum check") && !isBusy(deposed.leader)) {
      add(`${label} at the deposed leader`, () => {
        return { ...world, requests: rest, deposed: { ...deposed, leader: arrive(deposed.leader) } };
      });
    }
  }
}

function addKeepAliveResults(model: Model, world: World, keeping: PendingKeepAlive, add: Add): void {
  const { leader } = world;
  const { client, sent, arrived, stage } = keeping;
  const label = `${clientNames[client]}'s keep-alive of ${sent}`;
  const others = leader.keeping.filter((one) => one !== keeping);
  if (stage === "logged" || !leader.isSettled) return;
  add(`${label} passes its quorum check and is handled`, () => {
    const found = model.stores.session(world.store, client);
    const { expiring, checkpointing } = leader.tracked[client]!;
    const without = { ...world, leader: { ...leader, keeping: others } };
    if (expiring && !model.breaks("confirmed while it expires")) return without;
    if (found === undefined) return without;
    const hasCheckpoint = found.idleMs > 0 || checkpointing !== never;
    if (hasCheckpoint && !model.breaks("renewed outside the log")) {
      return withLoggedRenewal(model, without, { client, sent, arrived, stage: "logged" });
    }
    model.probes.add("a renewal outside the log");
    const after = { ...without, leader: seen(model, without.leader, client, arrived) };
    return confirmed(model, after, world.store, client, sent);
  });
}

function withLoggedRenewal(model: Model, world: World, keeping: PendingKeepAlive): World {
  const session = model.stores.sessions[keeping.client]!;
  const label = `a renewal of ${clientNames[keeping.client]}`;
  const command = model.stores.command(label, { kind: "renewSessions", sessions: [session] });
  const leader = { ...world.leader, keeping: [...world.leader.keeping, keeping] };
  const next = { ...world, leader, pending: [...world.pending, { command, term: leader.term }] };
  if (!model.breaks("answered when appended")) return next;
  return confirmed(model, next, world.store, keeping.client, keeping.sent);
}

/** A deposed leader responds to a keep-alive whose quorum check succeeded before the election. */
function addDeposedResult(model: Model, world: World, keeping: PendingKeepAlive, add: Add): void {
  const { client, sent } = keeping;
  const { leader, store } = world.deposed!;
  add(`${clientNames[client]}'s keep-alive of ${sent} is handled by the deposed leader`, () => {
    const found = model.stores.session(store, client);
    const { expiring, checkpointing } = leader.tracked[client]!;
    const keeps = leader.keeping.filter((one) => one !== keeping);
    const stays = keeps.length > 0 || model.breaks("no quorum check");
    const deposed = stays ? { store, leader: { ...leader, keeping: keeps } } : undefined;
    const without = { ...world, deposed };
    // A deposed leader cannot commit a logged renewal.
    const hasCheckpoint = found !== undefined && (found.idleMs > 0 || checkpointing !== never);
    if (expiring || found === undefined || hasCheckpoint) return without;
    model.probes.add("a renewal by a deposed leader");
    return confirmed(model, without, store, client, sent);
  });
}

function addSweeps(model: Model, world: World, add: Add): void {
  const { leader, now, store } = world;
  const nowMs = now * model.tickMs;
  for (const [client, { expiryMs, checkpointMs, hasPendingKeepAlive }] of deadlinesOf(
    model,
    leader,
  ).entries()) {
    const found = model.stores.session(store, client);
    const { expiring } = leader.tracked[client]!;
    if (
      found === undefined ||
      expiring ||
      (hasPendingKeepAlive && !model.breaks("expired despite a pending keep-alive"))
    )
      continue;
    const kind = expiryMs <= nowMs ? "expireSessions" : "checkpointSessions";
    if (kind === "checkpointSessions" && checkpointMs > nowMs) continue;
    // Checkpoints of a session that outlives the exploration only multiply the states.
    if (model.ttlsMs[client]! > model.bound.ticks * model.tickMs) continue;
    const { renewals } = found;
    const session = model.stores.sessions[client]!;
    const idleMs = kind === "checkpointSessions" ? trackerOf(model, leader).idleMs(session, nowMs) : 0;
    if (idleMs === model.tickMs) model.probes.add("an early checkpoint");
    const what = kind === "checkpointSessions" ? `a checkpoint of ${idleMs} ms` : "an expiry";
    const label = `${what} of ${clientNames[client]} after ${renewals} renewals, by the leader of ${leader.term}`;
    const sessions = [{ session, renewals, idleMs }];
    const command = model.stores.command(
      label,
      kind === "checkpointSessions"
        ? { kind, leaderTerm: leader.term, sessions }
        : { kind, leaderTerm: leader.term, sessions: [{ session, renewals }] },
    );
    add(`${label} is proposed`, () => {
      const pending = [...world.pending, { command, term: leader.term }];
      const changes = kind === "expireSessions" ? { expiring: true } : { checkpointing: now };
      return { ...world, leader: withTracked(leader, client, changes), pending };
    });
  }
}

function deadlinesOf(model: Model, leader: Leader): readonly Deadlines[] {
  const text = leaderText(leader);
  const known = model.deadlines.get(text);
  if (known !== undefined) return known;
  const tracker = trackerOf(model, leader);
  const deadlines = model.stores.sessions.map((session, client): Deadlines => {
    const ttlMs = model.ttlsMs[client]!;
    const expiryMs = tracker.expiryMs(session, ttlMs);
    return {
      expiryMs,
      checkpointMs: tracker.checkpointMs(session, ttlMs),
      hasPendingKeepAlive: tracker.hasPendingKeepAlive(session),
    };
  });
  model.deadlines.set(text, deadlines);
  return deadlines;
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
  if (pending.some((entry) => model.stores.commands[entry.command]!.command.kind === "checkpointTimers"))
    return;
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
  const begun = leader.since === never ? begin(model, leader, now, store) : leader;
  return { ...next, leader: updateLeaseTimer(model, { ...begun, isSettled: true }, store, now) };
}

/** Models `SessionTracker.begin`, which reads the recorded idle times from the store. */
function begin(model: Model, leader: Leader, now: number, store: number): Leader {
  const tracked = leader.tracked.map((account, client) => {
    return { ...account, inheritedIdleMs: model.stores.session(store, client)?.idleMs ?? 0 };
  });
  return { ...leader, since: now, tracked: tracked as unknown as Leader["tracked"] };
}

/**
 * Any prefix of the uncommitted entries may survive an election. Any pending keep-alive may have passed its
 * quorum check just before, and be answered later.
 */
function addElection(model: Model, world: World, add: Add): void {
  const { leader, pending, budget, store, storeBefore, now } = world;
  if (budget.elections === 0 || !leader.isSettled) return;
  const term = leader.term + 1;
  const fresh: Leader = {
    term,
    since: never,
    isSettled: false,
    tracked: [untracked, untracked],
    keeping: [],
    timer: undefined,
  };
  const early = model.breaks("counted from the election") ? [store, storeBefore] : [undefined];
  for (let survivors = 0; survivors <= pending.length; survivors += 1) {
    for (const applied of early) {
      add(`a new leader is elected in term ${term}, with ${survivors} of ${pending.length} entries`, () => ({
        ...world,
        pending: pending.slice(0, survivors),
        leader: applied === undefined ? fresh : begin(model, fresh, now, applied),
        deposed: deposedBy(model, leader, store),
        budget: { ...budget, elections: budget.elections - 1 },
      }));
    }
  }
}

/**
 * Keeps only the state that a deposed leader needs to respond. Returns undefined if it has nothing to respond
 * to.
 */
function deposedBy(model: Model, leader: Leader, store: number): World["deposed"] {
  const skipsQuorum = model.breaks("no quorum check");
  const keeping = leader.keeping.filter(({ client, stage }) => {
    const { expiring, checkpointing } = leader.tracked[client]!;
    return stage === "arrived" && (skipsQuorum || (!expiring && checkpointing === never));
  });
  if (keeping.length === 0 && !skipsQuorum) return undefined;
  const tracked = leader.tracked.map(({ expiring, checkpointing }) => ({
    ...untracked,
    expiring,
    checkpointing,
  }));
  return {
    leader: { ...leader, tracked: tracked as unknown as Leader["tracked"], keeping, timer: undefined },
    store,
  };
}
