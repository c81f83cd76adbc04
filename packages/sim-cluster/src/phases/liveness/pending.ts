/** What the healed nodes have yet to do. These functions only look at the current state. */

import { isJoint, isVoter, newestConfiguration, type RaftState } from "@quorate/raft";
import type { SimulatedHost } from "../../cluster/host.ts";
import { belongs, isDismissed } from "../../cluster/membership.ts";
import { isChangeRequested } from "../../cluster/requests.ts";
import type { InvariantName } from "../../invariants/names.ts";
import type { Simulation } from "../../setup.ts";
import { isExcused } from "./excuses.ts";
import { type HealthySet, isRunning, mayLead } from "./healthySet.ts";

type Hosts = readonly SimulatedHost[];

/** A requirement that is not met yet. It becomes a violation at the deadline. */
export interface Pending {
  readonly invariant: InvariantName;
  readonly message: string;
}

/** Returns undefined if the set has a leader, a stable membership and equal logs, and has no work in flight. */
export function pending(simulation: Simulation, healthy: HealthySet): Pending | undefined {
  const hosts = intactHosts(simulation, healthy.hosts);
  const isolated = healthy.outside.find(
    (host) =>
      isRunning(host) && host.member?.state?.role === "leader" && !mayLead(simulation, host, healthy.hosts),
  );
  if (isolated !== undefined) {
    return { invariant: "stable leader", message: `${isolated.name} leads without a quorum` };
  }
  if (!haveLeader(simulation, hosts)) {
    return { invariant: "stable leader", message: "there is no common leader" };
  }
  if (!isSettled(simulation, healthy)) {
    return { invariant: "membership settles", message: "a membership change is pending" };
  }
  if (!haveConverged(simulation, hosts)) {
    return { invariant: "convergence", message: "a node has not applied the leader's log" };
  }
  for (const { name, member } of hosts) {
    const work = member?.state && workInFlight(member.state);
    if (work !== undefined) return { invariant: "quiescence", message: `${name} has ${work}` };
  }
  return undefined;
}

/** Returns the hosts that are expected to make progress, which are the current members whose data is intact. */
export function intactHosts(simulation: Simulation, hosts: Hosts): Hosts {
  return hosts.filter(
    (host) => belongs(simulation.cluster, host) && !isExcused(simulation, "damaged node", host),
  );
}

/**
 * Returns true if all hosts follow the same leader. That leader must have committed an entry in its term, and must not
 * be stepping down.
 */
export function haveLeader({ cluster }: Pick<Simulation, "cluster">, hosts: Hosts): boolean {
  const state = cluster.leader()?.member?.state;
  if (state?.leaderState === undefined || state.commitIndex < state.leaderState.noopIndex) return false;
  if (state.leaderState.transfer !== undefined) return false;
  // Wait until the leader's disk has caught up. If a write that began before healing is still blocked, the leader steps
  // down within `diskStallMs`.
  if (state.disk.durableIndex < state.commitIndex) return false;
  return hosts.every((host) => {
    const member = host.member?.state;
    return member?.currentTerm === state.currentTerm && member.leader === state.options.self;
  });
}

/** Returns true if the host is out of the cluster, and autopilot must bring it back as a member or a plain client. */
function mustRejoin(simulation: Simulation, host: SimulatedHost): boolean {
  const { cluster } = simulation;
  if (host.autopilot === undefined || host.isSpare || isExcused(simulation, "damaged node", host)) {
    return false;
  }
  return !belongs(cluster, host) && !host.isPlainClient && !isDismissed(cluster, host);
}

/**
 * Returns true if the membership is stable: the leader is a voter, no membership change is pending, and no host is
 * waiting to join, to be promoted or to stop.
 */
export function isSettled(simulation: Simulation, { hosts }: { readonly hosts: Hosts }): boolean {
  const { cluster } = simulation;
  const state = cluster.leader()?.member?.state;
  if (state === undefined || hosts.some((host) => host.isJoining || mustRejoin(simulation, host))) {
    return false;
  }
  if (isChangeRequested(cluster, hosts)) return false;
  // A stopping voter may wait several seconds for a spare to take its vote.
  if ([...hosts, cluster.leader()].some((host) => host?.stopping !== undefined)) return false;
  const { index, configuration } = newestConfiguration(state.log);
  if (index > state.commitIndex || isJoint(configuration)) return false;
  if (!isVoter(configuration, state.options.self)) return false;
  const waiting = configuration.learners.filter(({ promotes }) => promotes);
  // A learner that runs although it lost some entries must recover them.
  const mustCatchUp = (host: SimulatedHost): boolean =>
    (host.damage === "rot" && host.isUp) || !isExcused(simulation, "damaged node", host);
  return !waiting.some(({ id }) => hosts.some((host) => host.member?.member === id && mustCatchUp(host)));
}

/** Returns true if all hosts have committed and applied the leader's whole log. */
function haveConverged({ cluster }: Simulation, hosts: Hosts): boolean {
  const leader = cluster.leader()?.member?.state;
  if (leader === undefined || leader.commitIndex !== leader.log.lastIndex) return false;
  return hosts.every((host) => {
    const state = host.member?.state;
    return (
      state !== undefined &&
      state.commitIndex === leader.commitIndex &&
      state.log.lastIndex === leader.log.lastIndex &&
      state.appliedIndex === leader.commitIndex
    );
  });
}

/** Describes the work in flight in a Raft core. Returns undefined if the core is idle. */
function workInFlight(state: RaftState): string | undefined {
  const { leaderState, forwarding, outbox, log, disk } = state;
  const forwarded = forwarding.waiting.length + forwarding.rounds.length;
  if (forwarded > 0) return `${forwarded} reads that it forwarded`;
  if (outbox.sendAfterPersist.length > 0) {
    return `${outbox.sendAfterPersist.length} messages that wait for the disk`;
  }
  if (disk.durableIndex !== log.lastIndex) {
    return `unsynced entries (last index ${log.lastIndex}, durable index ${disk.durableIndex})`;
  }
  if (leaderState === undefined) return undefined;
  const reads = leaderState.readsWaiting.length + (leaderState.readRound?.reads.length ?? 0);
  if (reads > 0) return `${reads} reads that wait for confirmation`;
  return leaderState.uncommittedBytes > 0
    ? `${leaderState.uncommittedBytes} bytes counted as uncommitted`
    : undefined;
}
