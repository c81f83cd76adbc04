/**
 * Chooses the node for each request. Writes go to the leader. Reads go to the home node, which can be any
 * responsive member.
 *
 * The leader is the node that reports itself as leader in the highest known term. Hints only determine which
 * node is tried first. All waiting calls share one search, so the cost of a failover does not grow with their
 * number.
 *
 * The router uses one cluster at a time. It switches only if that cluster has no leader and a configured
 * endpoint belongs to another cluster that has one, as happens after a restore.
 */
import { type Clock, ConnectionRefusedError, type Logger, QuorateError, type Random } from "@quorate/raft";
import { askInTurn } from "./askInTurn.ts";
import { type BackoffOptions, backoffMs, shuffle } from "./backoff.ts";
import { type Connection, type ConnectionLimits, type ConnectionPorts, dialNode } from "./connection.ts";
import { EndpointBook } from "./endpointBook.ts";
import { Finder, type Found } from "./finder.ts";
import { Patience } from "./patience.ts";
import type { ReportedStatus } from "./protocol/index.ts";
import { RecentBoot } from "./recentBoot.ts";
import { Standbys, standbyEndpoints } from "./standbys.ts";
import { saidIn } from "./statusWords.ts";
import { leads, nearest } from "./successor.ts";

export interface RouterPorts extends ConnectionPorts {
  readonly random: Random;
  readonly logger: Logger;
}

export interface RouterOptions {
  readonly endpoints: readonly string[];
  /** The node that serves reads while it is available. */
  readonly preferred: string | undefined;
  readonly limits: ConnectionLimits;
}

export type Target = "leader" | "home";

export type StatusAnswer =
  | { readonly kind: "answered"; readonly connection: Connection; readonly status: ReportedStatus }
  | { readonly kind: "failed"; readonly endpoint: string; readonly reason: string };

type LeaderAnswer = Extract<StatusAnswer, { kind: "answered" }>;

/** How long to wait for an endpoint before also trying the next one. */
const staggerMs = 50;
/** Limits a search round, because other nodes may elect a leader while the round waits for a slow one. */
const roundMs = 200;
/** Backoff between searches for a newer leader while the current one is late. */
const doubtPauses: BackoffOptions = { firstMs: 25, factor: 1.5, capMs: 250 };
/** How long reads avoid the preferred node after it fails one. */
const detourMs = 2_000;
/** How long a node that failed a read is tried last. A removed node can look healthy but fail every read. */
const blameMs = 60_000;
/**
 * How long the client waits for a leader of its cluster before it switches, if nodes of that cluster may still be
 * running. An ordinary election must not move the client to a misconfigured node.
 */
const clusterSwitchMs = 2_000;
/** Transient handshake rejections. All others last until the configuration changes. */
const passingRefusals: ReadonlySet<string> = new Set(["BUSY", "CLOSING", "STARTING"]);

export class Router {
  readonly book: EndpointBook;
  readonly recentBoot: RecentBoot;
  readonly #ports: RouterPorts;
  readonly #options: RouterOptions;
  readonly #open: Map<string, Connection> = new Map();
  readonly #dialing: Map<string, Promise<Connection>> = new Map();
  readonly #asking: Map<string, Promise<StatusAnswer>> = new Map();
  readonly #dials = new AbortController();
  readonly #leaderFinder: Finder;
  readonly #homeFinder: Finder;
  readonly #standbys: Standbys;
  readonly #changeListeners: (() => void)[] = [];
  #clusterId: string | undefined;
  /** When a search first found another cluster and no leader of the current one. */
  #otherClusterSinceMs: number | undefined;
  #leader: Connection | undefined;
  #home: Connection | undefined;
  #hint: string | undefined;
  #avoided: string | undefined;
  /** When each endpoint last failed as the home node. */
  readonly #blamedMs: Map<string, number> = new Map();
  #detourUntilMs = 0;
  #newestTerm = 0;
  /** The term after which the router last guessed a successor. */
  #presumedAfter = 0;
  #isDoubting = false;
  #endDoubtPause: () => void = () => {};

  constructor(ports: RouterPorts, options: RouterOptions) {
    this.#ports = ports;
    this.#options = options;
    this.book = new EndpointBook(options.endpoints);
    this.recentBoot = new RecentBoot(ports.clock);
    this.#leaderFinder = new Finder(ports.clock, ports.random, () => this.#searchLeader());
    this.#homeFinder = new Finder(ports.clock, ports.random, () => this.#searchHome());
    this.#standbys = new Standbys(ports, (endpoints) => this.#openAll(endpoints));
  }

  get clock(): Clock {
    return this.#ports.clock;
  }

  get random(): Random {
    return this.#ports.random;
  }

  get connections(): number {
    return this.#open.size;
  }

  /** The cluster that the client uses. Undefined before the first response. */
  get clusterId(): string | undefined {
    return this.#clusterId;
  }

  /** Calls `listener` each time the client switches to another cluster, before any request is sent there. */
  onClusterChanged(listener: () => void): void {
    this.#changeListeners.push(listener);
  }

  /** Records a successful response. The first one selects the cluster. */
  servedBy(connection: Connection): void {
    this.#clusterId ??= connection.clusterId;
  }

  #isInCluster({ clusterId }: Connection): boolean {
    return clusterId !== "" && clusterId === (this.#clusterId ?? clusterId);
  }

  #isInOtherCluster(connection: Connection): boolean {
    return connection.clusterId !== "" && !this.#isInCluster(connection);
  }

  #isUsable(connection: Connection): boolean {
    return connection.closedBecause === undefined && this.#isInCluster(connection);
  }

  /** Undefined if no leader is known. */
  get leaderEndpoint(): string | undefined {
    return this.#leader?.closedBecause === undefined ? this.#leader?.endpoint : undefined;
  }

  /**
   * Returns a connection, or undefined if the call is cancelled first. Rejects if every node refuses this
   * client.
   */
  pick(target: Target, patience: Patience): Promise<Connection | undefined> {
    if (patience.ended !== undefined) return Promise.resolve(undefined);
    const known = target === "leader" ? this.#leader : this.#home;
    const isUsable = known !== undefined && this.#isUsable(known);
    if (isUsable && !(target === "home" && this.#isDetourOver(known))) return Promise.resolve(known);
    return (target === "leader" ? this.#leaderFinder : this.#homeFinder).find(patience);
  }

  #isDetourOver(home: Connection): boolean {
    const { preferred } = this.#options;
    return (
      preferred !== undefined && home.endpoint !== preferred && this.clock.nowMs() >= this.#detourUntilMs
    );
  }

  /**
   * Records that `connection` failed a request for `target`. The next pick tries other nodes, starting with
   * `hint`.
   */
  blame(target: Target, connection: Connection, reason: string, hint: string = ""): void {
    this.book.note(connection.endpoint, reason);
    if (target === "home") {
      if (this.#home === connection) this.#home = undefined;
      this.#avoided = connection.endpoint;
      this.#blamedMs.set(connection.endpoint, this.clock.nowMs());
      return;
    }
    if (hint !== "" && hint !== connection.endpoint) this.#hint = hint;
    if (this.#leader !== connection) return;
    this.#leader = undefined;
    const hinted = this.#hint === undefined ? undefined : this.#open.get(this.#hint);
    if (hinted !== undefined && this.#isUsable(hinted)) this.#presume(hinted);
  }

  /**
   * Uses a node as the leader before confirming it, which saves a round trip. A candidate buffers writes
   * until its election is decided.
   */
  #presume(connection: Connection): Connection {
    this.#leader = connection;
    this.#hint = undefined;
    void this.#confirm(connection);
    return connection;
  }

  async #confirm(connection: Connection): Promise<void> {
    const answer = await this.askStatus(connection.endpoint);
    if (answer.kind !== "answered" || connection !== this.#leader || connection !== answer.connection) return;
    if (leads(answer.status) && answer.status.term >= this.#newestTerm) this.#follow(answer);
  }

  /** Fetches a node's status. Concurrent calls share one request. Never rejects. */
  askStatus(endpoint: string): Promise<StatusAnswer> {
    const asking = this.#asking.get(endpoint);
    if (asking !== undefined) return asking;
    const answer = this.#ask(endpoint).finally(() => this.#asking.delete(endpoint));
    this.#asking.set(endpoint, answer);
    return answer;
  }

  /** Closes idle connections, except to the leader, the home node and the warm endpoints. */
  trim(): void {
    const kept = standbyEndpoints(this.book);
    for (const connection of this.#open.values()) {
      const isInUse =
        connection === this.#leader || connection === this.#home || kept.includes(connection.endpoint);
      if (!isInUse && connection.requestsUnderWay === 0) connection.close("the client closed an idle connection");
    }
  }

  close(): void {
    this.#dials.abort();
    this.#standbys.stop();
    this.#endDoubtPause();
    for (const connection of [...this.#open.values()]) connection.close("the client closed");
  }

  async #ask(endpoint: string): Promise<StatusAnswer> {
    const patience = new Patience(this.clock, { timeoutMs: this.#options.limits.silenceMs });
    try {
      const connection = await this.#connect(endpoint);
      const attempt = await connection.request({ kind: "status" }, patience);
      if (attempt.kind !== "answered") return this.#failed(endpoint, attempt.reason);
      if (attempt.body.kind !== "status") return this.#failed(endpoint, "unexpected response to a status request");
      const { status } = attempt.body;
      connection.clusterId ||= status.clusterId;
      if (this.#isInOtherCluster(connection)) {
        this.book.note(endpoint, `belongs to cluster ${status.clusterId}, not to ${this.#clusterId}`);
      } else {
        if (status.term >= this.#newestTerm) this.book.learn(status.members);
        this.book.note(endpoint, saidIn(status));
      }
      return { kind: "answered", connection, status };
    } catch (error) {
      return this.#failed(endpoint, messageOf(error));
    } finally {
      patience.dispose();
    }
  }

  #failed(endpoint: string, reason: string): StatusAnswer {
    return { kind: "failed", endpoint, reason };
  }

  async #searchLeader(): Promise<Found> {
    const leaders: LeaderAnswer[] = [];
    const others: LeaderAnswer[] = [];
    let replacement: LeaderAnswer | undefined;
    const answer = await this.#askForLeader(this.#candidates([this.#hint]), (given) => {
      if (!this.#isInCluster(given.connection)) {
        // A learned address may have been reassigned to an unrelated cluster.
        const isConfigured = this.book.configured.includes(given.connection.endpoint);
        if (isConfigured && given.status.leader !== "") replacement = given;
        return false;
      }
      const isLeader = leads(given.status);
      (isLeader ? leaders : others).push(given);
      return isLeader && given.status.term >= this.#newestTerm;
    });
    this.#hint = undefined;
    // The highest known term may have been lost with the cluster's data. Fall back to the newest leader
    // found.
    const found = answer ?? leaders.sort((a, b) => b.status.term - a.status.term)[0];
    if (found !== undefined && this.#isUsable(found.connection)) return this.#follow(found);
    if (replacement !== undefined) this.#considerSwitch(replacement, others.length + this.#asking.size > 0);
    return this.#successor(others) ?? this.#hopeless();
  }

  #considerSwitch({ connection, status }: LeaderAnswer, mayStillRun: boolean): void {
    const previous = this.#clusterId;
    if (previous === undefined || !this.#isInOtherCluster(connection)) return;
    this.#otherClusterSinceMs ??= this.clock.nowMs();
    if (mayStillRun && this.clock.nowMs() - this.#otherClusterSinceMs < clusterSwitchMs) return;
    const { clusterId } = connection;
    this.#clusterId = clusterId;
    this.#otherClusterSinceMs = undefined;
    this.#newestTerm = 0;
    this.#presumedAfter = 0;
    this.book.learn(status.members);
    this.#ports.logger.warn(
      { previous, clusterId },
      "The cluster was replaced. Sessions, leases and watches of the previous cluster have ended.",
    );
    for (const listener of this.#changeListeners) listener();
    for (const open of [...this.#open.values()]) {
      if (open.clusterId === previous) open.close("the client switched to another cluster");
    }
  }

  /** Guesses the next leader, once per lost leader. If the guess is wrong, the normal search continues. */
  #successor(others: readonly LeaderAnswer[]): Connection | undefined {
    if (this.#presumedAfter >= this.#newestTerm) return undefined;
    const candidate = nearest(others.filter(({ connection }) => this.#isUsable(connection)));
    if (candidate === undefined) return undefined;
    this.#presumedAfter = this.#newestTerm;
    return this.#presume(candidate.connection);
  }

  /** Returns the first acceptable status from `candidates` or from the leaders that they report. */
  async #askForLeader(
    candidates: readonly string[],
    isGood: (given: LeaderAnswer) => boolean,
  ): Promise<LeaderAnswer | undefined> {
    const answer = await askInTurn<StatusAnswer>({
      clock: this.clock,
      candidates,
      together: this.#connectedAtFront(candidates),
      staggerMs,
      limitMs: roundMs,
      ask: (endpoint) => this.askStatus(endpoint),
      isGood: (given) => given.kind === "answered" && isGood(given),
      hintOf: (given) => (given.kind === "failed" ? undefined : this.book.endpointOf(given.status.leader)),
    });
    return answer?.kind === "answered" ? answer : undefined;
  }

  #follow({ connection, status }: LeaderAnswer): Connection {
    this.servedBy(connection);
    this.#otherClusterSinceMs = undefined;
    this.#newestTerm = status.term;
    this.#leader = connection;
    this.#standbys.keep(standbyEndpoints(this.book));
    this.trim();
    return connection;
  }

  /**
   * Looks for a newer leader while the current one is late. A paused leader keeps its connection open,
   * although it may already have been replaced. Stops when the leader responds or a node leads in a higher
   * term.
   */
  async #doubtLeader(): Promise<void> {
    if (this.#isDoubting) return;
    this.#isDoubting = true;
    for (let tries = 0; this.#leader?.isLate === true; tries += 1) {
      const suspect = this.#leader;
      const others = this.#candidates([]).filter((endpoint) => endpoint !== suspect.endpoint);
      const found = await this.#askForLeader(
        others,
        ({ connection, status }) =>
          connection !== suspect &&
          this.#isInCluster(connection) &&
          leads(status) &&
          status.term > this.#newestTerm,
      );
      if (!suspect.isLate || suspect !== this.#leader) continue;
      if (found !== undefined && this.#isUsable(found.connection)) {
        const { endpoint } = this.#follow(found);
        const { term } = found.status;
        suspect.close(`${suspect.endpoint} stopped responding, and ${endpoint} is the leader in the newer term ${term}`);
      } else await this.#pauseDoubt(backoffMs(this.random, doubtPauses, tries));
    }
    this.#isDoubting = false;
  }

  #pauseDoubt(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      const cancel = this.clock.after(delayMs, resolve);
      this.#endDoubtPause = () => {
        cancel();
        resolve();
      };
    });
  }

  async #searchHome(): Promise<Found> {
    const avoided = this.#avoided;
    this.#avoided = undefined;
    const first = [this.#options.preferred, this.#leader?.endpoint].filter(
      (endpoint) => endpoint !== avoided,
    );
    const nowMs = this.clock.nowMs();
    // Nodes that failed recently go last, so that nodes without an open connection are tried too.
    const placeOf = (endpoint: string): number => {
      if (first.includes(endpoint)) return -1;
      const blamedMs = this.#blamedMs.get(endpoint) ?? Number.NEGATIVE_INFINITY;
      return nowMs - blamedMs < blameMs ? blamedMs : 0;
    };
    const candidates = this.#candidates(first);
    const connection = await askInTurn<Connection | undefined>({
      clock: this.clock,
      candidates: candidates.sort((a, b) => placeOf(a) - placeOf(b)),
      staggerMs,
      limitMs: roundMs,
      ask: (endpoint) => this.#identify(endpoint),
      isGood: (given) => given !== undefined && this.#isUsable(given),
    });
    // A client that only reads must also find out that its cluster was replaced.
    if ([...this.#open.values()].some((open) => this.#isInOtherCluster(open))) await this.#searchLeader();
    if (connection === undefined || !this.#isUsable(connection)) return this.#hopeless();
    this.#home = connection;
    this.#detourUntilMs = this.clock.nowMs() + detourMs;
    this.trim();
    return connection;
  }

  /** Connects, and asks for the cluster id if the node had none in the handshake. Never rejects. */
  async #identify(endpoint: string): Promise<Connection | undefined> {
    const connection = await this.#connect(endpoint).catch(() => undefined);
    if (connection?.clusterId === "") await this.askStatus(endpoint);
    return connection;
  }

  /** Returns `first`, then the connected endpoints, then the rest. The last two groups are shuffled. */
  #candidates(first: readonly (string | undefined)[]): string[] {
    const named = first.filter((endpoint) => endpoint !== undefined);
    const known = shuffle(this.random, [...this.book.all]);
    const open = known.filter((endpoint) => this.#open.has(endpoint));
    return [...new Set([...named, ...open, ...known])];
  }

  /**
   * Returns how many candidates to query in parallel. Queries over open connections are cheap, so they are
   * all sent together. A hint is almost always right, so it is tried alone.
   */
  #connectedAtFront(candidates: readonly string[]): number {
    if (candidates[0] === this.#hint) return 1;
    const first = candidates.findIndex((endpoint) => !this.#open.has(endpoint));
    return first < 0 ? candidates.length : Math.max(1, first);
  }

  #hopeless(): QuorateError | undefined {
    if (!this.book.isHopeless) return undefined;
    return new QuorateError("REFUSED", `Every node refused this client: ${this.book.report()}.`);
  }

  #connect(endpoint: string): Promise<Connection> {
    const open = this.#open.get(endpoint);
    if (open !== undefined) return Promise.resolve(open);
    const dialing = this.#dialing.get(endpoint);
    if (dialing !== undefined) return dialing;
    const dial = this.#dial(endpoint).finally(() => this.#dialing.delete(endpoint));
    this.#dialing.set(endpoint, dial);
    return dial;
  }

  /** Returns true if all endpoints are connected. Never rejects. */
  async #openAll(endpoints: readonly string[]): Promise<boolean> {
    const dials = await Promise.allSettled(endpoints.map((endpoint) => this.#connect(endpoint)));
    return dials.every(({ status }) => status === "fulfilled");
  }

  async #dial(endpoint: string): Promise<Connection> {
    const { signal } = this.#dials;
    try {
      const connection = await dialNode(this.#ports, endpoint, this.#options.limits, signal);
      if (signal.aborted) connection.close("the client closed");
      this.#adopt(connection);
      return connection;
    } catch (error) {
      const isRefusal = error instanceof ConnectionRefusedError && !passingRefusals.has(error.refusal.code);
      const reason = error instanceof ConnectionRefusedError ? error.refusal.reason : messageOf(error);
      if (!signal.aborted) this.book.note(endpoint, reason, isRefusal);
      throw error;
    }
  }

  #adopt(connection: Connection): void {
    const { endpoint } = connection;
    this.#open.set(endpoint, connection);
    this.book.note(endpoint, "connected");
    connection.onLate(() => {
      if (connection === this.#leader) void this.#doubtLeader();
    });
    connection.onClosed(() => {
      this.#open.delete(endpoint);
      this.#standbys.lost();
      this.book.note(endpoint, connection.closedBecause ?? "closed");
      this.#ports.logger.debug(
        { endpoint, reason: connection.closedBecause },
        "A connection to a node closed.",
      );
    });
  }
}

function messageOf(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}
