/**
 * Visits every state that two clients and their leaders can reach within a bound, and checks that the clients
 * never both pass `check()`. The transitions check further invariants.
 */
import { acquireBy, addClientSteps } from "./clientSteps.ts";
import { updateLeaseTimer } from "./entries.ts";
import { addLeaderSteps, unlessSilent } from "./leaderSteps.ts";
import { type BrokenRule, createModel, type LeaseBound, LeaseViolation, type Model } from "./model.ts";
import type { Subject } from "./subject.ts";
import { type Client, type Flight, Keys, type Leader, never, type World } from "./world.ts";

export interface LeaseExploration {
  readonly states: number;
  readonly transitions: number;
  /** The number of distinct store states. */
  readonly stores: number;
  readonly isComplete: boolean;
  readonly probes: ReadonlySet<string>;
  readonly violation: { readonly description: string; readonly trace: readonly string[] } | undefined;
}

interface Step {
  readonly label: string;
  readonly next: World | LeaseViolation;
}

/** Stops at the first violation that matches `finds`, so that a test does not depend on the order of the search. */
export function exploreLeases(
  subject: Subject,
  bound: LeaseBound,
  { broken, finds = /./ }: { broken?: BrokenRule | undefined; finds?: RegExp } = {},
): LeaseExploration {
  const model = createModel(subject, bound, broken);
  const keys = new Keys();
  const start = startOf(model);
  const visited = new Set<string>([keys.of(start)]);
  const path: { readonly label: string; readonly steps: Step[] }[] = [
    { label: "start", steps: stepsOf(model, start) },
  ];
  let transitions = 0;
  let violation: LeaseExploration["violation"];
  while (path.length > 0 && visited.size < bound.maxStates) {
    const step = path.at(-1)!.steps.pop();
    if (step === undefined) {
      path.pop();
      continue;
    }
    transitions += 1;
    const { label, next } = step;
    const broke = next instanceof LeaseViolation ? next.message : checkMutualExclusion(model, next);
    if (broke !== undefined) {
      if (!finds.test(broke)) continue;
      violation = { description: broke, trace: [...path.slice(1).map((each) => each.label), label] };
      break;
    }
    const world = next as World;
    const key = keys.of(world);
    if (visited.has(key)) continue;
    visited.add(key);
    path.push({ label, steps: stepsOf(model, world) });
  }
  const { probes, stores } = model;
  const isComplete = path.length === 0;
  return { states: visited.size, transitions, stores: stores.size, isComplete, probes, violation };
}

/** A transition that violates an invariant leads to the violation instead of a state. */
function stepsOf(model: Model, world: World): Step[] {
  const steps: Step[] = [];
  const add = (label: string, make: () => World): void => {
    try {
      steps.push({ label, next: make() });
    } catch (error) {
      if (!(error instanceof LeaseViolation)) throw error;
      steps.push({ label, next: error });
    }
  };
  addLeaderSteps(model, world, add);
  addClientSteps(model, world, add);
  if (world.now < model.bound.ticks) add(`time advances to ${world.now + 1}`, () => ticked(model, world));
  return steps;
}

/** Advances time, and drops messages that can no longer extend a deadline. */
function ticked(model: Model, world: World): World {
  const now = world.now + 1;
  const isUseful = ({ client, sent }: Flight): boolean => sent + model.holders[client]!.allowedTicks > now;
  const { requests, responses } = world;
  const clients = world.clients.map((client, at) => {
    const isOver = client.confirmed !== never && !model.holders[at]!.passes(client.confirmed, now);
    return isOver ? { ...client, confirmed: never } : client;
  });
  return {
    ...world,
    now,
    clients: clients as unknown as World["clients"],
    deposed: remaining(world.deposed, isUseful),
    requests: requests.every(isUseful) ? requests : requests.filter(isUseful),
    responses: responses.every(isUseful) ? responses : responses.filter(isUseful),
  };
}

function remaining(deposed: World["deposed"], isUseful: (kept: Flight) => boolean): World["deposed"] {
  if (deposed === undefined) return undefined;
  return unlessSilent({ ...deposed, confirms: deposed.confirms.filter(isUseful) });
}

function checkMutualExclusion(model: Model, { clients, now }: World): string | undefined {
  const holders = clients.filter(({ phase, base }, at) => {
    return phase === "holding" && base !== never && model.holders[at]!.passes(base, now);
  });
  if (holders.length > 0) model.probes.add("a holder");
  return holders.length > 1 ? "two clients pass check() at once" : undefined;
}

const idle: Client = {
  phase: "idle",
  sequence: 0,
  nextSequence: 1,
  term: 0,
  base: never,
  awaits: 0,
  reply: undefined,
  outbox: [],
  confirmed: never,
};

/** Both sessions were just opened. */
function startOf(model: Model): World {
  const { bound, stores, trackers } = model;
  let { tracker } = trackers.begin(trackers.create(1, model.previousTermMs), 0, "leader", 0);
  // With short terms, an earlier leader opened the sessions. Otherwise this leader has seen them at time 0.
  for (const client of bound.hasShortTerms ? [] : [0, 1]) {
    ({ tracker } = trackers.decide(trackers.arrive(tracker, client), 0, { client, arrived: 0 }, "leader"));
  }
  const leader: Leader = { term: 1, isSettled: true, tracker, keeping: [], timer: undefined };
  const world: World = {
    now: 0,
    store: 0,
    storeBefore: 0,
    pending: [],
    leader,
    deposed: undefined,
    clients: [idle, idle],
    requests: [],
    responses: [],
    budget: bound.budget,
  };
  if (bound.from === "free") return world;
  let store = 0;
  for (const client of [0, 1]) {
    const command = stores.command("acquire", acquireBy(client), client, 1);
    store = stores.apply(store, command, 1).store;
    if (client === 0 && bound.from === "requeued") {
      store = stores.apply(store, stores.command("acquire", acquireBy(0), 0, 2), 1).store;
    }
  }
  const acquired = { ...idle, sequence: 1, nextSequence: bound.from === "requeued" ? 3 : 2 };
  const { term } = stores.grant(store);
  const holding: Client = { ...acquired, phase: "holding", term, base: 0, confirmed: 0 };
  // The response to the first client's acquire is still in flight.
  const granted: Client = {
    ...holding,
    phase: "acquiring",
    term: 0,
    awaits: 1,
    reply: { kind: "leaseGranted", term },
  };
  const clients = [
    bound.from === "granted" ? granted : holding,
    { ...acquired, phase: "waiting" } as const,
  ] as const;
  return { ...world, store, storeBefore: store, clients, leader: updateLeaseTimer(model, leader, store, 0) };
}
