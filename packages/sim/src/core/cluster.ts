/**
 * A cluster that runs only the pure Raft cores, on a simplified disk and network. It supports the faults that affect a
 * core. A process exit is a violation unless an injected fault explains it.
 */
import {
  type Configuration,
  type MemberId,
  type Message,
  memberId,
  type NodeId,
  type RaftOptions,
  votersOnly,
} from "@quorate/raft";
import { coreOptions, resolveRaftOptions } from "@quorate/raft/internal";
import { hostNamed, newestLeader, pauseHost, resumeHost } from "../cluster/hosts.ts";
import type { FaultyCluster, FaultyHost } from "../cluster/types.ts";
import { DiskError, type DiskProfile, healthyDisk } from "../disk/stores.ts";
import type { Checks } from "../invariants/checks.ts";
import type { Damage, MemberHistory } from "../invariants/history.ts";
import { addressOf } from "../network/network.ts";
import type { SimulatedProcess } from "../world/process.ts";
import { errorMessage } from "../world/trace.ts";
import type { World } from "../world/world.ts";
import { CoreDirectory } from "./directory.ts";
import { type CoreEndpoint, CoreNetwork } from "./network.ts";
import { CoreNode } from "./node.ts";

/** Directories are never wiped here, so a host's incarnation (the identity of its directory) never changes. */
const incarnation = "0000000000000001";
const clusterId = "0".repeat(32);

export class CoreHost implements FaultyHost, CoreEndpoint {
  readonly name: NodeId;
  readonly memberId: MemberId;
  readonly at: number;
  readonly directory: CoreDirectory;
  readonly diskProfile: DiskProfile = healthyDisk(0.5);
  clockRate = 1;
  timeouts: FaultyHost["timeouts"] = {};
  crashOnNextStart: FaultyHost["crashOnNextStart"];
  readonly isForeign = false;
  process: SimulatedProcess | undefined;
  running: CoreNode | undefined;
  member: MemberHistory | undefined;
  starts = 0;
  damage: Damage = "none";
  readonly isSpare = false;
  readonly isJoining = false;
  stopReason: string | undefined;

  constructor(name: NodeId, at: number, directory: CoreDirectory) {
    this.name = name;
    this.memberId = memberId(name, incarnation);
    this.at = at;
    this.directory = directory;
  }

  get isUp(): boolean {
    return this.process?.isAlive === true;
  }

  get isPaused(): boolean {
    return this.process?.isPaused === true;
  }

  receive(from: MemberId, messages: readonly Message[]): void {
    if (this.isPaused) this.receiveWhenResumed(from, messages);
    else this.running?.receive(from, messages);
  }

  peerLost(peer: MemberId): void {
    if (this.isPaused) this.whenResumed((running) => running.peerLost(peer));
    else this.running?.peerLost(peer);
  }

  /** This is a separate method so that `receive` does not allocate a closure context on every call. */
  private receiveWhenResumed(from: MemberId, messages: readonly Message[]): void {
    this.whenResumed((running) => running.receive(from, messages));
  }

  private whenResumed(act: (running: CoreNode) => void): void {
    const owner = this.process;
    const run = (): void => {
      if (this.running !== undefined) act(this.running);
    };
    owner?.hold({ atMs: 0, order: 0, owner, isTimer: false, run });
  }
}

export class CoreCluster implements FaultyCluster {
  readonly world: World;
  readonly checks: Checks;
  readonly hosts: readonly CoreHost[];
  private readonly wire: CoreNetwork;
  private readonly bootstrap: Configuration;
  private readonly options: RaftOptions;

  constructor(world: World, checks: Checks, count: number, options: RaftOptions) {
    this.world = world;
    this.checks = checks;
    this.options = options;
    const names = Array.from({ length: count }, (_, at) => String.fromCharCode(97 + at) as NodeId);
    const random = world.random("disk");
    this.bootstrap = votersOnly(
      names.map((name) => ({ id: memberId(name, incarnation), address: addressOf(name) })),
    );
    this.hosts = names.map((name, at) => new CoreHost(name, at, new CoreDirectory(this.bootstrap, random)));
    this.wire = new CoreNetwork(world, this.hosts);
  }

  host(name: string): CoreHost {
    return hostNamed(this.hosts, name);
  }

  leader(): CoreHost | undefined {
    return newestLeader(this.hosts);
  }

  startAll(): void {
    for (const host of this.hosts) this.start(host);
  }

  start(host: CoreHost): void {
    if (host.isUp) return;
    host.starts += 1;
    host.stopReason = undefined;
    host.diskProfile.failsNext = false;
    host.diskProfile.hasFailed = false;
    this.world.trace.observer?.ended("down", host.name);
    const process = this.world.process(host.name);
    host.process = process;
    this.world.trace.note(host.name, `process starts (start ${host.starts})`);
    process.onExit(() => this.ended(host));
    this.world.scheduler.schedule(0, process, () => this.open(host, process));
  }

  crash(host: CoreHost, isSilent: boolean): void {
    const { process, member } = host;
    if (process === undefined || !process.isAlive) return;
    if (host.directory.hasWriteInFlight) this.checks.history.probe("crash with a write in flight");
    if (member?.state?.role === "leader") this.checks.history.probe("leader crashed");
    this.world.trace.note(host.name, isSilent ? "power cut" : "killed");
    process.kill();
    if (!isSilent) this.wire.closed(host);
  }

  pause(host: CoreHost): void {
    pauseHost(this, host, false);
  }

  resume(host: CoreHost, timersFirst: boolean): void {
    resumeHost(this, host, timersFirst);
  }

  rot(host: CoreHost, from: number): void {
    this.crash(host, false);
    this.world.trace.note(host.name, `the log loses entries ${from + 1} to ${host.directory.batchCount}`);
    host.damage = "rot";
    host.directory.rot(from);
  }

  rotSnapshot(host: CoreHost, at: number): void {
    this.crash(host, false);
    host.directory.snapshots.rotNewest(at);
  }

  wipe(host: CoreHost): void {
    throw new Error(`Cannot wipe ${host.name}: the core layer does not simulate bootstrap`);
  }

  useDirectoryOf(host: CoreHost): void {
    throw new Error(
      `Cannot swap the directory of ${host.name}: the core layer does not simulate directory identity`,
    );
  }

  restoreOwnDirectory(): void {}

  prepareRollback(host: CoreHost): () => void {
    throw new Error(
      `Cannot copy the directory of ${host.name}: the core layer does not simulate directory identity`,
    );
  }

  isKnownToAll(): boolean {
    return false;
  }

  join(host: CoreHost): void {
    throw new Error(`${host.name} cannot join: the core layer has a fixed membership`);
  }

  changeMembers(host: CoreHost): void {
    throw new Error(`${host.name} cannot change members: the core layer has a fixed membership`);
  }

  transfer(host: CoreHost, target: string | undefined): void {
    host.running?.transfer(target === undefined ? undefined : memberId(target as NodeId, incarnation));
  }

  private open(host: CoreHost, process: SimulatedProcess): void {
    const { world, checks, wire } = this;
    const restored = host.directory.open();
    const bootstrap = { clusterId, configuration: this.bootstrap };
    const member = checks.opened({ kind: "initialized", bootstrap, restored }, host.memberId, host.damage);
    host.member = member;
    const random = world.random(`node ${host.name} start ${host.starts}`);
    const resolved = resolveRaftOptions(this.options);
    const { snapshotEntries } = resolved;
    const options = coreOptions(resolved, host.memberId, random.uint32());
    const { directory, diskProfile } = host;
    const failed = (error: unknown): void => this.exit(host, process, error);
    const of = { world, checks, wire, end: host, process, directory, diskProfile };
    const ports = { ...of, member, random, snapshotEntries, failed };
    host.running = new CoreNode(options, restored, ports);
    host.running.begin();
  }

  private ended(host: CoreHost): void {
    host.directory.crash();
    if (host.member !== undefined) this.checks.ended(host.member);
    host.running = undefined;
    this.world.trace.observer?.ended("paused", host.name);
    this.world.trace.observer?.began("down", host.name);
  }

  private exit(host: CoreHost, process: SimulatedProcess, error: unknown): void {
    if (!process.isAlive) return;
    const reason = errorMessage(error);
    this.world.trace.note(host.name, `process exits: ${reason}`);
    host.stopReason = reason;
    if (!(error instanceof DiskError)) {
      this.checks.history.fail("no unexpected stop", `${host.name} exited unexpectedly: ${reason}`);
    }
    process.kill();
    this.wire.closed(host);
  }
}
