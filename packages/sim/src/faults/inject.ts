import { isPending, type Member, type MemberChange, membersOf, nodeIdOf } from "@quorate/raft";
import type { SimulatedCluster } from "../cluster/cluster.ts";
import type { SimulatedHost } from "../cluster/host.ts";
import { areQuorum, isRemoved } from "../cluster/membership.ts";
import type { MemberPhase, SnapshotPhase } from "../invariants/history.ts";
import { addressOf, clientsHost } from "../network/network.ts";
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
  /** Calls `run` after `delayMs`, unless the nemesis has stopped by then. */
  later(delayMs: number, run: () => void): void;
}

export type Injectors<Kinds extends FaultKind> = {
  readonly [Kind in Kinds]: (context: FaultContext, fault: FaultOf<Kind>) => void;
};

/** When a path is cut or clogged, neither end is notified. */
export const networkInjectors: Injectors<NetworkFault["kind"]> = {
  partition({ cluster, later }, { cuts, forMs }) {
    const { network, trace } = cluster.world;
    for (const [from, to] of cuts) network.cut(from, to);
    later(forMs, () => {
      trace.note("##", "the partition heals");
      for (const [from, to] of cuts) network.heal(from, to);
    });
  },

  lossyPath({ cluster, later }, { from, to, loss, forMs }) {
    const { paths } = cluster.world;
    paths.setExtraLoss(from, to, loss);
    later(forMs, () => paths.setExtraLoss(from, to, 0));
  },

  clog({ cluster, later }, { from, to, forMs }) {
    const { network } = cluster.world;
    network.clog(from, to);
    later(forMs, () => network.unclog(from, to));
  },

  swizzleClog({ cluster, later }, { stops, releases, forMs }) {
    const { network } = cluster.world;
    for (const [at, [from, to]] of stops.entries()) {
      later((at * forMs) / (2 * stops.length), () => network.clog(from, to));
    }
    for (const [at, [from, to]] of releases.entries()) {
      later(forMs / 2 + ((at + 1) * forMs) / (2 * releases.length), () => network.unclog(from, to));
    }
  },

  flapping(context, fault) {
    flap(context, fault, 0, context.cluster.world.scheduler.nowMs + fault.forMs);
  },

  clientCut({ cluster, later }, { node, lost, forMs }) {
    const { network, trace } = cluster.world;
    const cuts: Path[] = [];
    if (lost !== "replies") cuts.push([clientsHost, node]);
    if (lost !== "requests") cuts.push([node, clientsHost]);
    trace.observer?.began("noClients", node);
    for (const [from, to] of cuts) network.cut(from, to);
    later(forMs, () => {
      trace.note("##", `clients reach ${node} again`);
      trace.observer?.ended("noClients", node);
      for (const [from, to] of cuts) network.heal(from, to);
    });
  },
};

/** Alternately cuts and heals the paths, starting with a cut. The paths are healed at the end. */
function flap(context: FaultContext, fault: FaultOf<"flapping">, passed: number, untilMs: number): void {
  const { network, scheduler } = context.cluster.world;
  const gapMs = fault.gapsMs[passed];
  const isOver = gapMs === undefined || scheduler.nowMs >= untilMs;
  const isCut = passed % 2 === 0 && !isOver;
  for (const [from, to] of fault.paths) {
    if (isCut) network.cut(from, to);
    else network.heal(from, to);
  }
  if (isOver) return;
  context.later(Math.min(gapMs, untilMs - scheduler.nowMs), () => flap(context, fault, passed + 1, untilMs));
}

export const processInjectors: Injectors<ProcessFault["kind"]> = {
  crash(context, fault) {
    const host = context.cluster.host(fault.node);
    if (fault.whenWriting && host.isUp) crashWhenWriting(context, host, fault);
    else crash(context, host, fault);
  },

  crashAll(context, fault) {
    for (const host of context.cluster.hosts) crash(context, host, fault);
  },

  pause({ cluster, later }, { node, timersFirst, forMs }) {
    const host = cluster.host(node);
    cluster.pause(host);
    later(forMs, () => cluster.resume(host, timersFirst));
  },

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

  starvation({ cluster, later }, { node, eventMs, forMs }) {
    const { process } = cluster.host(node);
    if (process === undefined || !process.isAlive) return;
    const { observer } = cluster.world.trace;
    process.starve(eventMs);
    observer?.began("starved", node);
    later(forMs, () => {
      process.starve(0);
      observer?.ended("starved", node);
    });
  },

  changedTimeouts(context, { kind: _, node, forMs, ...timeouts }) {
    const host = context.cluster.host(node);
    host.timeouts = timeouts;
    crash(context, host, { silent: false, forMs });
  },
};

function crash({ cluster, later }: FaultContext, host: SimulatedHost, { silent, forMs }: Crash): void {
  cluster.crash(host, silent);
  later(forMs, () => cluster.start(host));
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
  readonly silent: boolean;
  readonly forMs: number;
}

function crashWhenWriting(context: FaultContext, host: SimulatedHost, fault: FaultOf<"crash">): void {
  host.directory.onWrite = () => {
    host.directory.onWrite = undefined;
    // Crash before the write, between the batch and the superblock, or just after the write.
    context.later((fault.forMs % 8) / 8, () => crash(context, host, fault));
  };
}

export const diskInjectors: Injectors<DiskFault["kind"]> = {
  slowDisk({ cluster, healthyLatencyMs, later }, { node, meanLatencyMs, forMs }) {
    const host = cluster.host(node);
    host.diskProfile.meanLatencyMs = meanLatencyMs;
    later(forMs, () => healDisk(host, healthyLatencyMs));
  },

  hangingDisk({ cluster }, { node, forMs }) {
    cluster.host(node).diskProfile.hangsUntilMs = cluster.world.scheduler.nowMs + forMs;
  },

  diskError({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    if (!host.isUp) return;
    host.diskProfile.failsNext = true;
    later(forMs, () => cluster.start(host));
  },

  rot({ cluster, later }, { node, from, to, forMs }) {
    const host = cluster.host(node);
    const count = host.directory.batchCount;
    const first = Math.floor((count * from) / 1_000);
    cluster.rot(host, first, Math.max(first + 1, Math.floor((count * to) / 1_000)));
    later(forMs, () => cluster.start(host));
  },

  rotSnapshot({ cluster, later }, { node, at, forMs }) {
    const host = cluster.host(node);
    if (host.damage !== "none" || host.isForeign || !hasFallback(host)) return;
    cluster.rotSnapshot(host, at);
    later(forMs, () => cluster.start(host));
  },

  wipe({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    cluster.wipe(host);
    later(forMs, () => cluster.start(host));
  },

  fullDisk({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    host.diskProfile.isFull = true;
    const { observer } = cluster.world.trace;
    observer?.began("fullDisk", node);
    later(forMs / 2, () => cluster.start(host));
    later(forMs, () => {
      host.diskProfile.isFull = false;
      observer?.ended("fullDisk", node);
      cluster.start(host);
    });
  },

  slowReads({ cluster, later }, { node, meanLatencyMs, forMs }) {
    const { diskProfile } = cluster.host(node);
    diskProfile.meanReadMs = meanLatencyMs;
    later(forMs, () => {
      diskProfile.meanReadMs = 0;
    });
  },

  foreignDisk({ cluster, later }, { node, from, forMs }) {
    const host = cluster.host(node);
    const other = cluster.host(from);
    if (host === other || host.directory.isEmpty || other.directory.isEmpty || host.isForeign) return;
    // Skip the fault if `other` is itself using a copied directory, because that directory could belong to `host`.
    if (other.isForeign) return;
    cluster.useDirectoryOf(host, other);
    cluster.start(host);
    later(forMs, () => {
      cluster.restoreOwnDirectory(host);
      cluster.start(host);
    });
  },

  olderDisk({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    if (host.damage !== "none" || host.isForeign || host.directory.isEmpty) return;
    const putBack = cluster.prepareRollback(host);
    cluster.crash(host, false);
    cluster.start(host);
    later(forMs, () => {
      if (host.damage !== "none" || host.isForeign || !cluster.isKnownToAll(host)) return;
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

export function healDisk(host: SimulatedHost, latencyMs: number): void {
  host.diskProfile.meanLatencyMs = latencyMs;
  host.diskProfile.hangsUntilMs = 0;
  host.diskProfile.failsNext = false;
  host.diskProfile.isFull = false;
  host.diskProfile.meanReadMs = 0;
}

export const clockInjectors: Injectors<ClockFault["kind"]> = {
  clockRate({ cluster, later }, { node, rate, forMs }) {
    const host = cluster.host(node);
    const before = host.clockRate;
    host.clockRate = rate;
    host.process?.clock.setRate(rate);
    later(forMs, () => {
      host.clockRate = before;
      host.process?.clock.setRate(before);
    });
  },

  clockBump({ cluster }, { node, forMs }) {
    cluster.host(node).process?.clock.bump(forMs);
  },

  suspend({ cluster, later }, { node, forMs }) {
    const host = cluster.host(node);
    if (!host.isUp || host.isPaused) return;
    cluster.pause(host, true);
    later(forMs, () => cluster.resume(host, false));
  },
};

/** Sends bursts of transfer requests, as a faulty operations tool might. */
export const transferInjectors: Injectors<TransferFault["kind"]> = {
  transfer({ cluster, later }, { target, times, forMs }) {
    for (let time = 0; time < times; time += 1) {
      later((forMs * time) / times, () => {
        const leader = cluster.leader();
        if (leader !== undefined) cluster.transfer(leader, target === "" ? undefined : target);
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
    const changes = steps.flatMap((step): readonly MemberChange[] => {
      const change = begin(context, cluster.host(step.node), step, forMs);
      return change === undefined ? [] : [change];
    });
    const leader = cluster.leader();
    if (leader !== undefined && changes.length > 0) cluster.changeMembers(leader, changes);
  },
};

/** Starts a step. Returns the change to send to the leader, or undefined if the node joins by itself. */
function begin(
  { cluster, later }: FaultContext,
  host: SimulatedHost,
  step: MemberStep,
  forMs: number,
): MemberChange | undefined {
  const joins = (replaces: string | undefined): void => {
    const votes = step.action !== "addLearner";
    later(forMs, () => {
      if (cluster.isLost) return;
      if (cluster.detectsRemoval && isRemoved(cluster, host)) cluster.wipe(host);
      cluster.join(host, { votes, replaces });
    });
  };
  switch (step.action) {
    case "rejoin":
      if (!mayLose(cluster, host)) return undefined;
      cluster.wipe(host, { votes: true, replaces: undefined });
      later(forMs, () => cluster.start(host));
      return undefined;
    case "rejoinAfterRefusal":
      if (!mayLose(cluster, host)) return undefined;
      cluster.wipe(host, "bootstrap");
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
  scaleDown({ cluster, later }, { nodes, gapMs, leaves, forMs }) {
    for (const [at, node] of nodes.entries()) {
      later(at * gapMs, () => cluster.stop(cluster.host(node), leaves));
      later(at * gapMs + forMs, () => cluster.start(cluster.host(node)));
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
      cluster.changeMembers(leader, [{ kind: "remove", id }]);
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
  { silent, unreachableMs, isolatedMs, forMs }: HostReplacement,
): void {
  const { cluster, later } = context;
  const { unresolved } = cluster.world.network;
  for (const host of nodes.map((node) => cluster.host(node))) {
    cluster.crash(host, silent);
    cluster.wipe(host);
    later(forMs, () => cluster.start(host));
    if (unreachableMs === 0) continue;
    cluster.checks.history.probe("address works late");
    unresolved.add(host.name);
    later(forMs + unreachableMs, () => unresolved.delete(host.name));
  }
  if (isolatedMs === 0) return;
  const others = cluster.hosts.map(({ name }) => name).filter((name) => !nodes.includes(name));
  const cuts = cutsBetween(nodes, others);
  networkInjectors.partition(context, {
    kind: "partition",
    shape: "isolated",
    cuts,
    forMs: forMs + unreachableMs + isolatedMs,
  });
}

/** Returns true if the intact hosts other than `host` form a quorum in every configuration that may be in force. */
export function mayLose(cluster: SimulatedCluster, host: SimulatedHost): boolean {
  return areQuorum(cluster, (other) => other !== host && other.damage === "none");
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

function crashLeaderAt({ cluster, later }: FaultContext, crashAt: MemberPhase, forMs: number): void {
  const { history } = cluster.checks;
  history.onPhase = (phase, id) => {
    const host = cluster.hosts.find(({ member }) => member?.member === id);
    if (phase !== crashAt || host === undefined) return;
    history.onPhase = undefined;
    history.probe(`leader killed at ${phase}`);
    // Crash after the leader has sent its messages, but before any response arrives.
    later(0, () => {
      cluster.crash(host, false);
      later(forMs, () => cluster.start(host));
    });
  };
}
