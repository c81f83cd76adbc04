/**
 * What the router knows about where to send writes and reads. These classes send nothing. "Routing" in the package's
 * README has the diagram of the leader's states.
 */

import type { Clock } from "@quorate/base";
import type { ReportedStatus } from "@quorate/protocol";
import type { Connection } from "./connection.ts";

/** A status, and the connection on which it arrived. */
export interface NodeAnswer {
  readonly connection: Connection;
  readonly status: ReportedStatus;
}

type LeaderState =
  | { readonly kind: "searching" }
  /** Writes go to a node that has not yet confirmed that it leads. */
  | { readonly kind: "assuming"; readonly connection: Connection }
  | { readonly kind: "following"; readonly connection: Connection };

/** The route of writes. */
export class LeaderRoute {
  /** The endpoint that the next search tries first. The failure of an older request can set it in any state. */
  hint: string | undefined;
  /** A response that arrived after its search round, and that the next round uses. */
  lateStatus: NodeAnswer | undefined;
  #state: LeaderState = { kind: "searching" };
  #newestTerm = 0;
  /** The value that `newestTerm` had at the last guess. */
  #guessedAfterTerm = 0;

  /** Undefined during a search. The connection may have closed since it was chosen. */
  get connection(): Connection | undefined {
    return this.#state.kind === "searching" ? undefined : this.#state.connection;
  }

  /** The Raft term of the last leader that was followed or announced, or 0 if this cluster has had none. */
  get newestTerm(): number {
    return this.#newestTerm;
  }

  /** The router guesses only once each time a leader is lost. */
  get mayGuess(): boolean {
    return this.#guessedAfterTerm < this.#newestTerm;
  }

  search(): void {
    this.#state = { kind: "searching" };
  }

  /** `basis` is a redirect that names the node, or a guess that the node will win its election. */
  assume(connection: Connection, basis: "redirect" | "guess"): void {
    this.#state = { kind: "assuming", connection };
    this.hint = undefined;
    if (basis === "guess") this.#guessedAfterTerm = this.#newestTerm;
  }

  /** Follows a node that reports that it leads. */
  follow({ connection, status }: NodeAnswer): void {
    this.#state = { kind: "following", connection };
    this.#newestTerm = status.term;
    this.lateStatus = undefined;
  }

  /** Follows the leader that a member has announced. Without a connection to it, the search starts at `endpoint`. */
  followAnnounced(term: number, connection: Connection | undefined, endpoint: string | undefined): void {
    this.#newestTerm = term;
    if (connection !== this.connection) this.connection?.depose(term);
    this.#state = connection === undefined ? { kind: "searching" } : { kind: "following", connection };
    this.hint = connection === undefined ? endpoint : undefined;
  }

  /** The terms of another cluster cannot be compared with those of the previous one. */
  forgetTerms(): void {
    this.#newestTerm = 0;
    this.#guessedAfterTerm = 0;
  }
}

/** After a read fails on the preferred node, the router sends reads to another node for this long. */
const fallbackMs = 2_000;
/**
 * After a read fails on a node, the router prefers other nodes for this long. A removed node can look healthy but fail
 * every read.
 */
const penaltyMs = 60_000;

type HomeState =
  | { readonly kind: "searching" }
  /** If this is not the preferred node, the router tries that one again after `fallbackUntilMs`. */
  | { readonly kind: "known"; readonly connection: Connection; readonly fallbackUntilMs: number };

/** The route of reads. */
export class HomeRoute {
  readonly #clock: Clock;
  readonly #preferred: string | undefined;
  /** When each endpoint last failed as the home node. */
  readonly #failedAtMs: Map<string, number> = new Map();
  #state: HomeState = { kind: "searching" };
  /** The endpoint that failed last. The next search does not start with it. */
  #avoided: string | undefined;

  constructor(clock: Clock, preferred: string | undefined) {
    this.#clock = clock;
    this.#preferred = preferred;
  }

  /** Undefined during a search. The connection may have closed since it was chosen. */
  get connection(): Connection | undefined {
    return this.#state.kind === "searching" ? undefined : this.#state.connection;
  }

  get shouldRetryPreferred(): boolean {
    if (this.#state.kind === "searching" || this.#preferred === undefined) return false;
    const { connection, fallbackUntilMs } = this.#state;
    return connection.endpoint !== this.#preferred && this.#clock.nowMs() >= fallbackUntilMs;
  }

  use(connection: Connection): void {
    this.#state = { kind: "known", connection, fallbackUntilMs: this.#clock.nowMs() + fallbackMs };
  }

  reportFailure(connection: Connection): void {
    if (this.connection === connection) this.#state = { kind: "searching" };
    this.#avoided = connection.endpoint;
    this.#failedAtMs.set(connection.endpoint, this.#clock.nowMs());
  }

  /** Returns the endpoints in the order of a search. `candidatesAfter` lists them all, with the given ones first. */
  startSearch(leader: string | undefined, candidatesAfter: (first: string[]) => string[]): string[] {
    const first = [this.#preferred, leader].flatMap((at) =>
      at === undefined || at === this.#avoided ? [] : at,
    );
    this.#avoided = undefined;
    const nowMs = this.#clock.nowMs();
    // If a node failed recently, move it to the end of the list. Open connections normally come first, so a failing
    // node that is still connected could otherwise be chosen every time.
    const rankOf = (endpoint: string): number => {
      if (first.includes(endpoint)) return -1;
      const failedAtMs = this.#failedAtMs.get(endpoint) ?? -Infinity;
      return nowMs - failedAtMs < penaltyMs ? failedAtMs : 0;
    };
    return candidatesAfter(first).sort((a, b) => rankOf(a) - rankOf(b));
  }
}
