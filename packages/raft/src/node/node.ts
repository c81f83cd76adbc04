/**
 * Starts a node and manages its lifecycle: bootstrap, running the core, and shutdown. It routes peer messages
 * and API calls, and contains no Raft logic.
 */

import {
  asStopReason,
  type CloseCause,
  callGuarded,
  deferred,
  guardLogger,
  Histogram,
  invariant,
  type Latencies,
  type Outcome,
  QuorateError,
  type Refusal,
  randomHex,
  Scheduler,
} from "@quorate/base";
import {
  type ConfigurationAt,
  type Index,
  isMember,
  isVoter,
  type MemberChange,
  type MemberId,
  type MembershipView,
  memberId,
  type NodeId,
  newestConfiguration,
  nodeIdOf,
  type RaftState,
  type RestoredState,
  type RoleChange,
} from "../core/index.ts";
import type {
  BootstrapRecord,
  PeerHello,
  PeerMessage,
  PeerTarget,
  TransportHandlers,
} from "../ports/index.ts";
import { continuesFromLog } from "../ports/stateMachine.ts";
import { isBootstrapMessage, type PeerAddress } from "../ports/transport.ts";
import { Bootstrapper } from "./bootstrap.ts";
import { CoreDriver, type CoreObserver } from "./coreDriver.ts";
import { DiskMonitor } from "./diskSpace.ts";
import { formatFeatures } from "./features.ts";
import { Greeter } from "./greeter.ts";
import { LeadershipTransfer } from "./leadership.ts";
import { LocalMembership } from "./localMembership.ts";
import { commandRefusal, coreOptions, type ResolvedRaftOptions, resolveRaftOptions } from "./options.ts";
import { PeerRegistry } from "./peerRegistry.ts";
import type {
  Applied,
  ChangeOptions,
  LowDisk,
  NodeEvent,
  NodeStatus,
  RaftNode,
  ReadPoint,
  SnapshotEvent,
  SnapshotStatus,
  TransferOptions,
  TransferResult,
  WaitOptions,
} from "./raftNode.ts";
import { Readiness } from "./readiness.ts";
import { RollbackGuard } from "./rollbackGuard.ts";
import { restoreMachine } from "./snapshot/coordinator.ts";
import type { Departure } from "./standing/contract.ts";
import { StandingDriver } from "./standing/driver.ts";
import { resolvePeers, type StartOptions } from "./startOptions.ts";
import { dataLossWarning, isTransient, nodeStatus, RoleLogger, requestRefusal, Warnings } from "./status.ts";
import { MembershipWaiters, Waiters } from "./waiters.ts";

/**
 * Starts a node. Throws `INVALID_ARGUMENT` or `WRONG_DIRECTORY`.
 *
 * If the log store or the state machine fails later, or if an invariant is violated, the node stops and `closed`
 * rejects. The node never exits the process.
 */
export function startNode<Result>(options: StartOptions<Result>): RaftNode<Result> {
  const resolved = resolveRaftOptions(options.options);
  const peers = resolvePeers(options);
  const { identity } = options.log;
  if (identity.nodeId !== options.nodeId) {
    throw new QuorateError(
      "WRONG_DIRECTORY",
      `The data directory belongs to node ${identity.nodeId}, not to ${options.nodeId}. ` +
        "Start each node with its own directory.",
    );
  }
  const node = new RunningNode<Result>({
    ...options,
    self: memberId(identity.nodeId, identity.incarnation),
    configuredPeers: peers,
    resolved,
    logger: guardLogger(options.logger),
    observer: options.observer ?? {},
  });
  node.start();
  return node;
}

interface RunningOptions<Result> extends Omit<StartOptions<Result>, "options" | "logger" | "observer"> {
  readonly self: MemberId;
  readonly configuredPeers: readonly PeerAddress[];
  readonly resolved: ResolvedRaftOptions;
  readonly logger: NonNullable<StartOptions<Result>["logger"]>;
  readonly observer: CoreObserver;
}

class RunningNode<Result> implements RaftNode<Result> {
  readonly member: MemberId;
  readonly scheduler: Scheduler;
  readonly closed: Promise<void>;
  readonly #options: RunningOptions<Result>;
  readonly #rollback: RollbackGuard;
  readonly #peers: PeerRegistry;
  readonly #bootstrapper: Bootstrapper;
  readonly #greeter: Greeter;
  readonly #waiters = new Waiters<Result>();
  readonly #memberships = new MembershipWaiters();
  readonly #listeners = new Set<(event: NodeEvent) => void>();
  readonly #leadership: LeadershipTransfer;
  #driver: CoreDriver<Result> | undefined;
  #readiness: Readiness | undefined;
  readonly #localMembership: LocalMembership;
  readonly #warnings: Warnings;
  readonly #roles: RoleLogger;
  readonly #disk: DiskMonitor;
  readonly #standing: StandingDriver;
  #closing: Promise<void> | undefined;
  readonly #closed = deferred();

  constructor(options: RunningOptions<Result>) {
    this.#options = options;
    this.member = options.self;
    this.scheduler = new Scheduler(options.clock, (error) => this.#fail(error), options.turnBudgetMs);
    this.closed = this.#closed.promise;
    // Avoid an unhandled rejection if the application does not await `closed`.
    this.closed.catch(() => {});
    this.#roles = new RoleLogger(options.logger);
    this.#disk = new DiskMonitor({ ...options, state: () => this.#driver?.state });
    this.#warnings = new Warnings(options.clock, (message, level) =>
      options.logger[level]({ member: this.member }, message),
    );
    this.#peers = new PeerRegistry(
      options.log,
      options.self,
      options.configuredPeers,
      {
        required: () => options.machine.versions?.required ?? 1,
        warn: (message, peer) => this.#warnings.add("PEER_OUTDATED", message, peer),
      },
      options.membership?.autopilot !== undefined,
    );
    this.#rollback = new RollbackGuard({
      log: options.log,
      runId: randomHex(options.random, 16),
      peers: this.#peers,
      resumed: () => this.#resumed(),
      failed: (error) => this.#fail(error),
    });
    const removed = (index: Index): void => this.#emit({ kind: "removed", index });
    this.#localMembership = new LocalMembership(options.self, options.log, removed);
    this.#leadership = new LeadershipTransfer({
      driver: () => this.#readyDriver(),
      waiters: this.#waiters,
      clock: options.clock,
      electionTimeoutMaxMs: options.resolved.electionTimeoutMaxMs,
      priority: options.resolved.priority,
      priorityOf: (peer) => this.#peers.priorityOf(peer),
      features: options.features,
      featuresOf: (peer) => this.#peers.helloOf(peer)?.features,
      observe: (listener) => this.observe(listener),
    });
    this.#bootstrapper = new Bootstrapper({
      log: options.log,
      random: options.random,
      self: options.self,
      peers: options.configuredPeers,
      isRuledOut: options.bootstrap === false,
      clock: options.clock,
      standing: () => this.#standing.state,
      isMember: (member) => this.#peers.isMember(member),
      send: (to, message) => options.transport.send(to, [message]),
      initialized: (bootstrap) => this.#onInitialized(bootstrap),
      warn: (message, peer) => this.#warnings.add("BOOTSTRAP_REJECTED", message, peer),
      failed: (error) => this.#fail(error),
    });
    const intervalMs = options.resolved.electionTimeoutMaxMs;
    this.#greeter = new Greeter({ ...options, intervalMs, targets: () => this.#greetingTargets() });
    this.#standing = this.#createStandingDriver();
  }

  #createStandingDriver(): StandingDriver {
    const { resolved, transport, configuredPeers } = this.#options;
    return new StandingDriver({
      ...this.#options,
      electionTimeoutMaxMs: resolved.electionTimeoutMaxMs,
      status: () => this.status(),
      changed: (standing) => this.#emit({ kind: "standingChanged", standing }),
      coordinateBootstrap: () => this.#bootstrapper.coordinate(),
      stopDialling: () => {
        transport.setPeers([]);
        for (const { nodeId } of configuredPeers) this.#warnings.clear(nodeId);
      },
      transferLeadership: () => this.#leadership.retire(),
      failed: (error) => this.#fail(error),
    });
  }

  start(): void {
    const { log, transport, logger, isBound, configuredPeers, membership } = this.#options;
    transport.start(this.#transportHandlers());
    this.#followFeatures();
    this.#disk.refresh();
    const { lifecycle } = log;
    this.#warnings.add("ROLLED_BACK", this.#rollback.warning, this.member);
    if (lifecycle.kind === "metadataLost") this.#warnings.add("RECOVERING", dataLossWarning(lifecycle));
    if (lifecycle.kind !== "initialized") transport.setPeers(this.#peers.targets());
    this.#standing.start();
    if (lifecycle.kind === "initialized") this.#run();
    if (isBound && configuredPeers.length === 1) this.#standing.observe({ kind: "reached" });
    if (membership?.autopilot !== undefined) this.#greeter.start();
    logger.info(
      { member: this.member, standing: this.#standing.state.kind, bootCount: log.bootCount },
      "The node started.",
    );
  }

  /** Reconnects if the offered features change, because peers learn of them only from a hello. */
  #followFeatures(): void {
    const { clock, features, transport } = this.#options;
    let advertised = formatFeatures(features?.offered());
    const changed = (): void => {
      if (this.#closing !== undefined) return;
      this.#leadership.peersChanged();
      const offered = formatFeatures(features?.offered());
      if (offered === advertised) return;
      advertised = offered;
      transport.setPeers([]);
      this.#retarget();
    };
    features?.observe(() => clock.defer(() => this.#guard(changed)));
  }

  propose(data: Uint8Array, { signal }: WaitOptions = {}): Promise<Applied<Result>> {
    const driver = commandRefusal(data, this.#options.resolved, this.#options.machine) ?? this.#readyDriver();
    if (driver instanceof QuorateError) return Promise.reject(driver);
    return this.#waiters.proposal(signal, (id) =>
      driver.push({ kind: "proposed", id, entry: "command", data }),
    );
  }

  readIndex({ signal }: WaitOptions = {}): Promise<ReadPoint> {
    const driver = this.#readyDriver();
    if (driver instanceof QuorateError) return Promise.reject(driver);
    const reason = this.#options.machine.stallReason?.();
    if (reason !== undefined)
      return Promise.reject(new QuorateError("UNAVAILABLE", reason, { retryable: true }));
    return driver.readIndex(signal);
  }

  changeMembers(
    changes: readonly MemberChange[],
    { signal, ifIndex }: ChangeOptions = {},
  ): Promise<ConfigurationAt> {
    const driver = this.#readyDriver();
    if (driver instanceof QuorateError) return Promise.reject(driver);
    return this.#memberships.request(signal, (id) =>
      driver.push({ kind: "membershipRequested", id, changes, ifIndex }),
    );
  }

  transferLeadership(options: TransferOptions = {}): Promise<TransferResult> {
    return this.#leadership.transfer(options);
  }

  snapshot({ signal }: WaitOptions = {}): Promise<SnapshotStatus> {
    const driver = this.#readyDriver();
    return driver instanceof QuorateError ? Promise.reject(driver) : driver.snapshot(signal);
  }

  retire(departure: Departure = "none"): Promise<void> {
    return this.#standing.stop(departure);
  }

  get hasCaughtUp(): boolean {
    return this.#readiness?.hasCaughtUp ?? false;
  }

  logWrites(): Latencies {
    return (this.#driver?.logWrites ?? new Histogram()).read();
  }

  lowDisks(): readonly LowDisk[] {
    return this.#disk.lowVoters();
  }

  status(): NodeStatus {
    return nodeStatus({
      member: this.member,
      log: this.#options.log,
      driver: this.#driver,
      readiness: this.#readiness,
      peers: this.#peers,
      brokenLinks: this.#options.transport.brokenLinks(),
      ownAddress: this.#options.address,
      own: this.#localMembership,
      greetsItself: this.#greetsItself,
      disk: this.#disk,
      warnings: this.#warnings.all,
      standing: this.#standing.state,
      isSuspended: this.#rollback.suspension !== undefined,
    });
  }

  observe(listener: (event: NodeEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async close(): Promise<void> {
    await this.retire();
    return this.#end(undefined);
  }

  #readyDriver(): CoreDriver<Result> | QuorateError {
    const driver = this.#driver;
    const refusal = requestRefusal(driver, this.#options.log.lifecycle.kind, this.#closing !== undefined);
    if (refusal !== undefined) return refusal;
    const { warning } = this.#rollback;
    if (warning !== undefined) return new QuorateError("UNAVAILABLE", warning, { retryable: true });
    invariant(driver !== undefined, "a node that is ready has a driver", { member: this.member });
    return driver;
  }

  #transportHandlers(): TransportHandlers {
    const { self: member, log, address, resolved, isVolatile } = this.#options;
    const { priority } = resolved;
    const supportedVersion = this.#options.machine.versions?.known ?? 1;
    return {
      hello: () => {
        const { lifecycle } = log;
        const clusterId = lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : undefined;
        const features = this.#options.features?.offered();
        const counters = this.#rollback.counters();
        return { member, clusterId, ...counters, address, priority, supportedVersion, features, isVolatile };
      },
      sequence: () => this.#options.log.sequence,
      reached: (peer) => this.#guard(() => this.#reached(peer)),
      admit: (peer) => this.#admit(peer),
      connected: (peer, isKnownAddress) => this.#guard(() => this.#connected(peer, isKnownAddress)),
      received: (from, sequence, messages, hello) => this.#received(from, sequence, messages, hello),
      receiving: (from) => this.#accepts(from) && this.#driver?.push({ kind: "receiving", from }),
      disconnected: (peer) => this.#disconnected(peer),
      lost: (peer, cause) => this.#lost(peer, cause),
      refusedBy: (node, refusal) => this.#guard(() => this.#refusedBy(node, refusal)),
    };
  }

  get #greetsItself(): boolean {
    const { state } = this.#standing;
    return (
      state.kind === "bootstrapping" &&
      state.step === "unreached" &&
      this.#options.configuredPeers.length === 1
    );
  }

  #greetingTargets(): readonly PeerTarget[] {
    const state = this.#driver?.state;
    if (state !== undefined)
      return state.role === "follower" && state.leader !== undefined ? [] : this.#peers.targets();
    return this.#greetsItself ? [{ nodeId: nodeIdOf(this.member), addresses: [this.#options.address] }] : [];
  }

  #reached(peer: PeerHello): void {
    if (peer.clusterId !== undefined) this.#contactedBy(peer);
    else this.#standing.observe({ kind: "reached" });
  }

  #admit(peer: PeerHello): Refusal | undefined {
    this.#peers.recordIncarnation(peer);
    const refusal = this.#peers.validate(peer);
    if (refusal !== undefined && this.#precedesJoin(refusal)) return refusal;
    if (refusal !== undefined) {
      if (refusal.code === "OTHER_CLUSTER") this.#warnings.metOtherCluster(refusal);
      this.#options.logger.warn(
        { peer: peer.member, code: refusal.code },
        `Refused a peer: ${refusal.reason}`,
      );
      if (refusal.code === "ROLLED_BACK") this.#rollback.refused(peer.member);
      return refusal;
    }
    this.#peers.recordHello(peer);
    if (this.#options.features !== undefined) this.#leadership.peersChanged();
    if (peer.clusterId !== undefined) this.#contactedBy(peer);
    if (this.#peers.isUnknownPeer(peer.member)) this.#retarget();
    return undefined;
  }

  /** Returns true for a refusal that needs no warning, because the refused node is about to join. */
  #precedesJoin({ code }: Refusal): boolean {
    const { membership } = this.#options;
    const joinsByItself = membership?.autopilot !== undefined || membership?.hasSeeds === true;
    return joinsByItself && (code === "NOT_MEMBER" || code === "OTHER_INCARNATION");
  }

  #contactedBy({ member, address }: PeerHello): void {
    this.#standing.observe({ kind: "contacted", by: { nodeId: nodeIdOf(member), address } });
  }

  #retarget(): void {
    if (this.#driver !== undefined) this.#options.transport.setPeers(this.#peers.targets());
  }

  /**
   * Called when all peers have stopped reporting that this data directory was rolled back to an older copy. Reconnects
   * to all peers, because the open connections still identify this node by its old boot count and write sequence.
   */
  #resumed(): void {
    const { logger, transport } = this.#options;
    logger.info({ member: this.member }, "Peers no longer report this data directory as an older copy.");
    this.#warnings.clear(this.member);
    transport.setPeers([]);
    transport.setPeers(this.#peers.targets());
  }

  #connected(peer: PeerHello, isKnownAddress: boolean): void {
    this.#rollback.connected(peer, isKnownAddress);
    this.#peers.connected(peer);
    this.#warnings.clear(nodeIdOf(peer.member));
    this.#bootstrapper.connected(peer.member, peer.clusterId);
    this.#leadership.peersChanged();
    this.#emit({ kind: "peerConnected", peer: nodeIdOf(peer.member) });
  }

  #disconnected(peer: MemberId): void {
    this.#peers.disconnected(peer);
    this.#bootstrapper.disconnected(peer);
  }

  #lost(peer: MemberId, cause: CloseCause): void {
    if (this.#peers.lost(peer)) this.#retarget();
    if (cause === "remote") this.#driver?.push({ kind: "peerLost", peer });
    this.#emit({ kind: "peerLost", peer: nodeIdOf(peer), reason: cause });
  }

  #accepts(from: MemberId): boolean {
    const isRefused = this.#peers.isOfOtherCluster(from) || this.#peers.isOutdated(from);
    return !isRefused && this.#closing === undefined && this.#rollback.suspension === undefined;
  }

  #received(from: MemberId, sequence: number, messages: readonly PeerMessage[], hello: PeerHello): void {
    this.#peers.restoreHello(hello);
    if (!this.#accepts(from)) return;
    this.#rollback.received(from, hello.runId, sequence);
    this.#greeter.heardFrom(from);
    for (const message of messages) {
      if (message.kind === "timeoutNow" && this.#options.machine.stallReason?.() !== undefined) continue;
      if (isBootstrapMessage(message)) this.#bootstrapper.received(from, message);
      else if (message.kind === "diskReport") this.#disk.received(from, message);
      else if (this.#driver !== undefined) {
        this.#bootstrapper.markInitialized(from);
        if (this.#peers.recordMessage(from)) this.#retarget();
        this.#driver.push({ kind: "received", from, message });
      }
    }
  }

  #refusedBy(node: NodeId, refusal: Refusal): void {
    const isNew = this.#options.log.lifecycle.kind === "uninitialized";
    // A member's address may lead to another node for a while, for example until a cached DNS record expires.
    if (isTransient(refusal) || (isNew ? this.#precedesJoin(refusal) : refusal.code === "WRONG_NODE")) return;
    if (refusal.code === "OTHER_CLUSTER") {
      this.#warnings.metOtherCluster(refusal);
      return;
    }
    this.#warnings.add("REFUSED_BY_PEER", `${node} refused this node: ${refusal.reason}`, node);
    if (refusal.code !== "ROLLED_BACK") return;
    this.#rollback.reportedBy(node, refusal.reason);
    this.#warnings.add("ROLLED_BACK", this.#rollback.warning, this.member);
  }

  #onInitialized(bootstrap: BootstrapRecord): void {
    if (this.#closing !== undefined) return;
    this.#standing.observe({ kind: "initialized" });
    this.#run();
    this.#emit({ kind: "initialized", clusterId: bootstrap.clusterId });
  }

  /** Restores the snapshot, if the state machine needs it, and then starts the core. */
  #run(): void {
    const { clock, log, machine } = this.#options;
    const { lifecycle } = log;
    invariant(lifecycle.kind === "initialized", "a running node is initialized", { member: this.member });
    const { snapshot, lastIncluded } = lifecycle.restored;
    if (snapshot === undefined || continuesFromLog(machine.storedIndex, lastIncluded))
      this.#drive(lifecycle.restored);
    else {
      restoreMachine(machine, log.snapshots, snapshot, clock).then(
        () => this.#closing === undefined && this.#drive(lifecycle.restored),
        (error: unknown) => this.#fail(error),
      );
    }
  }

  #drive(restored: RestoredState): void {
    const { clock, log, logger, machine, observer, random, resolved, transport } = this.#options;
    this.#driver = new CoreDriver(coreOptions(resolved, this.member, random.uint32()), restored, {
      clock,
      log,
      machine,
      scheduler: this.scheduler,
      waiters: this.#waiters,
      memberships: this.#memberships,
      observer,
      options: resolved,
      disk: this.#disk,
      snapshotEvent: (event) => this.#snapshotEvent(event),
      turnEnded: (nowMs) => this.#readiness?.turnEnded(nowMs),
      send: (to, messages) => {
        if (this.#rollback.suspension !== undefined) return;
        if (!this.#peers.isOutdated(to)) transport.send(to, messages);
      },
      roleChanged: (change) => this.#roleChanged(change),
      membershipChanged: (view) => this.#membershipChanged(view),
      failed: (error) => this.#fail(error),
    });
    this.#readiness = new Readiness(this.#driver, clock, logger);
    this.#peers.membershipChanged(this.#driver.state.outbox.reportedMembership);
    this.#followConfiguration(this.#driver.state);
    for (const difference of this.#peers.differences()) {
      logger.info(difference, "The peers option differs from the log. Using the members in the log.");
    }
    transport.setPeers(this.#peers.targets());
    this.#warnings.add("RECOVERING", dataLossWarning(log.lifecycle));
  }

  #roleChanged(change: RoleChange): void {
    const { role, term, leader } = change;
    this.#roles.changed(change);
    this.#warnings.roleChanged(change);
    this.#leadership.roleChanged(leader);
    this.#emit({ kind: "roleChanged", role, term, leader });
  }

  #snapshotEvent(event: SnapshotEvent): void {
    const { kind, ...info } = event;
    this.#disk.refresh();
    if (kind === "snapshotFailed")
      this.#options.logger.warn(info, "A snapshot operation failed and will be retried.");
    else this.#options.logger.debug({ kind, ...info }, "Snapshot event.");
    this.#emit(event);
  }

  #membershipChanged(view: MembershipView): void {
    const { effective } = view;
    this.#peers.membershipChanged(view);
    this.#options.transport.setPeers(this.#peers.targets());
    this.#leadership.peersChanged();
    this.#emit({ kind: "membershipChanged", ...effective });
    if (this.#driver !== undefined) this.#followConfiguration(this.#driver.state);
  }

  #followConfiguration(state: RaftState): void {
    this.#localMembership.follow(state);
    const { configuration } = newestConfiguration(state.log);
    const role = isVoter(configuration, this.member) ? "voter" : "learner";
    this.#standing.observe({
      kind: "configured",
      as: isMember(configuration, this.member) ? role : "unconfirmed",
    });
  }

  #emit(event: NodeEvent): void {
    for (const listener of this.#listeners) this.#guard(() => listener(event));
  }

  /** If `fn` throws or rejects, stops the node instead of the process. */
  #guard(fn: () => unknown): void {
    callGuarded(fn, (error) => this.#fail(error));
  }

  #fail(error: unknown): void {
    if (this.#closing !== undefined) return;
    const reason = asStopReason(error);
    const cause = reason.cause === undefined ? {} : { cause: String(reason.cause) };
    this.#options.logger.error({ code: reason.code, ...cause }, `Stopping the node: ${reason.message}`);
    void this.#end(reason);
  }

  #end(reason: QuorateError | undefined): Promise<void> {
    this.#closing ??= this.#shutDown(reason);
    this.#standing.observe({ kind: "closed" });
    return this.#closing;
  }

  async #shutDown(reason: QuorateError | undefined): Promise<void> {
    const { log, machine, transport } = this.#options;
    this.#driver?.stop();
    this.#disk.stop();
    this.#leadership.stop();
    this.#bootstrapper.stop();
    this.#greeter.stop();
    const why = reason === undefined ? "This node was closed." : `This node stopped: ${reason.message}`;
    const closed = (outcome: Outcome): QuorateError =>
      new QuorateError("CLOSED", why, { retryable: true, outcome, cause: reason });
    this.#waiters.end(closed);
    this.#memberships.end(closed);
    // The log's lock keeps another process away until the state machine has finished its writes.
    const closeLog = (): Promise<void> => machine.close?.().then(() => log.close()) ?? log.close();
    // Close both the transport and the log, even if one of them fails to close. Only a failure of the log is reported.
    const [, logClosed] = await Promise.allSettled([transport.close(), closeLog()]);
    if (reason !== undefined) this.#closed.reject(reason);
    else if (logClosed.status === "rejected") this.#closed.reject(asStopReason(logClosed.reason));
    else this.#closed.resolve();
  }
}
