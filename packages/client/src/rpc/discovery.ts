/**
 * Finds a node to send requests to.
 *
 * All waiting calls share one search. The search backs off between rounds and stops when no call is waiting, so a
 * client does little work while the cluster is unavailable.
 */

import {
  type Backoff,
  backoffMs,
  type Cancel,
  type Clock,
  type ConnectionRefusedError,
  cancellable,
  QuorateError,
  type Random,
  Wakeup,
} from "@quorate/base";
import { maxReportedMembers, type ReportedMember } from "@quorate/protocol";
import type { Connection } from "./connection.ts";
import type { CallContext } from "./context.ts";

/** The result of one search round. An error means a permanent failure, and all waiting calls reject with it. */
export type DiscoveryResult = Connection | QuorateError | undefined;

interface Waiter {
  readonly resolve: (connection: Connection | undefined) => void;
  readonly reject: (error: QuorateError) => void;
}

/** A connected node announces a new leader, so frequent rounds would only burden the nodes during an election. */
const searchBackoff: Backoff = { firstMs: 25, factor: 1.5, capMs: 500 };

export class Discovery {
  readonly #clock: Clock;
  readonly #random: Random;
  /** Must not reject. */
  readonly #round: () => Promise<DiscoveryResult>;
  readonly #waiters: Set<Waiter> = new Set();
  #isSearching = false;
  #isHurried = false;
  readonly #delay = new Wakeup();

  constructor(clock: Clock, random: Random, round: () => Promise<DiscoveryResult>) {
    this.#clock = clock;
    this.#random = random;
    this.#round = round;
  }

  /** Returns undefined if the call is cancelled first. */
  find(context: CallContext): Promise<Connection | undefined> {
    const found = cancellable<Connection | undefined>(context, (resolve, reject) => {
      const waiter: Waiter = { resolve, reject };
      this.#waiters.add(waiter);
      return () => {
        this.#waiters.delete(waiter);
        if (this.#waiters.size === 0) this.#delay.wake();
      };
    });
    if (!this.#isSearching) void this.#search();
    return found;
  }

  /** Gives `found` to the waiting calls. Without `found`, starts the next round without a delay. */
  hurry(found?: Connection): void {
    if (found !== undefined) this.#settle(found);
    this.#isHurried = true;
    this.#delay.wake();
  }

  async #search(): Promise<void> {
    this.#isSearching = true;
    for (let tries = 0; this.#waiters.size > 0; tries += 1) {
      this.#isHurried = false;
      const found = await this.#round();
      if (found !== undefined) {
        this.#settle(found);
      } else if (!this.#isHurried && this.#waiters.size > 0) {
        await this.#delay.sleep(this.#clock, backoffMs(this.#random, searchBackoff, tries));
      }
    }
    this.#isSearching = false;
  }

  #settle(found: Connection | QuorateError): void {
    const waiters = [...this.#waiters];
    this.#waiters.clear();
    for (const waiter of waiters) {
      if (found instanceof QuorateError) waiter.reject(found);
      else waiter.resolve(found);
    }
  }
}

export interface HedgeOptions<Result> {
  readonly clock: Clock;
  readonly candidates: readonly string[];
  /** Number of candidates to try in parallel at the start. Default: 1. */
  readonly parallel?: number;
  /** How long to wait for an endpoint before also trying the next one. */
  readonly staggerMs: number;
  /**
   * Overall time limit. Requests that are still in flight at the limit are not cancelled, so a later round can use
   * their responses.
   */
  readonly limitMs: number;
  /** Must not reject. */
  readonly send: (endpoint: string) => Promise<Result>;
  readonly accept: (response: Result) => boolean;
  /** Returns the endpoint that a response redirects to. That endpoint is tried next. */
  readonly hintOf?: (response: Result) => string | undefined;
}

/**
 * Sends hedged requests and returns the first acceptable response, or undefined if none arrives in time.
 *
 * The next endpoint is tried only if an earlier one fails or is slow. The client therefore does not wait long for a
 * dead node, and rarely has to contact every node.
 */
export function hedge<Result>(options: HedgeOptions<Result>): Promise<Result | undefined> {
  const { clock, send, accept, staggerMs, limitMs, parallel = 1 } = options;
  const waiting = [...options.candidates];
  const tried = new Set<string>();
  let inFlight = 0;
  let isOver = false;
  let cancelStagger: Cancel | undefined;

  return new Promise((resolve) => {
    const cancelLimit = clock.after(limitMs, () => finish(undefined));

    function finish(response: Result | undefined): void {
      isOver = true;
      cancelLimit();
      cancelStagger?.();
      resolve(response);
    }

    function next(): void {
      cancelStagger?.();
      cancelStagger = undefined;
      const endpoint = waiting.shift();
      if (endpoint !== undefined) start(endpoint);
      else if (inFlight === 0) finish(undefined);
    }

    function start(endpoint: string): void {
      if (tried.has(endpoint)) {
        next();
        return;
      }
      tried.add(endpoint);
      inFlight += 1;
      void send(endpoint).then((response) => onResponse(response));
      if (waiting.length > 0) {
        cancelStagger?.();
        cancelStagger = clock.after(staggerMs, next);
      }
    }

    function onResponse(response: Result): void {
      inFlight -= 1;
      if (isOver) return;
      if (accept(response)) {
        finish(response);
        return;
      }
      const hint = options.hintOf?.(response);
      if (hint !== undefined && !tried.has(hint)) waiting.unshift(hint);
      next();
    }

    next();
    for (let more = parallel - 1; more > 0 && waiting.length > 0; more -= 1) next();
  });
}

interface LastResult {
  readonly message: string;
  /** The error with which the node rejected this client permanently, or undefined if it did not. */
  readonly refusal: ConnectionRefusedError | undefined;
}

/**
 * The known endpoints. The last result from each endpoint is kept for use in error messages.
 *
 * Configured endpoints are permanent. Discovered endpoints are replaced by the latest member list, so the set
 * stays bounded.
 */
export class EndpointSet {
  readonly configured: readonly string[];
  #members: readonly ReportedMember[] = [];
  #all: readonly string[];
  readonly #lastResults: Map<string, LastResult> = new Map();

  constructor(configured: readonly string[]) {
    this.configured = configured;
    this.#all = configured;
  }

  /** The configured endpoints, followed by the discovered endpoints. */
  get all(): readonly string[] {
    return this.#all;
  }

  get members(): readonly ReportedMember[] {
    return this.#members;
  }

  setMembers(members: readonly ReportedMember[]): void {
    if (members.length === 0 || members.length > maxReportedMembers) return;
    this.#members = members;
    this.#all = [...new Set([...this.configured, ...members.map((member) => member.endpoint)])];
    for (const endpoint of this.#lastResults.keys()) {
      if (!this.#all.includes(endpoint)) this.#lastResults.delete(endpoint);
    }
  }

  endpointOf(nodeId: string): string | undefined {
    return this.#members.find((member) => member.id === nodeId)?.endpoint;
  }

  record(endpoint: string, message: string, refusal?: ConnectionRefusedError): void {
    if (this.#all.includes(endpoint)) this.#lastResults.set(endpoint, { message, refusal });
  }

  /** Set if every endpoint rejected this client permanently, or if a majority rejected the client's token or user. */
  get refusalCode(): "UNAUTHENTICATED" | "PROTOCOL_MISMATCH" | undefined {
    if (this.#all.length === 0) return undefined;
    const errors = this.#all.map((endpoint) => this.#lastResults.get(endpoint)?.refusal);
    // A majority is enough. Users and tokens are replicated, so a node that is unreachable now would reject this client
    // too.
    const unauthenticated = errors.filter((error) => error?.refusal.code === "UNAUTHENTICATED").length;
    if (errors.includes(undefined) && 2 * unauthenticated <= errors.length) return undefined;
    return errors.some((error) => error?.code === "UNAUTHENTICATED")
      ? "UNAUTHENTICATED"
      : "PROTOCOL_MISMATCH";
  }

  /** Returns a one-line summary of the last result from each endpoint. */
  report(): string {
    const parts = this.#all.map((endpoint) => {
      const note = this.#lastResults.get(endpoint);
      return `${endpoint}: ${note === undefined ? "not tried" : formatResult(note.message, endpoint)}`;
    });
    return parts.join("; ");
  }
}

/** Collapses a message to one line, and removes a leading `endpoint` and a trailing period. */
function formatResult(message: string, endpoint: string): string {
  const line = message.replace(/\s+/g, " ").replace(/[ .]+$/, "");
  const prefix = [`${endpoint} `, `${endpoint}: `].find((each) => line.startsWith(each));
  return line.slice(prefix?.length);
}

/**
 * The first delay lets short-lived clients, such as CLI commands, finish without extra connections. The backoff grows
 * slowly, because a restarted node is running again within a second and may soon become leader.
 */
const connectBackoff: Backoff = { firstMs: 150, factor: 1.15, capMs: 30_000 };

/**
 * Keeps connections open to possible leaders, because connecting to a new leader after a failover would take longer
 * than the election itself. These connections also tell the client of a new leader, and that a member has gone, even if
 * the client is idle.
 */
export class WarmConnections {
  readonly #clock: Clock;
  readonly #random: Random;
  /** Returns true if the members are known and connected. Must not reject. */
  readonly #open: () => Promise<boolean>;
  /** The number of connection attempts since a connection was last lost. */
  #tries = 0;
  #isStarted = false;
  #isMissing = false;
  #isBusy = false;
  #isStopped = false;
  readonly #delay = new Wakeup();

  constructor(ports: { readonly clock: Clock; readonly random: Random }, open: () => Promise<boolean>) {
    this.#clock = ports.clock;
    this.#random = ports.random;
    this.#open = open;
  }

  /** Schedules the first connections. Later calls have no effect. */
  start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    this.check();
  }

  /**
   * Schedules a reconnect, because a connection has closed or the members may have changed. Also resets the backoff, so
   * that earlier failures of one node do not delay reconnecting to another node.
   */
  check(): void {
    if (!this.#isStarted) return;
    const hasTried = this.#tries > 0;
    this.#isMissing = true;
    this.#tries = 0;
    if (this.#isBusy && hasTried) this.#delay.wake();
    else if (!this.#isBusy) void this.#reconnectLoop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#delay.wake();
  }

  async #reconnectLoop(): Promise<void> {
    this.#isBusy = true;
    while (this.#isMissing && !this.#isStopped) {
      const delayMs = backoffMs(this.#random, connectBackoff, this.#tries);
      // An interrupted delay starts again with the reset backoff, or ends the loop.
      if (!(await this.#delay.sleep(this.#clock, delayMs))) continue;
      this.#tries += 1;
      this.#isMissing = false;
      if (!this.#isStopped && !(await this.#open())) this.#isMissing = true;
    }
    this.#isBusy = false;
  }
}

/** Shuffles in place. The result is slightly biased, which does not matter for choosing a node. */
export function shuffle<T>(random: Random, items: T[]): T[] {
  for (let at = items.length - 1; at > 0; at -= 1) {
    const other = random.uint32() % (at + 1);
    const item = items[at] as T;
    items[at] = items[other] as T;
    items[other] = item;
  }
  return items;
}
