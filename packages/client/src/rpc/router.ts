/**
 * Chooses the node for each request. Writes go to the leader. Reads go to the home node, which can be any
 * responsive member.
 *
 * The leader is the node that reports itself as leader in the highest known Raft term. If a node names another node as
 * the leader, that hint only determines which node is tried first. All waiting calls share one search, so the cost of a
 * failover does not depend on the number of calls.
 *
 * The router never asks whether a slow leader has been replaced, because all clients of a busy leader would ask at
 * once. It stays connected to the other members, which announce a new leader.
 *
 * The router uses one cluster at a time. It switches to a restored successor as soon as it finds one, and to any other
 * cluster only if it finds no leader in its own (see `ClusterChoice`). The new cluster must have a leader, and one of
 * its nodes must be at a configured endpoint.
 */

import { type Clock, errorText, QuorateError, type Random, withTimeout } from "@quorate/base";
import type { ReportedStatus, Target } from "@quorate/protocol";
import { ClusterChoice } from "./clusterChoice.ts";
import type { Connection, ConnectionLimits } from "./connection.ts";
import { CallContext } from "./context.ts";
import { Discovery, type DiscoveryResult } from "./discovery.ts";
import { EndpointSet } from "./endpointSet.ts";
import { hedge, shuffle } from "./hedge.ts";
import { ConnectionPool, type PoolPorts, slowStepMs } from "./pool.ts";
import { formatStatus, leads, likelySuccessor } from "./reportedStatus.ts";
import { HomeRoute, LeaderRoute, type NodeAnswer } from "./routes.ts";
import { isRelated, surveyClusters } from "./survey.ts";
import { WarmConnections } from "./warmConnections.ts";

export interface RouterPorts extends PoolPorts {
  readonly random: Random;
  readonly connectionClosed?: () => void;
  /** Called at most once, with a sentence that says how the client has found that two clusters run. */
  readonly sawOtherCluster?: (evidence: string) => void;
}

export interface RouterOptions {
  readonly endpoints: readonly string[];
  /** The node that serves reads while it is available. */
  readonly preferred: string | undefined;
  readonly limits: ConnectionLimits;
  /** The cluster to use. Default: the first cluster that responds, or the one that `surveyClusters` finds. */
  readonly clusterId?: string | undefined;
  readonly followUnrelatedCluster?: boolean | undefined;
  /** Keeps the warnings of nodes out of errors. Set it if an error becomes such a warning, and would quote itself. */
  readonly omitsWarnings?: boolean;
}

export type StatusResult =
  | ({ readonly kind: "answered" } & NodeAnswer)
  | { readonly kind: "failed"; readonly endpoint: string; readonly reason: string };

/** How long to wait for an endpoint before also trying the next one. */
const staggerMs = 50;
/**
 * The time limit of a search round. It is short, because the other nodes may elect a leader while a round waits for a
 * slow node.
 */
const roundMs = 200;
/**
 * How long the client waits for a leader before it switches to another cluster. The wait applies only if nodes of the
 * current cluster may still be running. Without the wait, the client could switch to the cluster of a misconfigured
 * node during an ordinary election.
 */
const clusterSwitchMs = 2_000;
/** How long a member list is current, if its node knew a leader. The router asks again only to reconnect. */
const memberListMs = 5_000;
/** A client that cannot read from any node for this long has had an outage. An election is shorter. */
const outageMs = 1_000;
const maxWarmConnections = 8;

export class Router {
  readonly endpointSet: EndpointSet;
  /** When the client last recovered from an outage or switched to another cluster. */
  reconnectedMs: number = -Infinity;
  /** When the search for a home node began, if no request has succeeded since. */
  #disconnectedMs: number | undefined;
  readonly #ports: RouterPorts;
  readonly #options: RouterOptions;
  readonly #pool: ConnectionPool;
  readonly #statusRequests: Map<string, Promise<StatusResult>> = new Map();
  readonly #discoveries: Readonly<Record<Target, Discovery>>;
  readonly #warmConnections: WarmConnections;
  readonly #changeListeners: (() => void)[] = [];
  readonly #cluster: ClusterChoice;
  readonly #leader = new LeaderRoute();
  readonly #home: HomeRoute;
  /** The time at which a search first found another cluster but no leader in the current cluster. */
  #otherClusterSinceMs: number | undefined;
  #needsSurvey: boolean;
  #hasSeenOtherCluster = false;
  /** When the member list becomes outdated. A closed connection or a new configuration makes it outdated at once. */
  #membersExpireMs: number = -Infinity;

  constructor(ports: RouterPorts, options: RouterOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#cluster = new ClusterChoice(options.clusterId, options.followUnrelatedCluster === true);
    this.#home = new HomeRoute(ports.clock, options.preferred);
    this.#needsSurvey = options.clusterId === undefined && options.endpoints.length > 1;
    this.endpointSet = new EndpointSet(options.endpoints);
    this.#pool = new ConnectionPool(ports, options, this.endpointSet, (opened) => this.#observe(opened));
    const discovery = (search: () => Promise<DiscoveryResult>): Discovery =>
      new Discovery(ports.clock, ports.random, () => this.#afterSurvey(search));
    this.#discoveries = {
      leader: discovery(() => this.#searchLeader()),
      home: discovery(() => this.#searchHome("home")),
      current: discovery(() => this.#searchHome("current")),
    };
    this.#warmConnections = new WarmConnections(ports, () => this.#connectToMembers());
  }

  get clock(): Clock {
    return this.#ports.clock;
  }

  get random(): Random {
    return this.#ports.random;
  }

  get connections(): number {
    return this.#pool.open.size;
  }

  /** The cluster that the client uses. Undefined before the first response. */
  get clusterId(): string | undefined {
    return this.#cluster.id;
  }

  /** Calls `listener` each time the client switches to another cluster, before any request is sent there. */
  onClusterChanged(listener: () => void): void {
    this.#changeListeners.push(listener);
  }

  /**
   * Records a successful response, and the revision in it, if any. The first such response determines which cluster the
   * client uses.
   */
  servedBy(connection: Connection, revision: number): void {
    this.#cluster.record(connection.clusterId, revision);
    if (this.#disconnectedMs === undefined) return;
    if (this.clock.nowMs() - this.#disconnectedMs >= outageMs) this.reconnectedMs = this.clock.nowMs();
    this.#disconnectedMs = undefined;
  }

  /** The address of a member may lead to another cluster, so a new client accepts only those at its endpoints. */
  #isInCluster({ clusterId }: Connection): boolean {
    if (this.#cluster.id !== undefined || clusterId === "") return clusterId === this.#cluster.id;
    const listed = this.endpointSet.configured.flatMap((endpoint) => this.#openAt(endpoint)?.clusterId || []);
    return listed.length === 0 || listed.includes(clusterId);
  }

  #isInOtherCluster(connection: Connection): boolean {
    return connection.clusterId !== "" && !this.#isInCluster(connection);
  }

  #isUsable(connection: Connection): boolean {
    return connection.closeReason === undefined && this.#isInCluster(connection);
  }

  /** The leader's endpoint, or undefined if no leader is known. */
  get leaderEndpoint(): string | undefined {
    const { connection } = this.#leader;
    return connection?.closeReason === undefined ? connection?.endpoint : undefined;
  }

  /**
   * Returns a connection, or undefined if the call is cancelled first. Rejects if every node refuses this
   * client.
   */
  pick(target: Target, context: CallContext): Promise<Connection | undefined> {
    if (context.ended !== undefined) return Promise.resolve(undefined);
    const known = this.known(target);
    if (known !== undefined) return Promise.resolve(known);
    if (target !== "leader") this.#disconnectedMs ??= this.clock.nowMs();
    return this.#discoveries[target].find(context);
  }

  /** Returns the connection that `pick` would return without a search. */
  known(target: Target): Connection | undefined {
    if (target === "leader") return this.#ifUsable(this.#leader.connection);
    const home = this.#home.shouldRetryPreferred ? undefined : this.#home.connection;
    return home !== undefined && this.#mayBeHome(home, target) ? home : undefined;
  }

  /** A node that is not current serves as the home node only if no other is, because it can still serve local reads. */
  #mayBeHome(connection: Connection, target: Target): boolean {
    if (!this.#isUsable(connection)) return false;
    if (!connection.announcement.notCurrent) return true;
    const isCurrent = (other: Connection): boolean => this.#mayBeHome(other, "current");
    return target === "home" && ![...this.#pool.open.values()].some(isCurrent);
  }

  /**
   * Records that `connection` failed a request for `target`. The next call of `pick` tries other nodes, starting with
   * `hint`.
   */
  reportFailure(target: Target, connection: Connection, reason: string, hint: string = ""): void {
    this.endpointSet.record(connection.endpoint, reason);
    if (target !== "leader") {
      this.#home.reportFailure(connection);
      return;
    }
    if (hint !== "" && hint !== connection.endpoint) this.#leader.hint = hint;
    if (this.#leader.connection !== connection) return;
    this.#leader.search();
    const hinted = this.#ifUsable(this.#openAt(this.#leader.hint));
    if (hinted !== undefined) this.#assumeLeader(hinted, "redirect");
  }

  #openAt(endpoint: string | undefined): Connection | undefined {
    return endpoint === undefined ? undefined : this.#pool.open.get(endpoint);
  }

  #ifUsable(connection: Connection | undefined): Connection | undefined {
    return connection !== undefined && this.#isUsable(connection) ? connection : undefined;
  }

  /**
   * Sends writes to a node before confirming that the node is the leader. This saves a round trip. If the node is still
   * a candidate, it buffers the writes until its election is decided.
   */
  #assumeLeader(connection: Connection, basis: "redirect" | "guess"): Connection {
    this.#leader.assume(connection, basis);
    void this.#confirm(connection);
    return connection;
  }

  async #confirm(connection: Connection): Promise<void> {
    const response = await this.fetchStatus(connection.endpoint);
    if (response.kind !== "answered" || connection !== response.connection) return;
    if (connection !== this.#leader.connection) return;
    if (leads(response.status) && response.status.term >= this.#leader.newestTerm) this.#follow(response);
  }

  /** Fetches a node's status. Concurrent calls share one request. Never rejects. */
  fetchStatus(endpoint: string): Promise<StatusResult> {
    const pending = this.#statusRequests.get(endpoint);
    if (pending !== undefined) return pending;
    const response = this.#requestStatus(endpoint).finally(() => this.#statusRequests.delete(endpoint));
    this.#statusRequests.set(endpoint, response);
    return response;
  }

  /** Closes idle connections, except those to the leader, the home node and possible leaders, and those of rivals. */
  trim(): void {
    const kept = this.#warmEndpoints;
    const routed = [this.#leader.connection, this.#home.connection];
    for (const connection of this.#pool.open.values()) {
      const isInUse =
        routed.includes(connection) || kept.includes(connection.endpoint) || this.#isRival(connection);
      if (!isInUse && connection.requestsInFlight === 0) {
        connection.close("UNUSED", "the client closed an idle connection");
      }
    }
  }

  /** Closes the connection to `endpoint` if its node has no cluster. */
  disconnectIfUninitialized(endpoint: string): void {
    const connection = this.#pool.open.get(endpoint);
    if (connection?.clusterId === "") connection.close("UNUSED", "the node has no cluster");
  }

  close(): void {
    this.#warmConnections.stop();
    this.#pool.close();
  }

  async #requestStatus(endpoint: string): Promise<StatusResult> {
    using context = new CallContext(this.clock, { timeoutMs: slowStepMs });
    try {
      const connection = await this.#pool.connect(endpoint);
      const { configuration } = connection.announcement;
      const attempt = await connection.request({ kind: "status" }, context);
      if (attempt.kind !== "answered") return this.#failed(endpoint, attempt.reason);
      if (attempt.body.kind !== "status") {
        return this.#failed(endpoint, "unexpected response to a status request");
      }
      const { status } = attempt.body;
      connection.clusterId ||= status.clusterId;
      // An embedded client belongs to the cluster of its own node, even if another cluster responds first.
      if (endpoint === this.#options.preferred && connection.clusterId !== "") {
        this.servedBy(connection, status.revision);
      }
      if (this.#isInOtherCluster(connection)) {
        this.endpointSet.record(endpoint, this.#cluster.describe(connection.clusterId, status.revision));
      } else {
        if (status.term >= this.#leader.newestTerm) {
          this.endpointSet.setMembers(status.members);
          this.#pool.dialer.reportLeader(status.leader);
          // An announcement can overtake a response.
          const isCurrent = status.leader !== "" && configuration === connection.announcement.configuration;
          if (isCurrent) this.#membersExpireMs = this.clock.nowMs() + memberListMs;
        }
        this.endpointSet.record(endpoint, formatStatus(status, this.#options.omitsWarnings));
      }
      return { kind: "answered", connection, status };
    } catch (error) {
      return this.#failed(endpoint, errorText(error));
    }
  }

  #failed(endpoint: string, reason: string): StatusResult {
    return { kind: "failed", endpoint, reason };
  }

  #afterSurvey(search: () => Promise<DiscoveryResult>): Promise<DiscoveryResult> {
    return this.#needsSurvey ? this.#survey(search) : search();
  }

  async #survey(search: () => Promise<DiscoveryResult>): Promise<DiscoveryResult> {
    const { clock } = this;
    const connect = (endpoint: string) => this.#pool.connect(endpoint);
    const statusOf = async (endpoint: string) => {
      const result = await withTimeout(clock, this.#options.limits.dialTimeoutMs, this.fetchStatus(endpoint));
      return result?.kind === "answered" ? result.status : undefined;
    };
    const found = await surveyClusters({ clock, connect, statusOf }, this.endpointSet.configured);
    if (found.kind === "undecided") return this.refusal();
    // The other search may have finished its survey meanwhile.
    if (found.kind === "newest" && this.#needsSurvey) {
      this.#switchTo(found.status);
      this.#sawOtherCluster(sharesAddresses(found.endpoint));
      // The client remembers the newest cluster even so, or a restart of that one would send it to the older.
      if (found.conflict !== undefined) return found.conflict;
    }
    this.#needsSurvey = false;
    this.#checkRivals();
    return search();
  }

  async #searchLeader(): Promise<DiscoveryResult> {
    const leaders: NodeAnswer[] = [];
    const others: NodeAnswer[] = [];
    let replacement: NodeAnswer | undefined;
    const accept = (result: NodeAnswer): boolean => {
      if (!this.#isInCluster(result.connection)) {
        if (this.#isReplacement(result)) replacement = result;
        return false;
      }
      const isLeader = leads(result.status);
      (isLeader ? leaders : others).push(result);
      return isLeader && result.status.term >= this.#leader.newestTerm;
    };
    const late = this.#leader.lateStatus;
    this.#leader.lateStatus = undefined;
    const knownTerm = this.#leader.newestTerm;
    const response =
      late !== undefined && late.connection.closeReason === undefined && accept(late)
        ? late
        : await this.#queryForLeader(accept);
    // A leader that was announced during this round is newer than the responses.
    if (response === undefined && this.#leader.newestTerm > knownTerm) return this.known("leader");
    this.#leader.hint = undefined;
    // If no leader has reached the highest known Raft term, use the leader with the highest term. A cluster's term can
    // decrease if the cluster loses data.
    const found = response ?? leaders.sort((a, b) => b.status.term - a.status.term)[0];
    if (found !== undefined && this.#isUsable(found.connection)) return this.#follow(found);
    const mayStillRun = others.length + this.#statusRequests.size > 0;
    if (replacement !== undefined) this.#considerSwitch(replacement, mayStillRun);
    for (const pending of this.#statusRequests.values()) void pending.then(this.#keepLateStatus);
    const isGone = !mayStillRun && replacement === undefined;
    return this.#successor(others) ?? this.refusal() ?? (isGone ? this.#wrongCluster() : undefined);
  }

  /**
   * A replacement must be at a configured address, because an address from the member list may have been reassigned to
   * another cluster.
   */
  #isReplacement({ connection, status }: NodeAnswer): boolean {
    return (
      status.leader !== "" &&
      this.endpointSet.configured.includes(connection.endpoint) &&
      this.#cluster.judge(connection.clusterId, status.revision) === "eligible"
    );
  }

  /**
   * Returns an error if most configured endpoints belong to unrelated clusters. Fewer are not enough, because one
   * misconfigured node must not turn a restart of the client's cluster into a permanent failure.
   */
  #wrongCluster(): QuorateError | undefined {
    const { configured } = this.endpointSet;
    const unrelated = configured
      .flatMap((endpoint) => this.#pool.open.get(endpoint) ?? [])
      .filter(
        (open) => this.#isInOtherCluster(open) && this.#cluster.judge(open.clusterId, 0) === "unrelated",
      );
    if (unrelated[0] === undefined || 2 * unrelated.length <= configured.length) return undefined;
    return this.#cluster.wrongCluster(unrelated[0].clusterId);
  }

  /**
   * Saves a response that arrived after its search round, so that the next round can use it. Otherwise, if a leader or
   * a replacement cluster always took longer than `roundMs` to respond, the router might never find it.
   */
  readonly #keepLateStatus = (result: StatusResult): void => {
    if (result.kind !== "answered" || this.leaderEndpoint !== undefined) return;
    if (leads(result.status)) this.#leader.lateStatus = result;
    else if (this.#isInOtherCluster(result.connection)) this.#leader.lateStatus ??= result;
  };

  #considerSwitch({ connection, status }: NodeAnswer, mayStillRun: boolean): void {
    if (this.#cluster.id === undefined || !this.#isInOtherCluster(connection)) return;
    this.#otherClusterSinceMs ??= this.clock.nowMs();
    if (mayStillRun && this.clock.nowMs() - this.#otherClusterSinceMs < clusterSwitchMs) return;
    this.#switchTo(status);
  }

  #switchTo({ clusterId, revision, members }: ReportedStatus): void {
    const previous = this.#cluster.id;
    this.#cluster.switchTo(clusterId, revision);
    this.endpointSet.setMembers(members);
    if (previous === undefined || previous === clusterId) return;
    this.reconnectedMs = this.clock.nowMs();
    this.#otherClusterSinceMs = undefined;
    this.#leader.forgetTerms();
    this.#ports.logger.warn(
      { previous, clusterId },
      "The cluster was replaced. Sessions, leases and watches of the previous cluster have ended.",
    );
    for (const listener of this.#changeListeners) listener();
    for (const open of [...this.#pool.open.values()]) {
      if (open.clusterId === previous) open.close("UNUSED", "the client switched to another cluster");
    }
  }

  /** Guesses which node will become leader. If the guess is wrong, the normal search continues. */
  #successor(others: readonly NodeAnswer[]): Connection | undefined {
    if (!this.#leader.mayGuess) return undefined;
    const candidate = likelySuccessor(others.filter(({ connection }) => this.#isUsable(connection)));
    return candidate && this.#assumeLeader(candidate.connection, "guess");
  }

  /** Returns the first acceptable status from the known nodes or from the leaders that they report. */
  async #queryForLeader(accept: (result: NodeAnswer) => boolean): Promise<NodeAnswer | undefined> {
    const own = this.#cluster.id === undefined ? this.#options.preferred : undefined;
    const candidates = this.#candidates([own, this.#leader.hint]);
    const response = await hedge<StatusResult>({
      clock: this.clock,
      candidates,
      parallel: this.#connectedAtFront(candidates),
      staggerMs,
      limitMs: roundMs,
      send: (endpoint) => this.fetchStatus(endpoint),
      accept: (result) => result.kind === "answered" && accept(result),
      hintOf: (result) =>
        result.kind === "failed" ? undefined : this.endpointSet.endpointOf(result.status.leader),
    });
    return response?.kind === "answered" ? response : undefined;
  }

  #follow({ connection, status }: NodeAnswer): Connection {
    this.servedBy(connection, status.revision);
    this.#otherClusterSinceMs = undefined;
    this.#leader.follow({ connection, status });
    this.#warmConnections.check();
    this.#warmConnections.start();
    // If the leader dies with this client, the next leader must have seen a connection break.
    if (this.#ports.clientId !== undefined) void this.#connectToMembers();
    this.trim();
    return connection;
  }

  /** Moves to the leader that a node has announced, if that leader is newer than one that the router has followed. */
  #followAnnouncement(source: Connection): void {
    const { term, leader } = source.announcement;
    const { newestTerm } = this.#leader;
    if (leader === "" || newestTerm === 0 || term <= newestTerm || !this.#isUsable(source)) return;
    const endpoint = this.endpointSet.endpointOf(leader);
    const direct = [...this.#pool.open.values()].find(({ directTo }) => directTo === leader);
    const successor = this.#ifUsable(direct ?? this.#openAt(endpoint));
    this.#leader.followAnnounced(term, successor, endpoint);
  }

  async #searchHome(target: Target): Promise<DiscoveryResult> {
    const connection = await hedge<Connection | undefined>({
      clock: this.clock,
      candidates: this.#home.startSearch(this.leaderEndpoint, (first) => this.#candidates(first)),
      staggerMs,
      limitMs: roundMs,
      send: (endpoint) => this.#identify(endpoint),
      accept: (result) => result !== undefined && this.#mayBeHome(result, target),
    });
    // Only the search for a leader can switch clusters. Run it here, so that a client that never writes also finds out
    // that its cluster was replaced.
    const seesOther = [...this.#pool.open.values()].some((open) => this.#isInOtherCluster(open));
    const leader = seesOther ? await this.#searchLeader() : undefined;
    if (connection === undefined || !this.#isUsable(connection)) {
      return leader instanceof QuorateError ? leader : this.refusal();
    }
    this.#home.use(connection);
    this.#warmConnections.start();
    this.trim();
    return connection;
  }

  /** Connects, and asks for the cluster id if the node did not report one in the handshake. Never rejects. */
  async #identify(endpoint: string): Promise<Connection | undefined> {
    const connection = await this.#pool.connect(endpoint).catch(() => undefined);
    if (connection?.clusterId === "") {
      await this.fetchStatus(endpoint);
    } else if (connection?.announcement.notCurrent && this.#isUsable(connection)) {
      this.endpointSet.record(endpoint, "not current, so it is behind or has no quorum");
    }
    return connection;
  }

  /** Returns `first`, then the connected endpoints, then the rest. The last two groups are shuffled. */
  #candidates(first: readonly (string | undefined)[]): string[] {
    const named = first.filter((endpoint) => endpoint !== undefined);
    const known = shuffle(this.random, [...this.endpointSet.all]);
    const open = known.filter((endpoint) => this.#pool.open.has(endpoint));
    return [...new Set([...named, ...open, ...known])];
  }

  /**
   * Returns how many candidates to query in parallel. Queries over open connections are cheap, so they are
   * all sent together. If a node has named the leader, only that leader is queried at first, because such a hint is
   * almost always right.
   */
  #connectedAtFront(candidates: readonly string[]): number {
    if (candidates[0] === this.#leader.hint) return 1;
    const first = candidates.findIndex((endpoint) => !this.#pool.open.has(endpoint));
    return first < 0 ? candidates.length : Math.max(1, first);
  }

  refusal(): QuorateError | undefined {
    const code = this.endpointSet.refusalCode;
    if (code === undefined) return undefined;
    return new QuorateError(code, `The cluster refused this client: ${this.endpointSet.report()}.`);
  }

  /**
   * Returns true if the members are known and connected. Never rejects.
   *
   * A closed connection may belong to a member that is being replaced, so the router asks for the members again.
   * Otherwise, a client that has no reason to search for a leader would lose the cluster when the last member that it
   * knows is replaced.
   */
  async #connectToMembers(): Promise<boolean> {
    // A node that had no cluster when it was dialed may have joined since.
    const sources = [...this.#pool.open.values()].filter((connection) => !this.#isInOtherCluster(connection));
    const source = this.#knowsMembers ? undefined : shuffle(this.random, sources)[0];
    await Promise.allSettled([
      source && this.fetchStatus(source.endpoint),
      ...this.#warmEndpoints.map((endpoint) => this.#pool.connect(endpoint)),
    ]);
    const isComplete = this.#knowsMembers && this.#warmEndpoints.every((at) => this.#pool.open.has(at));
    if (isComplete) this.trim();
    return isComplete;
  }

  /**
   * The members' advertised endpoints. The configured endpoints count too if the members are not known yet, or if a
   * member is reached through a relay, which may fail together with the leader.
   */
  get #warmEndpoints(): readonly string[] {
    const { members, configured } = this.endpointSet;
    const advertised = members.slice(0, maxWarmConnections).map(({ endpoint }) => endpoint);
    const isRelayed = [...this.#pool.open.values()].some(({ directTo }) => directTo === undefined);
    if (members.length > 0 && !isRelayed) return advertised;
    return [...new Set([...advertised, ...configured.slice(0, maxWarmConnections)])];
  }

  get #knowsMembers(): boolean {
    return this.clock.nowMs() < this.#membersExpireMs;
  }

  #sawOtherCluster(evidence: string): void {
    if (!this.#hasSeenOtherCluster) this.#ports.sawOtherCluster?.(evidence);
    this.#hasSeenOtherCluster = true;
  }

  /** Returns true for a configured endpoint in another cluster of the client's lineage. */
  #isRival(connection: Connection): boolean {
    return (
      this.endpointSet.configured.includes(connection.endpoint) && this.#ownBeside(connection) !== undefined
    );
  }

  #ownBeside(rival: Connection): Connection | undefined {
    return [...this.#pool.open.values()].find((own) => this.#isUsable(own) && isRelated(own, rival));
  }

  /** A node's own requests name their cluster. A new client's survey finds the rivals that are connected. */
  #checkRivals(): void {
    if (this.#needsSurvey || this.#options.clusterId !== undefined) return;
    for (const open of this.#pool.open.values()) if (this.#isRival(open)) void this.#checkRival(open);
  }

  /** Leaves the client's cluster if `rival` is in its successor, even if the client's cluster still works. */
  async #checkRival(rival: Connection): Promise<void> {
    const endpoints = [rival.endpoint, this.#ownBeside(rival)!.endpoint];
    const [other, own] = await Promise.all(endpoints.map((endpoint) => this.fetchStatus(endpoint)));
    if (other?.kind !== "answered" || own?.kind !== "answered" || !this.#isUsable(own.connection)) return;
    this.#sawOtherCluster(
      `${rival.endpoint} answered after this client had chosen its cluster. It is in cluster ${rival.clusterId}, but ` +
        `${own.connection.endpoint} is in cluster ${own.connection.clusterId}, and one of them is a restore or rebuild.`,
    );
    // A node that is loading its data reports the revision 0, which would make an older cluster look newer.
    if (own.status.revision === 0) return;
    this.#cluster.record(own.connection.clusterId, own.status.revision);
    if (!this.#isInOtherCluster(other.connection) || !this.#isReplacement(other)) return;
    // As for a new client, calls fail for as long as both clusters could grant the same lock.
    this.#needsSurvey = own.status.leader !== "";
    this.#switchTo(other.status);
  }

  #membersChanged(): void {
    this.#membersExpireMs = -Infinity;
    this.#warmConnections.check();
  }

  #observe(connection: Connection): void {
    if (connection.seesOtherCluster) this.#sawOtherCluster(sharesAddresses(connection.endpoint));
    this.#followAnnouncement(connection);
    this.#checkRivals();
    connection.onAnnouncement(({ configuration }) => {
      if (connection.announcement.configuration !== configuration) this.#membersChanged();
      this.#followAnnouncement(connection);
      this.#checkRivals();
      this.#discoveries.leader.hurry(this.known("leader"));
      this.#discoveries.home.hurry();
      this.#discoveries.current.hurry();
    });
    connection.onClosed(() => {
      this.#membersChanged();
      if (this.#ports.clientId === undefined) return;
      const { endpoint } = connection;
      if (connection === this.#leader.connection || this.#warmEndpoints.includes(endpoint)) {
        void this.#pool.redial(endpoint);
      }
      this.#ports.connectionClosed?.();
    });
  }
}

function sharesAddresses(endpoint: string): string {
  return `The node at ${endpoint} shares addresses with another cluster.`;
}
