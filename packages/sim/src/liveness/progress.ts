/**
 * The conditions that show progress. They are checked for the healthy set (see docs/guide/simulation.md) and, at the
 * end of a run, for the whole cluster.
 */
import { isJoint, isVoter, type Member, membersOf, newestConfiguration } from "@quorate/raft";
import type { SimulatedHost } from "../cluster/host.ts";
import { belongs, isDismissed } from "../cluster/membership.ts";
import { runFor, type Simulation } from "../simulation.ts";

type Hosts = readonly SimulatedHost[];

/** Returns the hosts that are expected to make progress, which are the current members whose data is intact. */
export function intactHosts({ cluster }: Simulation, hosts: Hosts): Hosts {
  return hosts.filter((host) => host.damage === "none" && belongs(cluster, host));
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
function mustRejoin({ cluster }: Simulation, host: SimulatedHost): boolean {
  if (host.autopilot === undefined || host.isSpare || host.damage !== "none") return false;
  return !belongs(cluster, host) && !host.isPlainClient && !isDismissed(cluster, host);
}

/**
 * Returns true if the membership is stable: the leader is a voter, no membership change is pending, and no host is
 * waiting to join, to be promoted or to stop.
 */
export function isSettled(simulation: Simulation, { hosts }: { readonly hosts: Hosts }): boolean {
  const { cluster } = simulation;
  const state = cluster.leader()?.member?.state;
  if (state === undefined || hosts.some((host) => host.isJoining || mustRejoin(simulation, host)))
    return false;
  if (cluster.isChangeRequested(hosts)) return false;
  // A stopping voter may wait several seconds for a spare to take its vote.
  if ([...hosts, cluster.leader()].some((host) => host?.stopping !== undefined)) return false;
  const { index, configuration } = newestConfiguration(state.log);
  if (index > state.commitIndex || isJoint(configuration)) return false;
  if (!isVoter(configuration, state.options.self)) return false;
  const waiting = configuration.learners.filter(({ promotes }) => promotes);
  return !waiting.some(({ id }) =>
    hosts.some(
      ({ member, damage, isUp }) =>
        member?.member === id && (damage === "none" || (damage === "rot" && isUp)),
    ),
  );
}

/** The most changes of the voters that autopilot may need after faults: two for each of seven nodes, twice. */
const maxVoterChanges = 28;

/**
 * Runs until the voters have stayed the same for long enough that autopilot has nothing left to do. Returns false if
 * the voters keep changing.
 */
export async function runUntilVotersRest(simulation: Simulation, healthy: Hosts): Promise<boolean> {
  const { history, profile } = simulation;
  if (!profile.autopilot) return true;
  const { deadAfterMs, stableAfterMs } = profile.autopilot;
  const isHealthy = ({ id }: Member): boolean =>
    intactHosts(simulation, healthy).some(({ member }) => member?.member === id);
  const voters = (): string => String(history.configuration?.configuration.voters.map(({ id }) => id));
  for (let changes = 0; changes < maxVoterChanges; changes += 1) {
    const { configuration, leaders } = history;
    const [before, elections] = [voters(), leaders.size];
    const mayEvict = configuration === undefined || !membersOf(configuration.configuration).every(isHealthy);
    const restMs = (mayEvict ? deadAfterMs : 0) + stableAfterMs + timeoutsMs(simulation, 4);
    // A new leader restarts the timers of autopilot.
    const hasChanged = (): boolean =>
      leaders.size > elections || (history.configuration !== configuration && voters() !== before);
    // A node that left or was evicted may have begun to join again meanwhile.
    if (!(await runFor(simulation, restMs, hasChanged)) && isSettled(simulation, { hosts: healthy }))
      return true;
  }
  return false;
}

export interface ServiceFailure {
  readonly message: string;
}

/**
 * Performs reads and writes through every host. `each` is the number of operations of each kind per host. Returns
 * undefined if all operations succeed before `untilMs`.
 */
export async function serve(
  simulation: Simulation,
  hosts: Hosts,
  each: number,
  untilMs: number,
): Promise<ServiceFailure | undefined> {
  const { workload } = simulation;
  // The leader must serve writes too, even if it is not in `hosts`. The filter removes every host if the simulation
  // runs a custom state machine.
  const writers = new Set([...hosts, ...leaders(simulation)].filter((host) => workload.takesWrites(host)));
  for (const host of hosts) {
    for (let done = 0; done < each; done += 1) {
      if (!(await eventually(simulation, untilMs, () => workload.read(host, 1_000)))) {
        return { message: `served no read on ${host.name}` };
      }
    }
  }
  for (const host of writers) {
    for (let done = 0; done < each; done += 1) {
      if (!(await eventually(simulation, untilMs, () => writeAt(simulation, host)))) {
        return { message: `served no write on ${host.name}` };
      }
    }
  }
  return undefined;
}

function leaders({ cluster }: Simulation): Hosts {
  const leader = cluster.leader();
  return leader === undefined ? [] : [leader];
}

/** Writes through `host`, or through the current leader if `host` no longer accepts writes. */
function writeAt({ cluster, workload }: Simulation, host: SimulatedHost): Promise<boolean> {
  const writer = workload.takesWrites(host) ? host : cluster.leader();
  return writer === undefined ? Promise.resolve(false) : workload.write(writer, 1_000);
}

/** Retries until the attempt succeeds or `untilMs` is reached. */
async function eventually(
  simulation: Simulation,
  untilMs: number,
  attempt: () => Promise<boolean>,
): Promise<boolean> {
  const { scheduler } = simulation.world;
  while (scheduler.nowMs < untilMs && simulation.history.violations.length === 0) {
    let outcome: boolean | undefined;
    void attempt().then((worked) => {
      outcome = worked;
    });
    await runFor(simulation, untilMs - scheduler.nowMs, () => outcome !== undefined);
    if (outcome === true) return true;
    await runFor(simulation, 50);
  }
  return false;
}

/** Returns true if all hosts have committed and applied the leader's whole log. */
export function haveConverged({ cluster }: Simulation, hosts: Hosts): boolean {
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

/** Returns a host whose state differs from the first host's. All hosts must have applied the same entries. */
export function divergentHost(hosts: Hosts): SimulatedHost | undefined {
  const digest = hosts[0]?.running?.digest();
  return hosts.find((host) => host.running?.digest() !== digest);
}

/** Summarizes every node for a violation message. */
export function describeCluster({ cluster }: Simulation): string {
  return cluster.hosts
    .map((host) => {
      const state = host.member?.state;
      if (!host.isUp) return `${host.name} down (${host.stopReason ?? "killed"})`;
      const paused = host.isPaused ? " paused" : "";
      if (state === undefined) return `${host.name} uninitialized${paused}`;
      const { role, currentTerm, commitIndex, log, recoveryTarget } = state;
      const recovering = recoveryTarget === undefined ? "" : " recovering";
      return `${host.name} ${role}${recovering}${paused} t${currentTerm} commit ${commitIndex}/${log.lastIndex}`;
    })
    .join(", ");
}

// Liveness deadlines are multiples of the longest election timeout, plus time to reconnect. A split vote has a
// probability of at most 1/4. Ten split votes in a row therefore occur in fewer than one in a million runs.

/**
 * The time allowed for reconnecting. A node waits up to one second between connection attempts, or a few seconds if a
 * peer has refused the node.
 */
const linksMs = 8_000;
const defaultElectionTimeoutMaxMs = 300;
const defaultHeartbeatMs = 50;

/** Returns the longest election timeout of any running node. */
export function electionTimeoutMaxMs({ cluster, profile }: Simulation): number {
  const generated = profile.options.electionTimeoutMaxMs ?? defaultElectionTimeoutMaxMs;
  return cluster.hosts.reduce(
    (longest, host) => Math.max(longest, host.member?.state?.options.electionTimeoutMaxMs ?? 0),
    generated,
  );
}

export function heartbeatMs({ profile }: Simulation): number {
  return profile.options.heartbeatMs ?? defaultHeartbeatMs;
}

/** Returns the longest election timeout multiplied by `timeouts`. */
export function timeoutsMs(simulation: Simulation, timeouts: number): number {
  return timeouts * electionTimeoutMaxMs(simulation);
}

/** Like `timeoutsMs`, plus time to reconnect. */
export function boundMs(simulation: Simulation, timeouts: number): number {
  return timeoutsMs(simulation, timeouts) + linksMs;
}
