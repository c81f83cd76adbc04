/**
 * A cluster of simulated hosts. Each host has a disk, an address and, while it is up, a process started by a
 * `NodeFactory`. An exit that no injected fault explains is a violation.
 */
import {
  type LogStore,
  type MemberChange,
  type MemberId,
  maxVoters,
  type NodeId,
  QuorateError,
  type RaftOptions,
} from "@quorate/raft";
import { type DirectoryCopy, SimulatedDirectory } from "../disk/directory.ts";
import { calmTemper, type DiskTemper } from "../disk/stores.ts";
import type { Damage, FaultyCluster, FaultyHost, JoinPlan } from "../faults/faultyCluster.ts";
import { hostNamed, newestLeader, pauseHost, resumeHost } from "../faults/hosts.ts";
import type { Checks } from "../invariants/checks.ts";
import type { MemberHistory } from "../invariants/history.ts";
import { addressOf } from "../network/network.ts";
import type { Chance } from "../world/chance.ts";
import type { SimulatedProcess } from "../world/process.ts";
import type { World } from "../world/world.ts";
import type { Assembly, RunningNode } from "./assembly.ts";
import { ExitChecker } from "./exitChecker.ts";
import { sentenceOf } from "./sentenceOf.ts";

/** The delay before restarting a node that failed to join. */
const startedAgainMs = 500;

export class SimulatedHost implements FaultyHost {
  readonly name: NodeId;
  readonly address: string;
  /** The host's own directory, except during a `foreignDisk` fault. */
  directory: SimulatedDirectory;
  readonly temper: DiskTemper = calmTemper(0.5);
  clockRate = 1;
  timeouts: RaftOptions = {};
  doomOfNextStart: FaultyHost["doomOfNextStart"];
  process: SimulatedProcess | undefined;
  running: RunningNode | undefined;
  member: MemberHistory | undefined;
  starts = 0;
  damage: Damage = "none";
  stopReason: string | undefined;
  isCopyStarted = false;
  isSpare: boolean;
  /** How the node joins if its directory is uninitialized. If undefined, it bootstraps a cluster with its peers. */
  joins: JoinPlan | undefined;
  /** If true, its list of peers is as long as allowed, so that wiped nodes cannot bootstrap a second cluster. */
  listsAllHosts = false;
  /** The log of the current process, once open. */
  log: LogStore | undefined;
  private readonly ownDirectory: SimulatedDirectory;

  constructor(name: NodeId, chance: Chance, isSpare: boolean) {
    this.name = name;
    this.isSpare = isSpare;
    this.address = addressOf(name);
    this.ownDirectory = new SimulatedDirectory(chance);
    this.directory = this.ownDirectory;
  }

  get isForeign(): boolean {
    return this.directory !== this.ownDirectory;
  }

  giveBack(): void {
    this.directory = this.ownDirectory;
  }

  get isUp(): boolean {
    return this.process?.isAlive === true;
  }

  get isJoining(): boolean {
    return this.isUp && this.joins !== undefined && this.member?.isBorn !== true;
  }

  get promisedTo(): MemberId | undefined {
    return this.log?.standing.kind === "unborn" ? this.log.standing.promisedTo : undefined;
  }

  get isPaused(): boolean {
    return this.process?.isPaused === true;
  }
}

function letterAt(at: number): string {
  return String.fromCharCode(97 + at);
}

export class SimulatedCluster implements FaultyCluster {
  readonly world: World;
  readonly checks: Checks;
  readonly hosts: readonly SimulatedHost[];
  readonly detectsRemoval: boolean;
  private readonly exits: ExitChecker;
  private readonly assembly: Assembly;
  private readonly diskChance: Chance;

  private readonly founders: readonly SimulatedHost[];

  /** Creates `count` initial members and `spares` hosts that may join later. The default names are a, b, c, … */
  constructor(
    world: World,
    checks: Checks,
    count: number,
    assembly: Assembly,
    spares: number = 0,
    nameOf: (at: number) => string = letterAt,
  ) {
    this.world = world;
    this.checks = checks;
    this.assembly = assembly;
    this.detectsRemoval = assembly.detectsRemoval === true;
    this.exits = new ExitChecker(this);
    this.diskChance = world.chance("disk");
    const names = Array.from({ length: count + spares }, (_, at) => nameOf(at) as NodeId);
    this.hosts = names.map((name, at) => new SimulatedHost(name, this.diskChance, at >= count));
    this.founders = this.hosts.slice(0, count);
  }

  /** Returns the host's `peers` option: the initial members, or only the host itself if it is joining. */
  peersOf(host: SimulatedHost): Readonly<Record<string, string>> {
    const peers = host.listsAllHosts
      ? [...new Set([host, ...this.hosts])].slice(0, maxVoters)
      : this.founders;
    const told = host.joins === undefined ? peers : [host];
    return Object.fromEntries(told.map(({ name, address }) => [name, address]));
  }

  host(name: string): SimulatedHost {
    return hostNamed(this.hosts, name);
  }

  /** Returns the hosts that are running or paused. */
  up(): readonly SimulatedHost[] {
    return this.hosts.filter((host) => host.isUp);
  }

  leader(): SimulatedHost | undefined {
    return newestLeader(this.hosts);
  }

  startAll(): void {
    for (const host of this.hosts) this.start(host);
  }

  start(host: SimulatedHost): void {
    if (host.isSpare) return;
    // Start a rolled-back directory only once. Each start raises its boot count, which peers use to detect
    // the rollback.
    if (host.isUp || (host.damage === "rolledBack" && host.isCopyStarted && host.stopReason === undefined))
      return;
    host.isCopyStarted = host.damage === "rolledBack";
    host.starts += 1;
    host.stopReason = undefined;
    host.temper.failsNext = false;
    host.temper.hasFailed = false;
    this.world.trace.observer?.ended("down", host.name);
    const process = this.world.process(host.name);
    process.clock.setRate(host.clockRate);
    host.process = process;
    host.log = undefined;
    this.world.trace.note(host.name, `process starts (start ${host.starts})`);
    process.atDeath(() => this.ended(host));
    const doom = host.doomOfNextStart;
    host.doomOfNextStart = undefined;
    if (doom !== undefined) process.doomAt(doom.calls, doom.strike);
    this.world.timeline.schedule(0, process, () => {
      this.assembly.start(this, host, process).then(
        (running) => {
          if (!process.isAlive) return;
          host.running = running;
          running.closed.then(
            () => this.exit(host, process, "closed"),
            (error: unknown) => this.exit(host, process, sentenceOf(error)),
          );
        },
        (error: unknown) => this.startFailed(host, process, error),
      );
    });
  }

  /** Called by the node factory when the log is open. */
  opened(host: SimulatedHost, log: LogStore): MemberHistory {
    const member = `${log.identity.nodeId}.${log.identity.incarnation}` as MemberHistory["member"];
    if (host.isForeign)
      this.checks.history.fail("identity", `${host.name} opened the directory of ${member}`);
    host.log = log;
    // A joining node is a new member, so it has lost no data.
    const isNew = host.joins !== undefined && log.standing.kind === "unborn";
    if (isNew && host.damage === "wiped") host.damage = "none";
    host.member = this.checks.opened(log.standing, member, host.damage);
    if (isNew) this.exits.watchJoin(host);
    return host.member;
  }

  crash(host: SimulatedHost, isSilent: boolean): void {
    const { process } = host;
    if (process === undefined || !process.isAlive) return;
    if (host.directory.hasWriteInFlight) this.checks.history.mark("crash with a write in flight");
    if (host.member?.state?.role === "leader") this.checks.history.mark("leader crashed");
    this.world.trace.note(host.name, isSilent ? "power cut" : "killed");
    if (isSilent) this.exits.powerLost(host);
    process.kill();
    this.world.network.processEnded(process, isSilent);
  }

  pause(host: SimulatedHost, isSuspended: boolean = false): void {
    pauseHost(this, host, isSuspended);
  }

  resume(host: SimulatedHost, timersFirst: boolean): void {
    resumeHost(this, host, timersFirst);
  }

  /** Wipes the host's own directory, even during a `foreignDisk` fault. */
  wipe(host: SimulatedHost, joins: JoinPlan | "bootstrap" | undefined = host.joins): void {
    this.giveBack(host);
    this.crash(host, false);
    this.world.trace.note(host.name, "directory wiped");
    if (!host.directory.isEmpty) host.damage = "wiped";
    host.directory.wipe();
    host.member = undefined;
    host.joins = joins === "bootstrap" ? undefined : joins;
    host.listsAllHosts ||= joins === "bootstrap";
  }

  /** Restarts a running non-member, because a node reads its join plan only at startup. */
  join(host: SimulatedHost, plan: JoinPlan): void {
    if (host.isUp && host.member?.isBorn === true) return;
    if (host.isUp && !host.isJoining) this.crash(host, false);
    host.joins = plan;
    host.isSpare = false;
    this.start(host);
  }

  changeMembers(host: SimulatedHost, changes: readonly MemberChange[]): void {
    const { history } = this.checks;
    host.running?.raft.changeMembers(changes).then(
      () => history.mark("membership changed on request"),
      (error: unknown) => {
        if (error instanceof QuorateError && error.code === "CHANGE_REFUSED") history.mark("change refused");
      },
    );
  }

  copy(host: SimulatedHost): DirectoryCopy {
    return host.directory.copy();
  }

  keepCopy(host: SimulatedHost): () => void {
    const copy = this.copy(host);
    return () => this.rollBack(host, copy);
  }

  isKnownToAll(host: SimulatedHost): boolean {
    const { log } = host;
    if (log === undefined) return false;
    const member = `${log.identity.nodeId}.${log.identity.incarnation}` as MemberHistory["member"];
    return this.hosts.every((other) => {
      if (other === host) return true;
      const isIdle = other.isUp && !other.isPaused && !other.directory.hasWriteInFlight;
      return isIdle && (other.log?.seen.get(member)?.boot ?? 0) >= log.boot;
    });
  }

  lend(host: SimulatedHost, other: SimulatedHost): void {
    this.crash(host, false);
    this.world.trace.note(host.name, `gets a copy of the directory of ${other.name}`);
    host.directory = new SimulatedDirectory(this.diskChance);
    host.directory.restore(other.directory.copy());
  }

  giveBack(host: SimulatedHost): void {
    if (!host.isForeign) return;
    const isRefused = host.stopReason?.startsWith("WRONG_DIRECTORY") === true;
    if (isRefused) this.checks.history.mark("another node's directory refused");
    this.crash(host, false);
    this.world.trace.note(host.name, "gets its own directory back");
    host.giveBack();
  }

  rollBack(host: SimulatedHost, copy: DirectoryCopy): void {
    this.crash(host, false);
    this.world.trace.note(host.name, "directory rolled back to an older copy");
    host.damage = "rolledBack";
    host.directory.restore(copy);
  }

  rot(host: SimulatedHost, from: number, to: number): void {
    this.crash(host, false);
    this.world.trace.note(host.name, `batches ${from} to ${to} of ${host.directory.batchCount} are lost`);
    host.damage = "rot";
    host.directory.rot(from, to);
  }

  rotSnapshot(host: SimulatedHost, at: number): void {
    this.crash(host, false);
    host.directory.snapshots.rotNewest(at);
  }

  transfer(host: SimulatedHost, target: string | undefined): void {
    const { history } = this.checks;
    host.running?.raft.transferLeadership(target === undefined ? {} : { target }).then(
      ({ leader }) => {
        if (leader !== host.name) history.mark("leadership transferred");
      },
      () => history.mark("transfer came to nothing"),
    );
  }

  private ended(host: SimulatedHost): void {
    if (host.member !== undefined) this.checks.ended(host.member);
    host.running = undefined;
    this.world.trace.observer?.ended("starved", host.name);
    this.world.trace.observer?.ended("paused", host.name);
    this.world.trace.observer?.began("down", host.name);
  }

  /** A host whose join is permanently rejected becomes a spare again. */
  private startFailed(host: SimulatedHost, process: SimulatedProcess, error: unknown): void {
    const isRefused = error instanceof QuorateError && error.code === "CHANGE_REFUSED" && !error.retryable;
    const isSpareAgain = isRefused && host.isJoining;
    this.exit(host, process, sentenceOf(error));
    if (isSpareAgain) host.isSpare = true;
  }

  private exit(host: SimulatedHost, process: SimulatedProcess, reason: string): void {
    if (!process.isAlive) return;
    this.world.trace.note(host.name, `process exits: ${reason}`);
    host.stopReason = reason;
    if (host.damage === "rolledBack") this.checks.history.mark("older directory refused");
    if (!this.exits.isExpected(host, reason)) {
      this.checks.history.fail("no unexpected stop", `${host.name} exited unexpectedly: ${reason}`);
    } else if (host.isJoining) {
      // A fault prevented the join, so a supervisor tries again.
      this.world.timeline.schedule(startedAgainMs, undefined, () => this.start(host));
    }
    process.kill();
    this.world.network.processEnded(process, false);
  }
}
