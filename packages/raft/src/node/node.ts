/**
 * Starts a node, runs its core, serves its API and shuts it down. `PeerTraffic` deals with the peers, and
 * `StandingDriver` with joining and leaving. This file contains no Raft logic.
 */

import {
  asStopReason,
  callGuarded,
  deferred,
  guardLogger,
  Histogram,
  invariant,
  type Latencies,
  type NotReady,
  type Outcome,
  QuorateError,
  Scheduler,
} from "@quorate/base";
import {
  type ConfigurationAt,
  type ConfigurationChange,
  isMember,
  isVoter,
  type MemberId,
  type MembershipView,
  memberId,
  newestConfiguration,
  type RaftState,
  type RestoredState,
  type RoleChange,
} from "../core/index.ts";
import type { BootstrapRecord, Departure } from "../ports/index.ts";
import { continuesFromLog } from "../ports/stateMachine.ts";
import { DiskMonitor } from "./diskSpace.ts";
import { CoreDriver } from "./driver/coreDriver.ts";
import { MembershipWaiters, Waiters } from "./driver/waiters.ts";
import { StandingDriver } from "./joinAndLeave/driver.ts";
import { LocalMembership } from "./joinAndLeave/localMembership.ts";
import { LeadershipTransfer } from "./leadership.ts";
import { commandRefusal, coreOptions, resolveRaftOptions } from "./options.ts";
import { PeerTraffic } from "./peers/traffic.ts";
import type {
  Applied,
  ChangeOptions,
  LocalStatus,
  LowDisk,
  NodeEvent,
  QuorumTime,
  RaftNode,
  ReadPoint,
  SnapshotEvent,
  SnapshotStatus,
  TransferOptions,
  TransferResult,
  WaitOptions,
} from "./raftNode.ts";
import { RecentWarnings } from "./recentWarnings.ts";
import { restoreMachine } from "./snapshot/coordinator.ts";
import { type RunningOptions, resolvePeers, type StartOptions } from "./startOptions.ts";
import { CommitMonitor } from "./status/commitMonitor.ts";
import { Readiness } from "./status/readiness.ts";
import { ReadProbe } from "./status/readProbe.ts";
import { requestRefusal } from "./status/requestRefusal.ts";
import { RoleLogger } from "./status/roleLogger.ts";
import { localStatus } from "./status/status.ts";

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

class RunningNode<Result> implements RaftNode<Result> {
  readonly member: MemberId;
  readonly scheduler: Scheduler;
  readonly closed: Promise<void>;
  readonly #options: RunningOptions<Result>;
  readonly #peers: PeerTraffic<Result>;
  readonly #waiters = new Waiters<Result>();
  readonly #memberships = new MembershipWaiters();
  readonly #listeners = new Set<(event: NodeEvent) => void>();
  readonly #leadership: LeadershipTransfer;
  #driver: CoreDriver<Result> | undefined;
  #probe: ReadProbe | undefined;
  #commits: CommitMonitor | undefined;
  #readiness: Readiness | undefined;
  #reportedReason: NotReady | undefined;
  readonly #localMembership: LocalMembership;
  readonly #warnings: RecentWarnings;
  readonly #roles: RoleLogger;
  readonly #disk: DiskMonitor;
  readonly #standing: StandingDriver;
  #closing: Promise<void> | undefined;
  readonly #closed = deferred();
  readonly #admitted = deferred();
  readonly admitted: Promise<void> = this.#admitted.promise;

  constructor(options: RunningOptions<Result>) {
    this.#options = options;
    this.member = options.self;
    this.scheduler = new Scheduler(options.clock, (error) => this.#fail(error), options.turnBudgetMs);
    this.closed = this.#closed.promise;
    // Avoid an unhandled rejection if the application does not await `closed`.
    this.closed.catch(() => {});
    this.#roles = new RoleLogger(options.logger);
    this.#disk = new DiskMonitor({ ...options, state: () => this.#driver?.state });
    this.#warnings = new RecentWarnings(options.clock);
    this.#localMembership = new LocalMembership(options.self, options.log);
    this.#leadership = new LeadershipTransfer({
      driver: () => this.#readyDriver(),
      waiters: this.#waiters,
      clock: options.clock,
      electionTimeoutMaxMs: options.resolved.electionTimeoutMaxMs,
      priority: options.resolved.priority,
      priorityOf: (peer) => this.#peers.registry.priorityOf(peer),
      features: options.features,
      featuresOf: (peer) => this.#peers.registry.helloOf(peer)?.features,
      observe: (listener) => this.observe(listener),
    });
    this.#standing = new StandingDriver({
      ...options,
      electionTimeoutMaxMs: options.resolved.electionTimeoutMaxMs,
      status: () => this.status(),
      changed: (standing) => this.#emit({ kind: "standingChanged", standing }),
      coordinateBootstrap: () => this.#peers.bootstrapper.coordinate(),
      stopDialling: () => this.#peers.stopDialling(),
      transferLeadership: () => this.#leadership.retire(),
      failed: (error) => this.#fail(error),
    });
    this.#peers = new PeerTraffic(options, {
      standing: this.#standing,
      leadership: this.#leadership,
      disk: this.#disk,
      warnings: this.#warnings,
      driver: () => this.#driver,
      initialized: (bootstrap) => this.#onInitialized(bootstrap),
      emit: (event) => this.#emit(event),
      failed: (error) => this.#fail(error),
    });
  }

  start(): void {
    const { log, logger } = this.#options;
    const { lifecycle } = log;
    this.#peers.start();
    this.#disk.refresh();
    this.#standing.start();
    if (lifecycle.kind === "initialized") this.#run();
    else this.#admitted.resolve();
    this.#peers.startGreeting();
    this.#warnings.followLeader(this.status());
    logger.info(
      { member: this.member, standing: this.#standing.state.kind, bootCount: log.bootCount },
      "The node started.",
    );
  }

  propose(data: Uint8Array, { signal }: WaitOptions = {}): Promise<Applied<Result>> {
    const driver = commandRefusal(data, this.#options.resolved, this.#options.machine) ?? this.#readyDriver();
    if (driver instanceof QuorateError) return Promise.reject(driver);
    return this.#waiters.proposal(signal, (id) =>
      driver.push({ kind: "proposed", id, entry: "command", data }),
    );
  }

  readIndex({ signal }: WaitOptions = {}): Promise<ReadPoint> {
    return this.#read(signal, true);
  }

  readMembers(): Promise<unknown> {
    return this.#read(undefined, !this.isCurrent);
  }

  #read(signal: AbortSignal | undefined, needsMachine: boolean): Promise<ReadPoint> {
    const driver = this.#readyDriver();
    if (driver instanceof QuorateError) return Promise.reject(driver);
    const reason = this.#options.machine.stallReason?.();
    if (reason !== undefined) {
      return Promise.reject(new QuorateError("UNAVAILABLE", reason, { retryable: true }));
    }
    const refusal = this.#probe?.refusal;
    return refusal === undefined ? driver.readIndex(signal, needsMachine) : Promise.reject(refusal);
  }

  changeMembers(
    changes: readonly ConfigurationChange[],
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

  async retire(departure: Departure = "none", { signal }: WaitOptions = {}): Promise<void> {
    const error = await this.#standing.stop(departure, signal);
    if (error !== undefined) throw error;
  }

  get hasCaughtUp(): boolean {
    return this.#probe?.hasCaughtUp ?? false;
  }

  get firstVersion(): number {
    return this.#peers.registry.firstVersion;
  }

  get isCurrent(): boolean {
    return this.#probe?.isCurrent ?? false;
  }

  get hasRecentRead(): boolean {
    return this.#probe?.hasRecentRead ?? false;
  }

  holdReadsWhile(term: number, isHeld: () => boolean): () => void {
    return this.#driver?.holdReadsWhile(term, isHeld) ?? (() => {});
  }

  quorumTime(): QuorumTime {
    return this.#peers.quorumTime();
  }

  markUsed(): void {
    this.#peers.duplicates.markUsed();
  }

  logWrites(): Latencies {
    return (this.#driver?.logWrites ?? new Histogram()).read();
  }

  lowDisks(): readonly LowDisk[] {
    return this.#disk.lowVoters();
  }

  status(): LocalStatus {
    const stalls = [this.#probe?.warning, this.#commits?.warning].filter((stall) => stall !== undefined);
    return localStatus({
      member: this.member,
      log: this.#options.log,
      driver: this.#driver,
      readiness: this.#readiness,
      peers: this.#peers.registry,
      brokenLinks: this.#options.transport.brokenLinks(),
      ownAddress: this.#options.address,
      own: this.#localMembership,
      greetsItself: this.#peers.greetsItself,
      disk: this.#disk,
      warnings: [...this.#peers.warnings(), ...this.#warnings.all, ...stalls],
      standing: this.#standing.state,
      isSuspended: this.#peers.rollback.suspension !== undefined,
    });
  }

  observe(listener: (event: NodeEvent) => void): () => void {
    this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  async close(): Promise<void> {
    await this.#standing.stop("none");
    return this.#end(undefined);
  }

  #readyDriver(): CoreDriver<Result> | QuorateError {
    const driver = this.#driver;
    const refusal = requestRefusal(driver, this.#options.log.lifecycle.kind, this.#closing !== undefined);
    if (refusal !== undefined) return refusal;
    const warning = this.#peers.rollback.warning ?? this.#peers.duplicates.stopReason;
    if (warning !== undefined) return new QuorateError("UNAVAILABLE", warning, { retryable: true });
    invariant(driver !== undefined, "a node that is ready has a driver", { member: this.member });
    return driver;
  }

  #onInitialized(bootstrap: BootstrapRecord): void {
    if (this.#closing !== undefined) return;
    this.#standing.observe({ kind: "initialized" });
    this.#run();
    this.#emit({ kind: "initialized", clusterId: bootstrap.clusterId });
  }

  #run(): void {
    this.#peers.duplicates.challengeAll(() => this.#restore());
  }

  /** Restores the snapshot, if the state machine needs it, and then starts the core. */
  #restore(): void {
    this.#admitted.resolve();
    const { clock, log, machine } = this.#options;
    const { lifecycle } = log;
    invariant(lifecycle.kind === "initialized", "a running node is initialized", { member: this.member });
    const { snapshot, lastIncluded } = lifecycle.restored;
    if (snapshot === undefined || continuesFromLog(machine.storedIndex, lastIncluded)) {
      this.#drive(lifecycle.restored);
    } else {
      restoreMachine(machine, log.snapshots, snapshot, clock).then(
        () => this.#closing === undefined && this.#drive(lifecycle.restored),
        (error: unknown) => this.#fail(error),
      );
    }
  }

  #drive(restored: RestoredState): void {
    const { clock, log, logger, machine, observer, random, resolved } = this.#options;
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
      turnEnded: (nowMs) => this.#turnEnded(nowMs),
      send: (to, messages) => this.#peers.send(to, messages),
      roleChanged: (change) => this.#roleChanged(change),
      membershipChanged: (view) => this.#membershipChanged(view),
      failed: (error) => this.#fail(error),
    });
    this.#probe = new ReadProbe({
      driver: this.#driver,
      clock,
      changed: (isCurrent) => this.#emit({ kind: "currentChanged", isCurrent }),
      caughtUp: () => this.#reportReadiness(),
    });
    this.#commits = new CommitMonitor(this.#driver.state);
    this.#readiness = new Readiness(this.#driver, this.#probe, clock);
    this.#peers.membershipChanged(this.#driver.state.outbox.reportedMembership);
    this.#followConfiguration(this.#driver.state);
    for (const difference of this.#peers.registry.differences()) {
      logger.info(difference, "The peers option differs from the log. Using the members in the log.");
    }
  }

  #turnEnded(nowMs: number): void {
    this.#probe?.turnEnded(nowMs);
    this.#commits?.turnEnded(nowMs);
    this.#reportReadiness();
  }

  #reportReadiness(): void {
    const { statusChanged, transport } = this.#options;
    const reason = this.#readiness?.notReadyReason(transport.brokenLinks());
    if (reason === this.#reportedReason) return;
    this.#reportedReason = reason;
    statusChanged?.("readiness");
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
    if (kind === "snapshotFailed") {
      this.#options.logger.warn(info, "A snapshot operation failed and will be retried.");
    } else {
      this.#options.logger.debug({ kind, ...info }, "Snapshot event.");
    }
    this.#emit(event);
  }

  #membershipChanged(view: MembershipView): void {
    const { effective } = view;
    this.#peers.membershipChanged(view);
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
    if (event.kind === "roleChanged" || event.kind === "standingChanged") {
      this.#warnings.followLeader(this.status());
    }
    for (const listener of this.#listeners) this.#guard(() => listener(event));
    this.#options.statusChanged?.("event");
  }

  /** If `fn` throws or rejects, stops the node instead of the process. */
  #guard(fn: () => unknown): void {
    callGuarded(fn, (error) => this.#fail(error));
  }

  #fail(error: unknown): void {
    if (this.#closing !== undefined) return;
    const reason = asStopReason(error);
    this.#options.logger.error({ code: reason.code, err: reason }, `Stopping the node: ${reason.message}`);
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
    this.#peers.stop();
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
