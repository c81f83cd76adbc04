/**
 * Interns the states of the real `SessionTracker`, and runs each of the product's decisions on each state only once.
 * The methods make the same calls as `SessionExpirer`, and decide nothing themselves.
 */
import type { ReadPoint } from "@quorate/raft";
import type {
  ExpiryAction,
  IdleCommand,
  KeepAlive,
  KeepAliveResult,
  ProposalOutcome,
  SessionTracker,
} from "../../../packages/kv/src/server/tasks/sessionTracker.ts";
import type { Stores } from "./stores.ts";
import type { Subject } from "./subject.ts";
import type { PendingKeepAlive } from "./world.ts";

/** The interned tracker after a decision, and the result of that decision. */
export interface Decided<Result> {
  readonly tracker: number;
  readonly result: Result;
}

/** `leader`: a quorum confirmed the tracker's term. `follower`: the node asked a later leader for the read point. */
export type QuorumCheck = "leader" | "follower" | "failed";
export type Arrival = Pick<PendingKeepAlive, "client" | "arrived">;

export class Trackers {
  readonly #rules: Subject["rules"];
  readonly #stores: Stores;
  readonly #tickMs: number;
  readonly #known: { readonly state: SessionTracker; readonly decided: Map<string, Decided<unknown>> }[] = [];
  readonly #ids: Map<string, number> = new Map();

  constructor(subject: Subject, stores: Stores, tickMs: number) {
    this.#rules = subject.rules;
    this.#stores = stores;
    this.#tickMs = tickMs;
  }

  create(term: number, previousTermMs: number): number {
    return this.#intern(this.#rules.createTracker(term, previousTermMs));
  }

  idleSinceMs(tracker: number): number[] {
    const { state } = this.#known[tracker]!;
    return this.#stores.sessions.map((session) => this.#rules.idleSinceMs(state, session));
  }

  begin(tracker: number, store: number, check: QuorumCheck, now: number): Decided<boolean> {
    return this.#run(tracker, `begin ${store} ${check} ${now}`, (state) => {
      const sessions = this.#stores.state(store).sessions.entries();
      return this.#rules.beginCounting(state, readPoint(state, check), sessions, now * this.#tickMs);
    });
  }

  arrive(tracker: number, client: number): number {
    return this.#run(tracker, `arrive ${client}`, (state) => {
      this.#rules.countKeepAlive(state, this.#stores.sessions[client]!, 1);
    }).tracker;
  }

  decide(tracker: number, store: number, one: Arrival, check: QuorumCheck): Decided<KeepAliveResult | "log"> {
    return this.#run(tracker, `decide ${store} ${one.client} ${one.arrived} ${check}`, (state) => {
      const keepAlive = this.#keepAlive(one);
      const { sessions } = this.#stores.state(store);
      const result = this.#rules.decideKeepAlive(state, sessions, keepAlive, readPoint(state, check));
      if (result !== "log") this.#rules.countKeepAlive(state, keepAlive.session, -1);
      return result;
    });
  }

  /** The client knows the current version of its lease set, which is the case in which a batch can confirm it. */
  decideInBatch(tracker: number, store: number, one: Arrival, check: QuorumCheck): Decided<KeepAliveResult> {
    return this.#run(tracker, `batch ${store} ${one.client} ${one.arrived} ${check}`, (state) => {
      const { session, arrivedMs } = this.#keepAlive(one);
      const { sessions } = this.#stores.state(store);
      const batch = { sessions: [session], versions: [sessions.get(session)?.version ?? 0], arrivedMs };
      this.#rules.countKeepAlive(state, session, -1);
      const excluded = this.#rules.decideKeepAlives(state, sessions, batch, readPoint(state, check));
      return excluded?.length === 0 ? "alive" : "notNow";
    });
  }

  decideLogged(
    tracker: number,
    store: number,
    one: Arrival,
    outcome: ProposalOutcome,
  ): Decided<KeepAliveResult> {
    return this.#run(tracker, `logged ${store} ${one.client} ${one.arrived} ${outcome}`, (state) => {
      const keepAlive = this.#keepAlive(one);
      const { sessions } = this.#stores.state(store);
      const result = this.#rules.decideLoggedKeepAlive(state, sessions, keepAlive, [outcome]);
      this.#rules.countKeepAlive(state, keepAlive.session, -1);
      return result;
    });
  }

  /** The scan that listed the session may be arbitrarily old, so the explorer offers every session for every action. */
  start(
    tracker: number,
    store: number,
    client: number,
    action: ExpiryAction,
    now: number,
  ): Decided<IdleCommand | undefined> {
    return this.#run(tracker, `${action} ${store} ${client} ${now}`, (state) => {
      const session = this.#stores.sessions[client]!;
      const { sessions } = this.#stores.state(store);
      const batch = [{ session, renewals: sessions.get(session)?.renewals ?? 0 }];
      return this.#rules.startAction(state, sessions, { action, batch }, now * this.#tickMs);
    });
  }

  /** Reports the outcome of an interned command. Only the commands of `start` change the tracker. */
  finish(tracker: number, store: number, id: number, outcome: ProposalOutcome, now: number): number {
    const { command } = this.#stores.commands[id]!;
    if (command.kind !== "expireSessions" && command.kind !== "recordIdleTimes") return tracker;
    return this.#run(tracker, `finish ${store} ${id} ${outcome} ${now}`, (state) => {
      const { sessions } = this.#stores.state(store);
      this.#rules.finishAction(state, sessions, { command, outcome }, now * this.#tickMs);
    }).tracker;
  }

  #keepAlive({ client, arrived }: Arrival): KeepAlive {
    return { session: this.#stores.sessions[client]!, arrivedMs: arrived * this.#tickMs };
  }

  /** `key` must name all inputs of `decide` other than the tracker. */
  #run<Result>(tracker: number, key: string, decide: (state: SessionTracker) => Result): Decided<Result> {
    const { state, decided } = this.#known[tracker]!;
    const known = decided.get(key);
    if (known !== undefined) return known as Decided<Result>;
    const copy = structuredClone(state);
    const result = decide(copy);
    const next = { tracker: this.#intern(copy), result };
    decided.set(key, next);
    return next;
  }

  /** Covers every field, including any that the product adds later. */
  #intern(state: SessionTracker): number {
    const text = Object.values(state)
      .map((field) => (field instanceof Map || field instanceof Set ? [...field].sort().join(" ") : field))
      .join("/");
    const known = this.#ids.get(text);
    if (known !== undefined) return known;
    this.#ids.set(text, this.#known.length);
    return this.#known.push({ state, decided: new Map() }) - 1;
  }
}

function readPoint({ term }: SessionTracker, check: QuorumCheck): ReadPoint | undefined {
  if (check === "failed") return undefined;
  return { index: 1, term: check === "leader" ? term : term + 1, asLeader: check === "leader" } as ReadPoint;
}
