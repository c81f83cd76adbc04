/**
 * One immutable state of the model: two clients, their messages, the leader, a deposed leader that still
 * considers itself the leader, and the log. Times are ticks of real time since the start.
 */

export const never = -1;

/** A keep-alive that a leader has read and not answered yet. */
export interface PendingKeepAlive {
  readonly client: number;
  readonly sent: number;
  readonly arrived: number;
  /** `logged` means that the renewal is appended but not yet applied. */
  readonly stage: "arrived" | "logged";
}

export interface Timer {
  readonly what: string;
  readonly term: number;
  /** The interned command to propose when the timer is due. */
  readonly command: number;
  readonly due: number;
  /** By tick: the interned command that records its progress then. */
  readonly progress: ReadonlyMap<number, number>;
  readonly isProposed: boolean;
}

export interface Leader {
  readonly term: number;
  /** Whether the leader has applied its no-op. */
  readonly isSettled: boolean;
  /** The interned `SessionTracker`. */
  readonly tracker: number;
  readonly keeping: readonly PendingKeepAlive[];
  readonly timer: Timer | undefined;
}

/** What the product lets a deposed leader confirm. Its state no longer changes, so the election decides this. */
export interface Deposed {
  /** The last state that it applied. */
  readonly store: number;
  /** The keep-alives that it has read and may still confirm. */
  readonly confirms: readonly Flight[];
  /** The clients whose later keep-alives it would confirm although it has no quorum. */
  readonly confirmsLater: readonly number[];
}

export type Phase = "idle" | "acquiring" | "waiting" | "claiming" | "holding";

export interface Client {
  readonly phase: Phase;
  /** The sequence number of the current acquire. */
  readonly sequence: number;
  readonly nextSequence: number;
  readonly term: number;
  /** The send time of the renewal from which the deadline counts or will be inherited, or -1. */
  readonly base: number;
  /** The sequence number of the pending acquire or claim, or 0. */
  readonly awaits: number;
  /** The response to that command, until the client reads it. */
  readonly reply: { readonly kind: string; readonly term: number } | undefined;
  /** Interned commands in flight. */
  readonly outbox: readonly number[];
  /** The send time of the latest renewal that a leader confirmed, even if the response has not arrived, or -1. */
  readonly confirmed: number;
}

/** A keep-alive or its response. A response carries the lease term, unless the lease is ending. */
export interface Flight {
  readonly client: number;
  readonly sent: number;
  readonly term: number;
}

export interface Budget {
  /** Keep-alives that each client may send. */
  readonly renewals: readonly [number, number];
  readonly elections: number;
  readonly acquires: number;
  readonly releases: number;
  readonly breaks: number;
  /** Keep-alives that arrive twice. */
  readonly duplicates: number;
}

export interface World {
  readonly now: number;
  /** The interned state that the leader has applied. */
  readonly store: number;
  /** The state before the last entry, which a follower may still have. */
  readonly storeBefore: number;
  /** Entries of the leader's log that are not committed. */
  readonly pending: readonly { readonly command: number; readonly term: number }[];
  readonly leader: Leader;
  readonly deposed: Deposed | undefined;
  readonly clients: readonly [Client, Client];
  readonly requests: readonly Flight[];
  readonly responses: readonly Flight[];
  readonly budget: Budget;
}

/** Returns a key that is equal for equivalent leader states. */
function leaderText({ term, isSettled, tracker, keeping, timer }: Leader): string {
  let text = `${term},${isSettled},${tracker}`;
  if (timer !== undefined) {
    text += `;${timer.command},${timer.due},${timer.isProposed},${timer.progress.size}`;
  }
  const kept = keeping.map(({ client, sent, arrived, stage }) => `${client},${sent},${arrived},${stage}`);
  return `${text};${kept.length < 2 ? kept[0] : kept.sort().join(";")}`;
}

function clientText(client: Client): string {
  const { phase, sequence, nextSequence, term, base, awaits, reply, outbox, confirmed } = client;
  const response = reply === undefined ? "" : `${reply.kind}${reply.term}`;
  const commands = outbox.length < 2 ? outbox[0] : outbox.join();
  return `${phase},${sequence},${nextSequence},${term},${base},${awaits}${response},${confirmed},${commands}`;
}

function flightsText(flights: readonly Flight[]): string {
  if (flights.length === 0) return "";
  const texts = flights.map(({ client, sent, term }) => `${client}${sent},${term}`);
  return texts.length < 2 ? texts[0]! : texts.sort().join();
}

function budgetText({ renewals, elections, acquires, releases, breaks, duplicates }: Budget): string {
  return `${renewals[0]},${renewals[1]},${elections},${acquires},${releases},${breaks},${duplicates}`;
}

/** Builds short keys from interned parts. Two states have the same key exactly if they are equivalent. */
export class Keys {
  readonly #ids: Map<string, string> = new Map();

  of(world: World): string {
    const { now, store, storeBefore, pending, leader, deposed, clients, requests, responses, budget } = world;
    const numbers = String.fromCharCode(
      now,
      store,
      storeBefore,
      deposed === undefined ? 0 : 1 + deposed.store,
      ...pending.map(({ command, term }) => command * 8 + term),
    );
    const old =
      deposed === undefined ? "\0\0" : this.#id(`${flightsText(deposed.confirms)};${deposed.confirmsLater}`);
    const clientIds = this.#id(clientText(clients[0])) + this.#id(clientText(clients[1]));
    const flights = this.#id(flightsText(requests)) + this.#id(flightsText(responses));
    return this.#id(leaderText(leader)) + clientIds + flights + this.#id(budgetText(budget)) + old + numbers;
  }

  /** Returns a two-character id. */
  #id(text: string): string {
    const known = this.#ids.get(text);
    if (known !== undefined) return known;
    const id = String.fromCharCode(this.#ids.size & 0xffff, this.#ids.size >>> 16);
    this.#ids.set(text, id);
    return id;
  }
}
