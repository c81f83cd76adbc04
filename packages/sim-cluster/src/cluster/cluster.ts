/**
 * A cluster of simulated hosts. Each host has a disk, an address and, while it is up, a process started by a
 * `NodeFactory`. A process exit is a violation unless an injected fault explains it.
 */

import { invalidArgument, QuorateError } from "@quorate/base";
import type { AutopilotOptions } from "@quorate/node/internal";
import { type LogStore, type MemberId, maxVoters } from "@quorate/raft";
import type { SimulatedProcess } from "../environment/process.ts";
import type { DeterministicRandom } from "../environment/random.ts";
import { errorMessage } from "../environment/trace.ts";
import type { World } from "../environment/world.ts";
import type { Checks } from "../invariants/checks.ts";
import type { MemberHistory } from "../invariants/history.ts";
import { ExitChecker } from "./exitChecker.ts";
import { nodeNames, type RunningNode, SimulatedHost } from "./host.ts";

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
  readonly requests: Set<{ readonly process: SimulatedProcess | undefined }> = new Set();
  readonly #exits: ExitChecker;
  readonly #factory: NodeFactory;
  readonly diskRandom: DeterministicRandom;

  readonly #initialHosts: readonly SimulatedHost[];

  /** Creates `count` initial members, plus `spares` additional hosts that may join later. */
  constructor(world: World, checks: Checks, count: number, factory: NodeFactory, spares: number = 0) {
    this.world = world;
    this.checks = checks;
    this.#factory = factory;
    this.detectsRemoval = factory.detectsRemoval === true;
    this.#exits = new ExitChecker(this);
    this.diskRandom = world.random("disk");
    const names = nodeNames(count + spares);
    this.hosts = names.map((name, at) => new SimulatedHost(name, this.diskRandom, at >= count));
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
  listedBy(host: SimulatedHost): readonly SimulatedHost[] {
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
      .flatMap((host) => this.listedBy(host))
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
    if (leaves) this.requests.add({ process });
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
