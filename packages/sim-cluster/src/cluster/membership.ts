/** Membership queries on a simulated cluster. A wiped host does not count as a member until it has rejoined. */
import { type Configuration, isMember, type MemberId, majorityOf } from "@quorate/raft";
import type { Checks } from "../invariants/checks.ts";
import { isQuorum } from "../invariants/membership.ts";
import type { SimulatedHost } from "./host.ts";

export interface CheckedHosts {
  readonly checks: Checks;
  readonly hosts: readonly SimulatedHost[];
}

/**
 * Returns the configurations that may be in force: the newest committed configuration, and every later configuration in
 * any host's log. Returns an empty list before bootstrap.
 */
function decidingConfigurations({ checks, hosts }: CheckedHosts): readonly Configuration[] {
  const committed = checks.history.configuration;
  if (committed === undefined) return [];
  const after = hosts.flatMap(({ member }) =>
    member === undefined ? [] : checks.history.configurationsAfter(member, committed.index),
  );
  return [...new Set([committed.configuration, ...after])];
}

function hostOf({ hosts }: CheckedHosts, id: MemberId): SimulatedHost | undefined {
  return hosts.find((host) => host.member?.member === id);
}

/** Returns true if the hosts that satisfy `has` form a quorum in every configuration that may be in force. */
export function areQuorum(cluster: CheckedHosts, has: (host: SimulatedHost) => boolean): boolean {
  return quorums(cluster, has).every((isOne) => isOne);
}

/** Returns true if the hosts that satisfy `has` form a quorum in at least one configuration that may be in force. */
function mayBeQuorum(cluster: CheckedHosts, has: (host: SimulatedHost) => boolean): boolean {
  return quorums(cluster, has).some((isOne) => isOne);
}

/**
 * Returns true if the hosts that satisfy `has` could form a quorum after pending joins and promotions, or after the
 * promotion of any of `spares`.
 */
export function mayBecomeQuorum(
  cluster: CheckedHosts,
  has: (host: SimulatedHost) => boolean,
  spares: readonly SimulatedHost[] = [],
): boolean {
  if (mayBeQuorum(cluster, has)) return true;
  const coming = joiningHosts(cluster);
  return decidingConfigurations(cluster).some(({ voters }) => {
    const hosts = new Set([...coming, ...spares, ...voters.map(({ id }) => hostOf(cluster, id))]);
    return [...hosts].filter((host) => host !== undefined && has(host)).length >= majorityOf(voters);
  });
}

function quorums(cluster: CheckedHosts, has: (host: SimulatedHost) => boolean): readonly boolean[] {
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
export function quorumSize({ checks, hosts }: CheckedHosts): number {
  const { configuration } = checks.history.configuration ?? {};
  if (configuration !== undefined) return majorityOf(configuration.voters);
  return (hosts.filter((host) => !host.isSpare).length >> 1) + 1;
}

/** Returns true if the newest committed configuration includes the host's member. */
export function belongs({ checks }: CheckedHosts, { member, isSpare }: SimulatedHost): boolean {
  const { configuration } = checks.history.configuration ?? {};
  if (configuration === undefined) return !isSpare;
  return member !== undefined && isMember(configuration, member.member);
}

/** Returns true if the host was once a member but is absent from every configuration that may be in force. */
export function isRemoved(cluster: CheckedHosts, { member }: SimulatedHost): boolean {
  const configurations = decidingConfigurations(cluster);
  if (member?.clusterId === undefined || configurations.length === 0) return false;
  return !configurations.some((configuration) => isMember(configuration, member.member));
}

/** Returns true if an operator removed the host's member under autopilot. That member never joins again. */
export function isDismissed({ checks }: CheckedHosts, { member }: SimulatedHost): boolean {
  const { directives } = checks.history.configuration?.configuration ?? {};
  return member !== undefined && directives?.removed.includes(member.member) === true;
}

/** Returns the hosts that are joining or awaiting promotion. */
export function joiningHosts(cluster: CheckedHosts): readonly SimulatedHost[] {
  return [...new Set([...promised(cluster), ...joining(cluster)])];
}

function joining({ hosts }: CheckedHosts): readonly SimulatedHost[] {
  return hosts.filter((host) => host.isJoining && !host.isPaused);
}

/** Returns the hosts that await promotion in any configuration that may be in force. */
function promised(cluster: CheckedHosts): readonly SimulatedHost[] {
  const found = new Set<SimulatedHost>();
  for (const { learners } of decidingConfigurations(cluster)) {
    for (const { id, promotes } of learners) {
      const host = promotes ? hostOf(cluster, id) : undefined;
      if (host !== undefined) found.add(host);
    }
  }
  return [...found];
}
