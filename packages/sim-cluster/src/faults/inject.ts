import { type ConfigurationChange, isPending, type Member, membersOf, nodeIdOf } from "@quorate/raft";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import {
  isKnownToAll,
  prepareRollback,
  restoreOwnDirectory,
  rotLog,
  rotSnapshot,
  useDirectoryOf,
  wipeDirectory,
} from "../cluster/damage.ts";
import type { SimulatedHost } from "../cluster/host.ts";
import { areQuorum, isRemoved } from "../cluster/membership.ts";
import { changeMembers, isChangeRequested, joinCluster, requestTransfer } from "../cluster/requests.ts";
import { setHanging } from "../environment/disk/stores.ts";
import { addressOf } from "../environment/network/network.ts";
import type { MemberPhase, SnapshotPhase } from "../invariants/history.ts";
import type { IntervalKind } from "../viewer/browser/recording.ts";
import { describePartition } from "./describe.ts";
import type {
  ClockFault,
  DeploymentFault,
  DiskFault,
  FaultKind,
  FaultOf,
  HostReplacement,
  MemberStep,
  MembershipFault,
  NetworkFault,
  Path,
  ProcessFault,
  TransferFault,
} from "./fault.ts";
import { cutsBetween } from "./partitions.ts";

export interface FaultContext {
  readonly cluster: SimulatedCluster;
  /** The mean latency of a healthy disk. */
  readonly healthyLatencyMs: number;
  /** Returns false once the fault has been healed, or the nemesis has stopped. */
  isActive(): boolean;
  /** Calls `run` after `delayMs`, if the fault is still active. */
  later(delayMs: number, run: () => void): void;
  /**
   * Calls `set(true)` now, and `set(false)` after `forMs` or when the fault is healed. If other faults still hold the
   * same `key` at that time, the newest of them takes effect again instead.
   */
  hold(key: string, forMs: number, set: (isFaulty: boolean) => void): void;
}

export type Injectors<Kinds extends FaultKind> = {
  readonly [Kind in Kinds]: (context: FaultContext, fault: FaultOf<Kind>) => void;
};

/** When a path is cut or clogged, neither end is notified. */
export const networkInjectors: Injectors<NetworkFault["kind"]> = {
  partition(context, fault) {
    const { hosts, world } = context.cluster;
    if (!("groups" in fault)) cut(context, fault.cuts, fault.forMs);
    else if (fault.groups.length > 1) cut(context, cutsBetween(...fault.groups), fault.forMs);
    else {
      const group = fault.groups.flat();
      const separate = (name: string, forMs: number): void => {
        if (!group.includes(name)) cut(context, cutsBetween(group, [name]), forMs);
      };
      for (const { name } of hosts) separate(name, fault.forMs);
      forEachClient(context, fault.forMs, separate);
    }
    context.later(fault.forMs, () => {
      world.trace.note("##", "the partition heals");
      world.trace.tell(`partition ${describePartition(fault, hosts)} heals`, "fault");
    });
  },

  lossyPath({ cluster, hold }, { from, to, loss, forMs }) {
    hold(`loss ${from} ${to}`, forMs, (isLossy) =>
      cluster.world.paths.setExtraLoss(from, to, isLossy ? loss : 0),
    );
  },

  slowLink({ cluster, hold }, { node, bytesPerSecond, forMs }) {
    const { bandwidths } = cluster.world.paths;
    hold(`bandwidth ${node}`, forMs, (isSlow) =>
      isSlow ? bandwidths.set(node, bytesPerSecond) : bandwidths.delete(node),
    );
  },

  clog: (context, { from, to, forMs }) => clog(context, [from, to], forMs),

  swizzleClog(context, { stops, releases, forMs }) {
    for (const [at, path] of stops.entries()) {
      const rank = releases.findIndex((other) => String(other) === String(path)) + 1;
      const startMs = (at * forMs) / (2 * stops.length);
      const endMs = rank === 0 ? forMs : forMs / 2 + (rank * forMs) / (2 * releases.length);
      context.later(startMs, () => clog(context, path, endMs - startMs));
    }
  },

  flapping(context, { paths, gapsMs, forMs }) {
    let startMs = 0;
    for (const [at, gapMs] of gapsMs.entries()) {
      const cutMs = Math.min(gapMs, forMs - startMs);
      if (at === 0) cut(context, paths, cutMs);
      else if (at % 2 === 0 && cutMs > 0) context.later(startMs, () => cut(context, paths, cutMs));
      startMs += gapMs;
    }
  },

  clientCut(context, { node, lost, forMs }) {
    forEachClient(context, forMs, (client, leftMs) => {
      if (lost !== "replies") cut(context, [[client, node]], leftMs);
      if (lost !== "requests") cut(context, [[node, client]], leftMs);
    });
    context.hold(`noClients ${node}`, forMs, (isCut) => mark(context, "noClients", node, isCut));
  },
};

/** Calls `affect` for each host of clients, including those that appear within `forMs`. */
function forEachClient(
  { cluster, isActive }: FaultContext,
  forMs: number,
  affect: (host: string, leftMs: number) => void,
): void {
  const { clientHosts, clientListeners, scheduler } = cluster.world;
  const untilMs = scheduler.nowMs + forMs;
  for (const host of clientHosts.keys()) affect(host, forMs);
  clientListeners.push(
    (host) => isActive() && scheduler.nowMs < untilMs && affect(host, untilMs - scheduler.nowMs),
  );
}

function cut({ cluster, hold }: FaultContext, paths: readonly Path[], forMs: number): void {
  const { network } = cluster.world;
  for (const path of paths) hold(`cut ${path}`, forMs, (isCut) => network[isCut ? "cut" : "heal"](...path));
}

function clog({ cluster, hold }: FaultContext, path: Path, forMs: number): void {
  hold(`clog ${path}`, forMs, (isClogged) => cluster.world.network[isClogged ? "clog" : "unclog"](...path));
}

/** Begins or ends an interval in the viewer. */
function mark({ cluster }: FaultContext, kind: IntervalKind, node: string, begins: boolean): void {
  cluster.world.trace.observer?.[begins ? "began" : "ended"](kind, node);
}

export const processInjectors: Injectors<ProcessFault["kind"]> = {
  crash(context, fault) {
    const host = context.cluster.host(fault.node);
    if (fault.inMachine) host.machineStorage.crashes.set(fault.inMachine, () => crash(context, host, fault));
    if (fault.inMachine === "apply") return;
    if (fault.whenWriting && host.isUp) crashWhenWriting(context, host, fault);
    else crash(context, host, fault);
  },

  crashAll(context, fault) {
    for (const host of context.cluster.hosts) crash(context, host, fault);
  },

  pause,

  crashAtCall(context, fault) {
    const host = context.cluster.host(fault.node);
    const pendingCrash = { calls: fault.calls, inject: () => crash(context, host, fault) };
    if (host.isUp) host.process?.injectAt(pendingCrash.calls, pendingCrash.inject);
    else host.crashOnNextStart = pendingCrash;
  },

  crashAtSnapshot(context, fault) {
    const { cluster } = context;
    const { history } = cluster.checks;
    history.onSnapshot = (phase, id) => {
      const host = cluster.hosts.find(({ member }) => member?.member === id);
      if (phase !== fault.phase || host?.process === undefined) return;
      history.onSnapshot = undefined;
      host.process.injectAt(fault.calls, () => {
        history.probe(`killed ${placeOf(host, phase)}`);
        crash(context, host, fault);
      });
    };
  },

  starvation(context, { node, eventMs, forMs }) {
    const { process, starts } = context.cluster.host(node);
    context.hold(`starved ${node} ${starts}`, forMs, (isStarved) => {
      if (process?.isAlive !== true) return;
      process.starve(isStarved ? eventMs : 0);
      mark(context, "starved", node, isStarved);
    });
  },

  changedTimeouts(context, { node, heartbeatMs, electionTimeoutMs: { min, max }, forMs }) {
    const host = context.cluster.host(node);
    host.timeouts = { heartbeatMs, electionTimeoutMinMs: min, electionTimeoutMaxMs: max };
    crash(context, host, { silent: false, forMs });
  },
};

function crash(context: FaultContext, host: SimulatedHost, { silent = false, forMs }: Crash): void {
  if (!context.isActive()) return;
  context.cluster.crash(host, silent);
  restartAfter(context, host, forMs);
}

function restartAfter({ cluster, hold }: FaultContext, host: SimulatedHost, forMs: number): void {
  const { name, starts } = host;
  hold(`down ${name} ${starts}`, forMs, (isDown) => !isDown && host.starts === starts && cluster.start(host));
}

function pause({ cluster, hold }: FaultContext, fault: FaultOf<"pause" | "suspend">): void {
  const host = cluster.host(fault.node);
  const { starts } = host;
  hold(`paused ${host.name} ${starts}`, fault.forMs, (isPaused) => {
    if (host.starts !== starts) return;
    if (isPaused) cluster.pause(host, fault.kind === "suspend");
    else cluster.resume(host, fault.kind === "pause" && fault.timersFirst === true);
  });
}

/** Describes the node's current snapshot step, for a probe name. */
function placeOf({ member }: SimulatedHost, phase: SnapshotPhase): string {
  if (member?.installing !== undefined) return "while it installs a snapshot";
  if (member?.restoring !== undefined) return "while its machine is restored from a snapshot";
  switch (member?.state?.snapshots.incoming?.phase) {
    case "receiving":
      return "while it receives a snapshot";
    case "received":
      return "between receiving and installing a snapshot";
    default:
      return `during or after ${phase} a snapshot`;
  }
}

interface Crash {
  readonly silent?: boolean;
  readonly forMs: number;
}

function crashWhenWriting(context: FaultContext, host: SimulatedHost, fault: FaultOf<"crash">): void {
  host.directory.onWrite = () => {
    host.directory.onWrite = undefined;
    // Crash before the write, between the batch and the superblock, or just after the write.
    context.later((fault.forMs % 8 || 0) / 8, () => crash(context, host, fault));
  };
}

export const diskInjectors: Injectors<DiskFault["kind"]> = {
  slowDisk({ cluster, healthyLatencyMs, hold }, { node, meanLatencyMs, forMs }) {
    hold(`slowDisk ${node}`, forMs, (isSlow) => {
      cluster.host(node).diskProfile.meanLatencyMs = isSlow ? meanLatencyMs : healthyLatencyMs;
    });
  },

  hangingDisk({ cluster, hold }, { node, forMs }) {
    hold(`hangingDisk ${node}`, forMs, (hangs) => setHanging(cluster.host(node).diskProfile, hangs));
  },

  diskError(context, { node, forMs }) {
    const host = context.cluster.host(node);
    if (!host.isUp) return;
    context.hold(`diskError ${node}`, forMs, (fails) => {
      host.diskProfile.failsNext = fails;
      if (!fails) restartAfter(context, host, 0);
    });
  },

  rot(context, { node, from, to, forMs }) {
    const { cluster } = context;
    const host = cluster.host(node);
    const count = host.directory.batchCount;
    const first = Math.floor((count * from) / 1_000);
    rotLog(cluster, host, first, Math.max(first + 1, Math.floor((count * to) / 1_000)));
    restartAfter(context, host, forMs);
  },

  rotSnapshot(context, { node, at, forMs }) {
    const { cluster } = context;
    const host = cluster.host(node);
    if (host.damage !== "none" || host.isForeign || !hasFallback(host)) return;
    rotSnapshot(cluster, host, at);
    restartAfter(context, host, forMs);
  },

  wipe(context, { node, forMs }) {
    const { cluster } = context;
    const host = cluster.host(node);
    wipeDirectory(cluster, host);
    restartAfter(context, host, forMs);
  },

  fullDisk(context, { node, forMs }) {
    const host = context.cluster.host(node);
    context.hold(`fullDisk ${node}`, forMs, (isFull) => {
      host.diskProfile.isFull = isFull;
      mark(context, "fullDisk", node, isFull);
      if (!isFull) restartAfter(context, host, 0);
    });
    context.later(forMs / 2, () => restartAfter(context, host, 0));
  },

  slowReads({ cluster, hold }, { node, meanLatencyMs, forMs }) {
    hold(`slowReads ${node}`, forMs, (isSlow) => {
      cluster.host(node).diskProfile.meanReadMs = isSlow ? meanLatencyMs : 0;
    });
  },

  foreignDisk(context, { node, from, forMs }) {
    const { cluster } = context;
    const host = cluster.host(node);
    const other = cluster.host(from);
    if (host === other || !host.isUp || host.directory.isEmpty || other.directory.isEmpty || host.isForeign) {
      return;
    }
    // Skip the fault if `other` is itself using a copied directory, because that directory could belong to `host`.
    if (other.isForeign) return;
    useDirectoryOf(cluster, host, other);
    cluster.start(host);
    context.hold(`foreignDisk ${node}`, forMs, (isForeign) => {
      if (isForeign) return;
      restoreOwnDirectory(cluster, host);
      restartAfter(context, host, 0);
    });
  },

  olderDisk({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    if (host.damage !== "none" || host.isForeign || !host.isUp || host.directory.isEmpty) return;
    const putBack = prepareRollback(cluster, host);
    cluster.crash(host, false);
    cluster.start(host);
    later(forMs, () => {
      if (cluster.hosts.some(({ damage }) => damage !== "none") || !mayLose(cluster, host)) return;
      // A bootstrap needs every node.
      if (cluster.checks.history.commitIndex === 0) return;
      if (!host.isUp || host.isForeign || !isKnownToAll(cluster, host)) return;
      putBack();
      cluster.start(host);
    });
  },
};

/**
 * Returns true if the node can restart without its newest snapshot, because it has an older snapshot or a complete log.
 */
function hasFallback({ isUp, member }: SimulatedHost): boolean {
  const state = member?.state;
  if (!isUp || member?.installing !== undefined || state === undefined) return false;
  const { newest, incoming } = state.snapshots;
  const { index } = state.log.lastIncluded;
  return newest !== undefined && !isPending(incoming) && (index === 0 || member?.hasOlderSnapshot === true);
}

export const clockInjectors: Injectors<ClockFault["kind"]> = {
  clockRate({ cluster, hold }, { node, rate, forMs }) {
    const host = cluster.host(node);
    hold(`clockRate ${node}`, forMs, (isOff) => host.setClockRate(isOff ? rate : host.normalClockRate));
  },

  clockBump({ cluster }, { node, forMs }) {
    cluster.host(node).process?.clock.bump(forMs);
  },

  suspend: pause,
};

/** Sends bursts of transfer requests, as a faulty operations tool might. */
export const transferInjectors: Injectors<TransferFault["kind"]> = {
  transfer({ cluster, later }, { target, times, forMs }) {
    for (let time = 0; time < times; time += 1) {
      later((forMs * time) / times, () => {
        const leader = cluster.leader();
        if (leader !== undefined) requestTransfer(cluster, leader, target === "" ? undefined : target);
      });
    }
  },
};

/**
 * Injects membership changes. Node names are resolved to member ids when the fault is injected. Steps that no longer
 * apply are skipped, so that a schedule still runs after shrinking has removed earlier faults.
 */
export const memberInjectors: Injectors<MembershipFault["kind"]> = {
  member(context, { steps, crashAt, forMs }) {
    const { cluster } = context;
    if (crashAt !== "never") crashLeaderAt(context, crashAt, forMs);
    const changes = steps.flatMap((step): readonly ConfigurationChange[] => {
      const change = begin(context, cluster.host(step.node), step, forMs);
      return change === undefined ? [] : [change];
    });
    const leader = cluster.leader();
    if (leader !== undefined && changes.length > 0) changeMembers(cluster, leader, changes);
  },
};

/** Starts a step. Returns the change to send to the leader, or undefined if the node joins by itself. */
function begin(
  context: FaultContext,
  host: SimulatedHost,
  step: MemberStep,
  forMs: number,
): ConfigurationChange | undefined {
  const { cluster, hold } = context;
  const joins = (replaces: string | undefined): void => {
    const votes = step.action !== "addLearner";
    hold(`join ${host.name}`, forMs, (isWaiting) => {
      if (isWaiting || cluster.isLost) return;
      const mustBeEmpty = cluster.detectsRemoval || host.damage !== "none";
      if (mustBeEmpty && isRemoved(cluster, host)) wipeDirectory(cluster, host);
      joinCluster(cluster, host, { votes, replaces });
    });
  };
  switch (step.action) {
    case "rejoin":
      if (!mayLose(cluster, host)) return undefined;
      wipeDirectory(cluster, host, { votes: true, replaces: undefined });
      restartAfter(context, host, forMs);
      return undefined;
    case "rejoinAfterRefusal":
      if (!mayLose(cluster, host)) return undefined;
      wipeDirectory(cluster, host, "bootstrap");
      cluster.start(host);
      joins(undefined);
      return undefined;
    case "add":
    case "addLearner": {
      const member = memberOf(cluster, host);
      if (member !== undefined) return { kind: "add", member, promotes: step.action === "add" };
      joins(undefined);
      return undefined;
    }
    case "replace": {
      const by = memberOf(cluster, host);
      const id = memberNamed(cluster, step.of);
      if (id === undefined) return undefined;
      if (by !== undefined) return { kind: "replace", id, by };
      joins(step.of);
      return undefined;
    }
    default: {
      const id = memberNamed(cluster, step.node);
      return id === undefined ? undefined : { kind: step.action, id };
    }
  }
}

export const deploymentInjectors: Injectors<DeploymentFault["kind"]> = {
  scaleDown(context, { nodes, gapMs, leaves = false, forMs }) {
    for (const [at, host] of nodes.map((node) => context.cluster.host(node)).entries()) {
      context.later(at * gapMs, () => {
        context.cluster.stop(host, leaves);
        restartAfter(context, host, forMs);
      });
    }
  },

  replaceHost(context, fault) {
    const { cluster, later } = context;
    const host = cluster.host(fault.node);
    const replace = (): void => {
      if (cluster.isLost || !mayLose(cluster, host)) return;
      if (isRemoved(cluster, host)) cluster.checks.history.probe("removed node wiped");
      replaceHosts(context, [host.name], fault);
    };
    const leader = cluster.leader();
    const id = memberNamed(cluster, fault.node);
    if (fault.removes && leader !== undefined && id !== undefined) {
      changeMembers(cluster, leader, [{ kind: "remove", id }]);
      later(fault.forMs, replace);
    } else replace();
  },

  loseVoters(context, fault) {
    replaceHosts(context, fault.nodes, fault);
  },
};

function replaceHosts(
  context: FaultContext,
  nodes: readonly string[],
  { silent = false, unreachableMs, isolatedMs, forMs }: HostReplacement,
): void {
  const { cluster, hold } = context;
  const { unresolved } = cluster.world.network;
  for (const host of nodes.map((node) => cluster.host(node))) {
    cluster.crash(host, silent);
    wipeDirectory(cluster, host);
    restartAfter(context, host, forMs);
    if (unreachableMs === 0) continue;
    cluster.checks.history.probe("address works late");
    hold(`address ${host.name}`, forMs + unreachableMs, (isLate) =>
      unresolved[isLate ? "add" : "delete"](host.name),
    );
  }
  if (isolatedMs === 0) return;
  const others = cluster.hosts.map(({ name }) => name).filter((name) => !nodes.includes(name));
  cut(context, cutsBetween(nodes, others), forMs + unreachableMs + isolatedMs);
}

/** Returns true if the intact hosts other than `host` form a quorum in every configuration that may be in force. */
export function mayLose(cluster: SimulatedCluster, host: SimulatedHost): boolean {
  return (
    !isChangeRequested(cluster) && areQuorum(cluster, (other) => other !== host && other.damage === "none")
  );
}

/** Returns the member that an operator can add directly, or undefined if the node has to request to join. */
function memberOf(cluster: SimulatedCluster, { name, member }: SimulatedHost): Member | undefined {
  if (cluster.detectsRemoval) return undefined;
  return member?.isInitialized ? { id: member.member, address: addressOf(name) } : undefined;
}

function memberNamed({ checks }: SimulatedCluster, name: string): Member["id"] | undefined {
  const { configuration } = checks.history.configuration ?? {};
  if (configuration === undefined) return undefined;
  return membersOf(configuration).find(({ id }) => nodeIdOf(id) === name)?.id;
}

function crashLeaderAt(context: FaultContext, crashAt: MemberPhase, forMs: number): void {
  const { cluster } = context;
  const { history } = cluster.checks;
  history.onPhase = (phase, id) => {
    const host = cluster.hosts.find(({ member }) => member?.member === id);
    if (phase !== crashAt || host === undefined) return;
    history.onPhase = undefined;
    history.probe(`leader killed at ${phase}`);
    // Crash after the leader has sent its messages, but before any response arrives.
    context.later(0, () => crash(context, host, { forMs }));
  };
}
