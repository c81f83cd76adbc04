/**
 * Checks the liveness properties L1 to L4, L7, L10 and L13 to L15 (see `LivenessName`). The healthy set is a group of
 * healed nodes that contains a quorum. The set must elect a stable leader, serve requests on each of its nodes,
 * converge, and become idle. It must do so even if the other nodes stay faulty.
 */
import { type Member, newestConfiguration } from "@quorate/raft";
import type { SimulatedHost } from "../cluster/host.ts";
import type { InvariantName } from "../invariants/history.ts";
import { runFor, type Simulation } from "../simulation.ts";
import { exemptionOf, type HealthySet, isDiskBroken, isolatedLeaders, isRunning } from "./healthySet.ts";
import {
  boundMs,
  describeCluster,
  divergentHost,
  haveConverged,
  haveLeader,
  heartbeatMs,
  intactHosts,
  isSettled,
  runUntilVotersRest,
  serve,
  timeoutsMs,
} from "./progress.ts";
import { checkQuiescence } from "./quiescence.ts";

const operationsEach = 10;
/**
 * The number of events that the leader handles per operation, including concurrent heartbeats, responses and disk
 * writes.
 */
const eventsOfAnOperation = 60;
const idleForMs = 1_000;
const maxExtensions = 100;

/** Checks the liveness of a set that the caller has already healed. */
export async function checkHealthySet(simulation: Simulation, healthy: HealthySet): Promise<void> {
  const { history } = simulation;
  await checkIsolatedLeaders(simulation, healthy);
  if (history.violations.length > 0) return;
  // Wait for one election timeout. Another election can still occur if healing has reset connections, or if the leader
  // was cut off just before healing.
  await runFor(simulation, timeoutsMs(simulation, 1));
  if (!(await checkLeader(simulation, healthy))) return;
  if (!(await checkCaughtUp(simulation, healthy))) return;
  // If the leader is both overloaded and starved of CPU, end the starvation. With both faults, one request can take
  // longer than the client timeout.
  const faultyLeader = leaderOutside(simulation, healthy);
  if (faultyLeader?.isOverloaded && faultyLeader.process?.eventMs) faultyLeader.process.starve(0);
  const stability = new StabilityChecker(simulation, healthy);
  if (!(await checkService(simulation, healthy, operationsEach))) return;
  if (!(await checkAgreement(simulation, healthy, "L3 convergence", 30))) return;
  await checkQuiescence(simulation, healthy, Math.max(idleForMs, stability.leftMs()));
  stability.check();
  history.probe("checked liveness");
}

/** Checks that the set elects a leader and completes its membership changes. Returns false if it does not. */
export async function checkLeader(simulation: Simulation, healthy: HealthySet): Promise<boolean> {
  const withinMs = boundMs(simulation, 10);
  const hasLeader = (): boolean => haveLeader(simulation, intactHosts(simulation, healthy.hosts));
  const elects = async (message: string): Promise<boolean> => {
    if (await runFor(simulation, withinMs, hasLeader)) return true;
    failNoProgress(simulation, healthy, "L1 stable leader", message);
    return false;
  };
  if (!(await elects(`has no common leader after ${withinMs} ms`))) return false;
  if (!(await checkSettled(simulation, healthy))) return false;
  // Wait for a leader again. A membership change may have removed the leader, or added a member that does not follow
  // the leader yet.
  return elects(`has no leader ${withinMs} ms after its members changed`);
}

/** Checks that every intact node of the set serves `each` reads and `each` writes. Returns false if one does not. */
export async function checkService(
  simulation: Simulation,
  healthy: HealthySet,
  each: number,
): Promise<boolean> {
  const hosts = intactHosts(simulation, healthy.hosts);
  const withinMs = boundMs(simulation, 20) + starvedMs(simulation, healthy);
  const failure = await serve(simulation, hosts, each, simulation.world.scheduler.nowMs + withinMs);
  if (failure === undefined) return true;
  failNoProgress(simulation, healthy, "L2 service", `${failure.message} within ${withinMs} ms`);
  return false;
}

/**
 * Returns the extra time that requests may take if the leader is outside the healthy set and starved of CPU. Such a
 * leader can keep its leadership, and every operation then has to wait for that slow leader.
 */
function starvedMs(simulation: Simulation, healthy: HealthySet): number {
  const eventMs = leaderOutside(simulation, healthy)?.process?.eventMs ?? 0;
  return (2 * healthy.hosts.length + 1) * operationsEach * eventsOfAnOperation * eventMs;
}

function leaderOutside({ cluster }: Simulation, { outside }: HealthySet): SimulatedHost | undefined {
  return outside.find((host) => host === cluster.leader());
}

/**
 * Waits for lagging nodes to catch up. A lagging node can take arbitrarily long to answer a request, so the deadline
 * for serving requests is set only after the nodes have caught up.
 */
async function checkCaughtUp(simulation: Simulation, healthy: HealthySet): Promise<boolean> {
  const upTo = simulation.cluster.leader()?.member?.state?.log.lastIndex ?? 0;
  const hasAll = ({ member }: SimulatedHost): boolean => (member?.state?.commitIndex ?? 0) >= upTo;
  const withinMs = boundMs(simulation, 20);
  const haveCaughtUp = (): boolean => intactHosts(simulation, healthy.hosts).every(hasAll);
  if (await runWhileProgressing(simulation, healthy, withinMs, haveCaughtUp)) return true;
  failNoProgress(
    simulation,
    healthy,
    "L3 convergence",
    `is missing entries and received none for ${withinMs} ms`,
  );
  return false;
}

/**
 * Runs until `isDone` returns true. Extends the deadline as long as the logs keep growing, because a long log may be
 * sent one entry at a time. The extensions are limited, because endless membership changes also make the logs grow.
 */
async function runWhileProgressing(
  simulation: Simulation,
  healthy: HealthySet,
  withinMs: number,
  isDone: () => boolean,
): Promise<boolean> {
  const totalEntries = (): number =>
    healthy.hosts.reduce((sum, { member }) => sum + (member?.state?.log.lastIndex ?? 0), 0);
  let before = -1;
  for (let now = totalEntries(), left = maxExtensions; now > before && left > 0; now = totalEntries()) {
    left -= 1;
    before = now;
    if (await runFor(simulation, withinMs, isDone)) return true;
  }
  return false;
}

/** Checks that pending membership changes and promotions complete. */
async function checkSettled(simulation: Simulation, healthy: HealthySet): Promise<boolean> {
  const withinMs = boundMs(simulation, 20);
  if (await runWhileProgressing(simulation, healthy, withinMs, () => isSettled(simulation, healthy))) {
    if (!simulation.profile.autopilot) return true;
    // Autopilot starts to time a spare only when the spare has caught up.
    if (!(await checkCaughtUp(simulation, healthy))) return false;
    if (await runUntilVotersRest(simulation, healthy.hosts)) return true;
    failNoProgress(simulation, healthy, "L18 autopilot settles", "keeps changing its voters or its leader");
    return false;
  }
  failNoProgress(
    simulation,
    healthy,
    "L10 membership settles",
    `still has a pending membership change ${withinMs} ms after electing a leader (${describeMembership(simulation)})`,
  );
  return false;
}

/** Describes the leader's newest configuration. */
function describeMembership({ cluster }: Simulation): string {
  const state = cluster.leader()?.member?.state;
  if (state === undefined) return "no leader";
  const { index, configuration } = newestConfiguration(state.log);
  const { voters, outgoing, learners } = configuration;
  const names = (members: readonly Member[]): string => members.map(({ id }) => id).join(" ");
  const coming = learners.map(
    ({ id, promotes, replaces }) => `${id}${promotes ? ` (to replace ${replaces ?? "no voter"})` : ""}`,
  );
  return `entry ${index}: voters ${names(voters)}, outgoing ${names(outgoing)}, learners ${coming.join(" ")}`;
}

/** Checks that the healthy nodes converge within `timeouts` election timeouts. */
export async function checkAgreement(
  simulation: Simulation,
  healthy: HealthySet,
  invariant: InvariantName,
  timeouts: number,
): Promise<boolean> {
  const hosts = intactHosts(simulation, healthy.hosts);
  const withinMs = boundMs(simulation, timeouts);
  if (!(await runFor(simulation, withinMs, () => haveConverged(simulation, hosts)))) {
    failNoProgress(simulation, healthy, invariant, `has not converged after ${withinMs} ms`);
    return false;
  }
  const other = divergentHost(hosts);
  simulation.history.require(
    other === undefined,
    invariant,
    () => `${other?.name} and ${hosts[0]?.name} have applied the same entries and hold different states`,
  );
  return other === undefined;
}

/** Checks that a leader steps down if it cannot reach a quorum. */
async function checkIsolatedLeaders(simulation: Simulation, healthy: HealthySet): Promise<void> {
  const isolated = isolatedLeaders(simulation, healthy);
  if (isolated.length === 0) return;
  simulation.history.probe("isolated leader outside the healthy set");
  const withinMs = timeoutsMs(simulation, 2);
  const isOver = await runFor(simulation, withinMs, () =>
    isolated.every((host) => host.member?.state?.role !== "leader"),
  );
  if (isOver || simulation.history.violations.length > 0) return;
  const names = isolated.map(({ name }) => name).join(", ");
  simulation.history.fail(
    "L7 isolated leader steps down",
    `${names} still leads ${withinMs} ms after it lost its quorum: ${describeCluster(simulation)}`,
  );
}

/**
 * Reports a lack of progress as a violation. Does nothing if there is an earlier violation. If data loss has left the
 * set without a quorum, only adds a note to the trace (see `exemptionOf`).
 */
export function failNoProgress(
  simulation: Simulation,
  healthy: HealthySet,
  invariant: InvariantName,
  message: string,
): void {
  const { history, world } = simulation;
  if (history.violations.length > 0) return;
  const failure = `the healthy set ${namesOf(healthy)} ${message}`;
  const exemption = exemptionOf(simulation, healthy);
  if (exemption === undefined) {
    history.fail(invariant, `${failure}: ${describeCluster(simulation)}`);
    return;
  }
  history.probe("healthy set without a quorum");
  world.trace.note("##", `${failure}, but an exemption applies: ${exemption}`);
}

export function namesOf({ hosts }: HealthySet): string {
  return hosts.map(({ name }) => name).join(", ");
}

/**
 * Checks that no further leader is elected and that no Raft term keeps rising. One extra election is allowed
 * if a leader outside the healthy set has a broken disk or is too starved of CPU to send heartbeats on time. One is
 * also allowed if the leader lacks the code of a machine, because it hands over once a node with the code can lead.
 */
class StabilityChecker {
  private readonly simulation: Simulation;
  private readonly elections: number;
  private readonly mayLoseLeader: () => boolean;
  private readonly untilMs: number;
  private readonly termsOutside: ReadonlyMap<string, number>;

  constructor(simulation: Simulation, healthy: HealthySet) {
    this.simulation = simulation;
    const leader = simulation.cluster.leader();
    const outside = leaderOutside(simulation, healthy);
    const hasBrokenDisk = outside !== undefined && isDiskBroken(outside);
    const hasCode = (host?: SimulatedHost): boolean =>
      Boolean(host?.running?.store?.host.store.machineCode.size);
    const mayHandOver = !hasCode(leader) && simulation.cluster.hosts.some(hasCode);
    // CPU starvation delays both the heartbeat timer and the turn that sends the heartbeat. A follower can miss a
    // heartbeat only if the two delays add up to at least one heartbeat interval.
    this.mayLoseLeader = () =>
      hasBrokenDisk || mayHandOver || 2 * (outside?.process?.longestDelayMs ?? 0) >= heartbeatMs(simulation);
    this.elections = simulation.history.leaders.size;
    this.untilMs = simulation.world.scheduler.nowMs + timeoutsMs(simulation, 20);
    const leaderTerm = leader?.member?.state?.currentTerm ?? 0;
    this.termsOutside = new Map(
      healthy.outside
        .filter((host) => isRunning(host))
        .map((host) => [host.name, Math.max(host.member?.state?.currentTerm ?? 0, leaderTerm)]),
    );
  }

  leftMs(): number {
    return this.untilMs - this.simulation.world.scheduler.nowMs;
  }

  check(): void {
    const { history, cluster } = this.simulation;
    if (history.violations.length > 0) return;
    const more = history.leaders.size - this.elections - (this.mayLoseLeader() ? 1 : 0);
    history.require(
      more <= 0,
      "L1 stable leader",
      () =>
        `${more} more elections were won within ${timeoutsMs(this.simulation, 20)} ms after the healthy set had a leader: ` +
        describeCluster(this.simulation),
    );
    for (const [name, before] of this.termsOutside) {
      const now = cluster.host(name).member?.state?.currentTerm ?? 0;
      history.require(
        now <= before + 2,
        "L4 no election storm",
        () => `${name}, outside the healthy set, raised its term by more than 2, from ${before} to ${now}`,
      );
    }
  }
}
