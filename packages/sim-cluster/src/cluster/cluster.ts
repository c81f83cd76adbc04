/**
 * A cluster of simulated hosts. Each host has a disk, an address and, while it is up, a process started by a
 * `NodeFactory`. A process exit is a violation unless an injected fault explains it.
 */

import { invalidArgument, QuorateError } from "@quorate/base";
import type { MembershipChange } from "@quorate/client";
import type { AutopilotOptions } from "@quorate/node/internal";
import { type ConfigurationChange, type LogStore, type MemberId, maxVoters } from "@quorate/raft";
import { type DirectoryCopy, SimulatedDirectory } from "../environment/disk/directory.ts";
import type { SimulatedProcess } from "../environment/process.ts";
import type { DeterministicRandom } from "../environment/random.ts";
import { errorMessage } from "../environment/trace.ts";
import type { World } from "../environment/world.ts";
import type { Checks } from "../invariants/checks.ts";
import { acceptError } from "../invariants/errors.ts";
import type { MemberHistory } from "../invariants/history.ts";
import { ExitChecker } from "./exitChecker.ts";
import { type JoinPlan, nodeNames, type RunningNode, SimulatedHost } from "./host.ts";
import { areQuorum } from "./membership.ts";

export interface NodeFactory {
  /** If true, a removed node stops, and can only join again with an empty directory. */
  readonly detectsRemoval?: boolean;
  start(cluster: SimulatedCluster, host: SimulatedHost, process: SimulatedProcess): Promise<RunningNode>;
}

/** The delay before restarting a node that failed to join. */
const restartDelayMs = 500;

function peersOption(hosts: readonly SimulatedHost[]): Readonly<Record<string, string>> {
  return Object.fromEntries(hosts.map(({ name, address }) => [name, address]));
}

function actionsOf(change: ConfigurationChange): readonly MembershipChange[] {
  const isAction = change.kind === "remove" || change.kind === "promote" || change.kind === "demote";
  return isAction ? [{ kind: change.kind, member: change.id }] : [];
}

export class SimulatedCluster {
  readonly world: World;
  readonly checks: Checks;
  readonly hosts: readonly SimulatedHost[];
  readonly detectsRemoval: boolean;
  /**
   * True once the cluster may have come to an end: its voters lost so much data that they are no quorum, or all nodes
   * in a `peers` list have no data.
   */
  isLost = false;
  /** The members that asked to leave the cluster. */
  readonly leavers: Set<MemberId> = new Set();
  /** The requests for membership changes that have not ended, with the process that made each. */
  readonly #requests = new Set<{ readonly process: SimulatedProcess | undefined }>();
  readonly #exits: ExitChecker;
  readonly #factory: NodeFactory;
  readonly #diskRandom: DeterministicRandom;

  readonly #initialHosts: readonly SimulatedHost[];

  /** Creates `count` initial members, plus `spares` additional hosts that may join later. */
  constructor(world: World, checks: Checks, count: number, factory: NodeFactory, spares: number = 0) {
    this.world = world;
    this.checks = checks;
    this.#factory = factory;
    this.detectsRemoval = factory.detectsRemoval === true;
    this.#exits = new ExitChecker(this);
    this.#diskRandom = world.random("disk");
    const names = nodeNames(count + spares);
    this.hosts = names.map((name, at) => new SimulatedHost(name, this.#diskRandom, at >= count));
    this.#initialHosts = this.hosts.slice(0, count);
    checks.onLaterCluster = (founder) => this.#checkLaterCluster(founder);
  }

  /**
   * Turns autopilot on. Every node lists the first `listed` nodes in `peers`. If `startsAlone` is true, the first node
   * lists only itself until `grow` is called.
   */
  useAutopilot(options: AutopilotOptions, listed: number, startsAlone: boolean): void {
    for (const [at, host] of this.hosts.entries()) {
      const peers = peersOption(this.#initialHosts.slice(0, startsAlone && at === 0 ? 1 : listed));
      host.autopilot = { peers, options };
    }
  }

  /** Restarts the node that bootstrapped alone, if there is one, with the `peers` of the other nodes. */
  grow(): void {
    const [founder, second] = this.hosts;
    if (this.isLost || founder?.autopilot === undefined || second?.autopilot === undefined) return;
    if (second.name in founder.autopilot.peers || !(second.name in second.autopilot.peers)) return;
    this.world.trace.announce("fault", `${founder.name} gets the peers of the other nodes`);
    this.checks.history.probe("cluster grown from one node");
    founder.autopilot = second.autopilot;
    if (!founder.isUp) return;
    this.crash(founder, false);
    this.start(founder);
  }

  /** Returns the host's `peers` option: the host and the initial members, or only the host if it is joining. */
  peersOf(host: SimulatedHost): Readonly<Record<string, string>> {
    if (host.autopilot !== undefined) return host.autopilot.peers;
    if (host.joins !== undefined) return peersOption([host]);
    if (this.#initialHosts.includes(host)) return peersOption(this.#initialHosts);
    return peersOption([...this.#initialHosts.slice(0, maxVoters - 1), host]);
  }

  /** Returns the hosts that `host` needs for a bootstrap. The list is empty if `host` asks to join instead. */
  #listedBy(host: SimulatedHost): readonly SimulatedHost[] {
    return host.joins === undefined ? Object.keys(this.peersOf(host)).map((name) => this.host(name)) : [];
  }

  /**
   * Checks the lists of all nodes, because the founder's own list proves nothing. A node that lists only itself has
   * always lost all the data in its list.
   */
  #checkLaterCluster({ member, clusterId }: MemberHistory): void {
    const { history } = this.checks;
    history.probe("second cluster");
    const kept = this.hosts
      .flatMap((host) => this.#listedBy(host))
      .find((host) => (host.member?.clusterId ?? clusterId) !== clusterId);
    history.require(
      kept === undefined,
      "one cluster",
      () => `${member} bootstraps a second cluster, although the listed node ${kept?.name} has its data`,
    );
  }

  host(name: string): SimulatedHost {
    const found = this.hosts.find((host) => host.name === name);
    if (found === undefined) {
      throw invalidArgument(
        `Unknown node ${name}. Nodes: ${this.hosts.map((host) => host.name).join(", ")}.`,
      );
    }
    return found;
  }

  /** Returns the hosts that are running or paused. */
  up(): readonly SimulatedHost[] {
    return this.hosts.filter((host) => host.isUp);
  }

  /** The running leader of the newest term, if any. */
  leader(): SimulatedHost | undefined {
    let newest: SimulatedHost | undefined;
    let newestTerm = -1;
    for (const host of this.hosts) {
      const state = host.member?.state;
      if (!host.isUp || state?.role !== "leader" || state.currentTerm <= newestTerm) continue;
      newest = host;
      newestTerm = state.currentTerm;
    }
    return newest;
  }

  startAll(): void {
    for (const host of this.hosts) this.start(host);
  }

  /** Starts the host, unless it is already up. */
  start(host: SimulatedHost): void {
    if (host.isSpare) return;
    // A node whose write has failed stops as soon as it notices.
    if (host.stopping !== undefined || (host.isUp && host.diskProfile.hasFailed)) {
      host.stopping = { restarts: true };
    }
    // If a node's directory was rolled back, start the node only once. Further starts would raise its boot count and
    // hide the rollback from peers.
    if (host.isUp || (host.damage === "rolledBack" && host.isCopyStarted && host.stopReason === undefined)) {
      return;
    }
    host.isCopyStarted = host.damage === "rolledBack";
    host.starts += 1;
    host.stopReason = undefined;
    host.diskProfile.failsNext = false;
    host.diskProfile.hasFailed = false;
    host.diskProfile.hasSnapshotFailed = false;
    this.world.trace.observer?.ended("down", host.name);
    const process = this.world.process(host.name);
    process.clock.setRate(host.clockRate);
    host.process = process;
    host.log = undefined;
    this.world.trace.note(host.name, `process starts (start ${host.starts})`);
    process.onExit(() => this.#ended(host));
    const pendingCrash = host.crashOnNextStart;
    host.crashOnNextStart = undefined;
    if (pendingCrash !== undefined) process.injectAt(pendingCrash.calls, pendingCrash.inject);
    this.world.scheduler.schedule(0, process, () => {
      this.#factory.start(this, host, process).then(
        (running) => {
          if (!process.isAlive) return;
          host.running = running;
          this.#exits.watchStop(host, process, running);
          host.application?.start(process);
          running.closed.then(
            async () => {
              if (host.application && host.stopping === undefined) await host.application.idle(process);
              this.#exit(host, process);
            },
            (error: unknown) => this.#exit(host, process, error),
          );
        },
        (error: unknown) => this.#startFailed(host, process, error),
      );
    });
  }

  /** Called by the node factory when the log is open. */
  opened(host: SimulatedHost, log: LogStore): MemberHistory {
    const member = `${log.identity.nodeId}.${log.identity.incarnation}` as MemberHistory["member"];
    if (host.isForeign) {
      this.checks.history.fail("identity", `${host.name} opened the directory of ${member}`);
    }
    host.log = log;
    // A wiped node joins as a new member, so it no longer counts as having lost data.
    const isNew = (host.joins ?? host.autopilot) !== undefined && log.lifecycle.kind === "uninitialized";
    if (isNew && host.damage === "wiped") host.damage = "none";
    host.member = this.checks.opened(log.lifecycle, member, host.damage);
    if (isNew && host.joins !== undefined) this.#exits.watchJoin(host);
    return host.member;
  }

  /** Kills the process. If `isSilent` is true, the machine loses power, and peers do not see its connections close. */
  crash(host: SimulatedHost, isSilent: boolean): void {
    const { process } = host;
    if (process === undefined || !process.isAlive) return;
    if (host.directory.hasWriteInFlight) this.checks.history.probe("crash with a write in flight");
    if (host.member?.state?.role === "leader") this.checks.history.probe("leader crashed");
    this.world.trace.note(host.name, isSilent ? "power cut" : "killed");
    if (isSilent) this.#exits.powerLost(host);
    process.kill();
    this.world.network.processEnded(process, isSilent);
  }

  /** Stops the node gracefully. If `leaves` is true, the node first leaves the cluster. */
  stop(host: SimulatedHost, leaves: boolean): void {
    const { member, process, running } = host;
    if (running === undefined) this.crash(host, false);
    if (running === undefined || host.stopping !== undefined) return;
    this.world.trace.note(host.name, leaves ? "asked to leave" : "asked to stop");
    host.stopping = { restarts: false };
    if (leaves) this.#requests.add({ process });
    if (leaves && member !== undefined) this.leavers.add(member.member);
    const departureFailed = (error: unknown): void => {
      if (!(error instanceof QuorateError) || error.code !== "TIMED_OUT") throw error;
      this.world.trace.note(host.name, "stopped without telling the leader");
    };
    this.world.scheduler.schedule(
      0,
      process,
      () => void running.close({ leave: leaves }).catch(departureFailed),
    );
  }

  /** Pauses the process. If `isSuspended` is true, its monotonic clock stops too. */
  pause(host: SimulatedHost, isSuspended: boolean = false): void {
    if (!host.isUp || host.isPaused) return;
    if (host.member?.state?.role === "leader") this.checks.history.probe("leader paused");
    this.world.trace.note(host.name, isSuspended ? "suspended" : "paused");
    this.world.trace.observer?.began("paused", host.name);
    if (isSuspended) host.process?.suspend();
    else host.process?.pause();
  }

  resume(host: SimulatedHost, timersFirst: boolean): void {
    if (!host.isPaused) return;
    this.world.trace.observer?.ended("paused", host.name);
    this.world.trace.note(host.name, `resumed, ${timersFirst ? "timers" : "arrivals"} first`);
    host.process?.resume(timersFirst);
  }

  /**
   * Kills the process and wipes the host's own directory, even during a `foreignDisk` fault. `joins` sets how the node
   * starts from now on. With "bootstrap", the node starts with a list of peers, and the existing cluster refuses it.
   * Under autopilot, a node always keeps its `peers`.
   */
  wipe(host: SimulatedHost, joins: JoinPlan | "bootstrap" | undefined = host.joins): void {
    this.restoreOwnDirectory(host);
    this.crash(host, false);
    this.world.trace.note(host.name, "directory wiped");
    if (!host.directory.isEmpty) host.damage = "wiped";
    host.directory.wipe();
    host.member = undefined;
    host.joins = joins === "bootstrap" || host.autopilot !== undefined ? undefined : joins;
    if (this.checks.history.clusterIds.length === 0) return;
    const isEmpty = (listed: readonly SimulatedHost[]): boolean =>
      listed.length > 0 && listed.every(({ member }) => member?.clusterId === undefined);
    this.isLost ||= !areQuorum(this, () => true) || this.hosts.some((one) => isEmpty(this.#listedBy(one)));
  }

  /**
   * Makes the host join the cluster. If the host is running but is not a member, it is restarted, because a node reads
   * its join plan only at startup.
   */
  join(host: SimulatedHost, plan: JoinPlan): void {
    if (host.isUp && host.member?.isInitialized === true) return;
    if (host.autopilot === undefined) {
      if (host.isUp && !host.isJoining) this.crash(host, false);
      host.joins = plan;
    }
    host.isSpare = false;
    this.start(host);
  }

  /** Sends the node one request that contains all of `changes`. A probe records the result. */
  changeMembers(host: SimulatedHost, changes: readonly ConfigurationChange[]): void {
    const { history } = this.checks;
    // Only a client's request is recorded as an operator's decision, which autopilot must not undo.
    const changed: Promise<unknown> | undefined =
      host.autopilot === undefined
        ? host.running?.raft.changeMembers(changes)
        : host.running?.store?.members.change(changes.flatMap(actionsOf));
    if (changed === undefined) return;
    const request = { process: host.process };
    this.#requests.add(request);
    changed
      .finally(() => this.#requests.delete(request))
      .then(
        () => history.probe("membership changed on request"),
        (error: unknown) => {
          const own = ["INVALID_ARGUMENT", "MEMBERSHIP_CHANGE_REJECTED"] as const;
          if (!acceptError(history, host.name, error, own)) return;
          if (error.code === "MEMBERSHIP_CHANGE_REJECTED") history.probe("change refused");
        },
      );
  }

  /** Returns true if a request of one of `hosts` may still change the voters, although no log shows it yet. */
  isChangeRequested(hosts: readonly SimulatedHost[] = this.hosts): boolean {
    return [...this.#requests].some(({ process }) =>
      hosts.some((host) => host.isUp && host.process === process),
    );
  }

  copy(host: SimulatedHost): DirectoryCopy {
    return host.directory.copy();
  }

  /** Copies the directory. Returns a function that kills the process and rolls the directory back to the copy. */
  prepareRollback(host: SimulatedHost): () => void {
    const copy = this.copy(host);
    const { member } = host;
    return () => {
      if (host.member === member) this.rollBack(host, copy);
    };
  }

  /** Returns true if all other nodes are running and have durably recorded the host's current boot count. */
  isKnownToAll(host: SimulatedHost): boolean {
    const { log } = host;
    if (log === undefined) return false;
    const member = `${log.identity.nodeId}.${log.identity.incarnation}` as MemberHistory["member"];
    return this.hosts.every((other) => {
      if (other === host) return true;
      const isIdle = other.isUp && !other.isPaused && !other.directory.hasWriteInFlight;
      return isIdle && (other.log?.peerWatermarks.get(member)?.bootCount ?? 0) >= log.bootCount;
    });
  }

  /** Kills the process and replaces its directory with a copy of the directory of `other`. */
  useDirectoryOf(host: SimulatedHost, other: SimulatedHost): void {
    this.crash(host, false);
    this.world.trace.note(host.name, `gets a copy of the directory of ${other.name}`);
    host.directory = new SimulatedDirectory(this.#diskRandom);
    host.directory.restore(other.directory.copy());
  }

  /** If the host has a foreign directory, kills the process and restores the host's own directory. */
  restoreOwnDirectory(host: SimulatedHost): void {
    if (!host.isForeign) return;
    const isRefused = host.stopReason?.startsWith("WRONG_DIRECTORY") === true;
    if (isRefused) this.checks.history.probe("another node's directory refused");
    this.crash(host, false);
    this.world.trace.note(host.name, "gets its own directory back");
    host.restoreOwnDirectory();
  }

  rollBack(host: SimulatedHost, copy: DirectoryCopy): void {
    this.crash(host, false);
    this.world.trace.note(host.name, "directory rolled back to an older copy");
    host.damage = "rolledBack";
    host.directory.restore(copy);
  }

  /** Kills the process and deletes the batches in the range [`from`, `to`) from the host's directory. */
  rot(host: SimulatedHost, from: number, to: number): void {
    this.crash(host, false);
    this.world.trace.note(host.name, `batches ${from} to ${to - 1} of ${host.directory.batchCount} are lost`);
    host.damage = "rot";
    host.directory.rot(from, to);
  }

  /** Kills the process and flips a bit in the host's newest snapshot, at byte `at` modulo the snapshot's length. */
  rotSnapshot(host: SimulatedHost, at: number): void {
    this.crash(host, false);
    host.directory.snapshots.rotNewest(at);
  }

  /** Requests a leadership transfer to `target`, or to any node. A probe records the result. */
  transfer(host: SimulatedHost, target: string | undefined): void {
    const { history } = this.checks;
    host.running?.raft.transferLeadership(target === undefined ? {} : { target }).then(
      ({ leader }) => {
        if (leader !== host.name) history.probe("leadership transferred");
      },
      (error: unknown) => {
        acceptError(history, host.name, error, ["INVALID_ARGUMENT", "TRANSFER_FAILED"]);
        history.probe("transfer failed");
      },
    );
  }

  #ended(host: SimulatedHost): void {
    if (host.member !== undefined) this.checks.ended(host.member);
    host.running = undefined;
    if (host.stopping?.restarts) this.world.scheduler.schedule(0, undefined, () => this.start(host));
    host.stopping = undefined;
    this.world.trace.observer?.ended("starved", host.name);
    this.world.trace.observer?.ended("paused", host.name);
    this.world.trace.observer?.began("down", host.name);
  }

  /** A host whose join is permanently rejected becomes a spare again. */
  #startFailed(host: SimulatedHost, process: SimulatedProcess, error: unknown): void {
    const isRefused =
      error instanceof QuorateError && error.code === "MEMBERSHIP_CHANGE_REJECTED" && !error.retryable;
    const isSpareAgain = isRefused && host.isJoining;
    this.#exit(host, process, error);
    if (isSpareAgain) host.isSpare = true;
  }

  #exit(host: SimulatedHost, process: SimulatedProcess, error?: unknown): void {
    if (!process.isAlive) return;
    const reason = error === undefined ? "closed" : errorMessage(error);
    this.world.trace.note(host.name, `process exits: ${reason}`);
    host.stopReason = reason;
    if (host.damage === "rolledBack") this.checks.history.probe("older directory refused");
    if (error !== undefined && !this.#exits.isExpected(host, error)) {
      this.checks.history.fail("no unexpected stop", `${host.name} exited unexpectedly: ${reason}`);
    } else if (this.#exits.wasJoining(host) && host.joins !== undefined) {
      // A fault prevented the join, so restart the node, as a process supervisor would.
      this.world.scheduler.schedule(restartDelayMs, undefined, () => this.start(host));
    }
    process.kill();
    this.world.network.processEnded(process, false);
  }
}
