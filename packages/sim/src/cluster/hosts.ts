import { type Configuration, isMember, type MemberId, majorityOf } from "@quorate/raft";
import { isQuorum } from "../invariants/membership.ts";
import type { FaultyCluster, FaultyHost } from "./types.ts";

type HostContext = Pick<FaultyCluster, "world" | "checks">;

export function hostNamed<Host extends FaultyHost>(hosts: readonly Host[], name: string): Host {
  const found = hosts.find((host) => host.name === name);
  if (found === undefined) throw new Error(`Unknown node ${name}`);
  return found;
}

/** The running leader of the newest term, if any. */
export function newestLeader<Host extends FaultyHost>(hosts: readonly Host[]): Host | undefined {
  let newest: Host | undefined;
  let newestTerm = -1;
  for (const host of hosts) {
    const state = host.member?.state;
    if (!host.isUp || state?.role !== "leader" || state.currentTerm <= newestTerm) continue;
    newest = host;
    newestTerm = state.currentTerm;
  }
  return newest;
}

export function pauseHost({ world, checks }: HostContext, host: FaultyHost, isSuspended: boolean): void {
  if (!host.isUp || host.isPaused) return;
  if (host.member?.state?.role === "leader") checks.history.probe("leader paused");
  world.trace.note(host.name, isSuspended ? "suspended" : "paused");
  world.trace.observer?.began("paused", host.name);
  if (isSuspended) host.process?.suspend();
  else host.process?.pause();
}

export function resumeHost({ world }: HostContext, host: FaultyHost, timersFirst: boolean): void {
  if (!host.isPaused) return;
  world.trace.observer?.ended("paused", host.name);
  world.trace.note(host.name, `resumed, ${timersFirst ? "timers" : "arrivals"} first`);
  host.process?.resume(timersFirst);
}

// Membership queries on a simulated cluster. A wiped host does not count as a member until it has rejoined.

/**
 * Returns the configurations that may be in force: the newest committed configuration, and every later configuration in
 * any host's log. Returns an empty list before bootstrap.
 */
function decidingConfigurations({ checks, hosts }: FaultyCluster): readonly Configuration[] {
  const committed = checks.history.configuration;
  if (committed === undefined) return [];
  const after = hosts.flatMap(({ member }) =>
    member === undefined ? [] : checks.history.configurationsAfter(member, committed.index),
  );
  return [...new Set([committed.configuration, ...after])];
}

function hostOf({ hosts }: FaultyCluster, id: MemberId): FaultyHost | undefined {
  return hosts.find((host) => host.member?.member === id);
}

/** Returns true if the hosts that satisfy `has` form a quorum in every configuration that may be in force. */
export function areQuorum(cluster: FaultyCluster, has: (host: FaultyHost) => boolean): boolean {
  return quorums(cluster, has).every((isOne) => isOne);
}

/** Returns true if the hosts that satisfy `has` form a quorum in at least one configuration that may be in force. */
function mayBeQuorum(cluster: FaultyCluster, has: (host: FaultyHost) => boolean): boolean {
  return quorums(cluster, has).some((isOne) => isOne);
}

/** Returns true if the hosts that satisfy `has` could form a quorum after pending joins and promotions. */
export function mayBecomeQuorum(cluster: FaultyCluster, has: (host: FaultyHost) => boolean): boolean {
  if (mayBeQuorum(cluster, has)) return true;
  const coming = joiningHosts(cluster);
  return decidingConfigurations(cluster).some(({ voters }) => {
    const hosts = new Set([...coming, ...voters.map(({ id }) => hostOf(cluster, id))]);
    return [...hosts].filter((host) => host !== undefined && has(host)).length >= majorityOf(voters);
  });
}

function quorums(cluster: FaultyCluster, has: (host: FaultyHost) => boolean): readonly boolean[] {
  const configurations = decidingConfigurations(cluster);
  if (configurations.length === 0) {
    const initialHosts = cluster.hosts.filter((host) => !host.isSpare);
    return [initialHosts.filter(has).length * 2 > initialHosts.length];
  }
  const hasMember = (id: MemberId): boolean => {
    const host = hostOf(cluster, id);
    return host !== undefined && has(host);
  };
  return configurations.map((configuration) => isQuorum(configuration, hasMember));
}

/** Returns the majority size of the newest committed configuration. */
export function quorumSize({ checks, hosts }: FaultyCluster): number {
  const { configuration } = checks.history.configuration ?? {};
  if (configuration !== undefined) return majorityOf(configuration.voters);
  return (hosts.filter((host) => !host.isSpare).length >> 1) + 1;
}

/** Returns true if the newest committed configuration includes the host's member. */
export function belongs({ checks }: FaultyCluster, { member, isSpare }: FaultyHost): boolean {
  const { configuration } = checks.history.configuration ?? {};
  if (configuration === undefined) return !isSpare;
  return member !== undefined && isMember(configuration, member.member);
}

/** Returns true if the host was once a member but is absent from every configuration that may be in force. */
export function isRemoved(cluster: FaultyCluster, { member }: FaultyHost): boolean {
  const configurations = decidingConfigurations(cluster);
  if (member?.isInitialized !== true || configurations.length === 0) return false;
  return !configurations.some((configuration) => isMember(configuration, member.member));
}

/** Returns true if an operator removed the host's member under autopilot. That member never joins again. */
export function isDismissed({ checks }: FaultyCluster, { member }: FaultyHost): boolean {
  const { directives } = checks.history.configuration?.configuration ?? {};
  return member !== undefined && directives?.removed.includes(member.member) === true;
}

/** Returns the hosts that are joining or awaiting promotion. */
export function joiningHosts(cluster: FaultyCluster): readonly FaultyHost[] {
  return [...new Set([...promised(cluster), ...joining(cluster)])];
}

function joining({ hosts }: FaultyCluster): readonly FaultyHost[] {
  return hosts.filter((host) => host.isJoining && !host.isPaused);
}

/** Returns the hosts that await promotion in any configuration that may be in force. */
function promised(cluster: FaultyCluster): readonly FaultyHost[] {
  const found = new Set<FaultyHost>();
  for (const { learners } of decidingConfigurations(cluster)) {
    for (const { id, promotes } of learners) {
      const host = promotes ? hostOf(cluster, id) : undefined;
      if (host !== undefined) found.add(host);
    }
  }
  return [...found];
}
