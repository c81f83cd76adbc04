/**
 * Liveness property L17: among the healed nodes (the healthy set), a dead client's lease passes to a waiter within one
 * TTL, and a live client keeps its lease. The check uses three new clients: a live holder, a holder that dies, and a
 * waiter.
 */
import type { SimulatedHost } from "../cluster/host.ts";
import { runFor, type Simulation } from "../simulation.ts";
import type { LeaseCandidate } from "../workload/leaseCandidate.ts";
import type { LeaseLiveness } from "../workload/workload.ts";
import type { DeterministicRandom } from "../world/random.ts";
import { failNoProgress } from "./checks.ts";
import { canSpare, type HealthySet } from "./healthySet.ts";
import { boundMs, haveLeader, intactHosts, timeoutsMs } from "./progress.ts";

const invariant = "L17 lease failover";

/**
 * Returns the factor that extends deadlines. It allows for the clock drift that a healed leader can still have (5%),
 * plus the drift that leases tolerate (2%). A leader outside the healthy set may measure the TTL on a slower clock.
 */
function slowerClocks({ cluster }: Simulation): number {
  return Math.max(1.07, 1.02 / (cluster.leader()?.clockRate ?? 1));
}

export async function checkLeases(
  simulation: Simulation,
  healthy: HealthySet,
  random: DeterministicRandom,
): Promise<void> {
  const { history, workload } = simulation;
  const { leases } = workload;
  if (leases?.isEnabled !== true) return;
  const hosts = intactHosts(simulation, healthy.hosts);
  // Wait for a leader, because an election may still be in progress after a restart. If no leader is elected, an
  // earlier check has already recorded that the set has no quorum.
  if (!(await runFor(simulation, boundMs(simulation, 10), () => haveLeader(simulation, hosts)))) return;
  if (!(await checkOrphanedLeases(simulation, healthy, hosts, leases))) return;
  await checkPassingOn(simulation, healthy, leases, random);
  if (history.violations.length > 0) return;
  history.probe("lease failover in the healthy set");
  if (random.happens(0.5)) await checkShortTerms(simulation, healthy, leases.candidate(), random);
}

/**
 * Checks that a dead holder's lease expires even if leaders change often. Each leader crashes or transfers leadership
 * after only a quarter of the TTL.
 */
async function checkShortTerms(
  simulation: Simulation,
  healthy: HealthySet,
  holder: LeaseCandidate,
  random: DeterministicRandom,
): Promise<void> {
  const { cluster, history } = simulation;
  const name = "short terms";
  const maxTerms = 10;
  const termMs = Math.ceil(timeoutsMs(simulation, 3));
  const timeoutMs = boundMs(simulation, 20);
  const hosts = intactHosts(simulation, healthy.hosts);
  holder.request(name, timeoutMs, 4 * termMs);
  if (!(await runFor(simulation, timeoutMs, () => holder.isHolder))) {
    failNoProgress(simulation, healthy, invariant, `did not grant a free lease within ${timeoutMs} ms`);
    return;
  }
  holder.crash(random.happens(0.5));
  for (let terms = 0; terms < maxTerms; terms += 1) {
    await runFor(simulation, timeoutMs, () => haveLeader(simulation, hosts));
    await runFor(simulation, termMs);
    if (holder.hasExpired(name) || history.violations.length > 0) return;
    const leader = cluster.leader();
    if (leader === undefined) continue;
    const others = hosts.filter((host) => host !== leader);
    if (hosts.includes(leader) && canSpare(simulation, healthy, leader) && random.happens(0.5)) {
      cluster.crash(leader, false);
      cluster.start(leader);
    } else if (others.length > 0) cluster.transfer(leader, random.pick(others).name);
  }
  failNoProgress(
    simulation,
    healthy,
    invariant,
    `did not expire dead holder ${holder.name} in ${maxTerms} Raft terms that each lasted a quarter of the TTL`,
  );
}

/** Checks that the clients that left during the fault injection no longer hold any lease. */
async function checkOrphanedLeases(
  simulation: Simulation,
  healthy: HealthySet,
  hosts: readonly SimulatedHost[],
  leases: LeaseLiveness,
): Promise<boolean> {
  const withinMs = slowerClocks(simulation) * leases.longestTtlMs + timeoutsMs(simulation, 10);
  const isDone = (): boolean => haveLeader(simulation, hosts) && leases.leftOver() === undefined;
  if (await runFor(simulation, withinMs, isDone)) return true;
  failNoProgress(
    simulation,
    healthy,
    invariant,
    `has had a leader for ${withinMs} ms, but ${leases.leftOver()}`,
  );
  return false;
}

async function checkPassingOn(
  simulation: Simulation,
  healthy: HealthySet,
  leases: LeaseLiveness,
  random: DeterministicRandom,
): Promise<void> {
  const { history, world } = simulation;
  const [living, dying, waiting] = [leases.candidate(), leases.candidate(), leases.candidate()];
  const timeoutMs = boundMs(simulation, 20);
  const waitFor = async (message: string, condition: () => boolean): Promise<boolean> => {
    if (await runFor(simulation, timeoutMs, condition)) return true;
    failNoProgress(simulation, healthy, invariant, `${message} within ${timeoutMs} ms`);
    return false;
  };
  living.request("kept", timeoutMs);
  dying.request("passed on", timeoutMs);
  const areHeld = (): boolean => living.isHolder && dying.isHolder;
  if (!(await waitFor("did not grant a free lease", areHeld))) return;
  waiting.request("passed on", 3 * timeoutMs);
  if (!(await waitFor("did not queue a waiter", () => waiting.isQueued("passed on")))) return;
  const elections = history.leaders.size;
  const diedMs = world.scheduler.nowMs;
  dying.crash(random.happens(0.5));
  // Allow one TTL per leader. A new leader restarts each session's expiry timer. The restarted timer runs for the full
  // TTL, minus any idle time that earlier leaders recorded in the log.
  const boundNowMs = (): number =>
    (1 + history.leaders.size - elections) *
    (slowerClocks(simulation) * dying.ttlMs + timeoutsMs(simulation, 3));
  const elapsedMs = (): number => world.scheduler.nowMs - diedMs;
  while (elapsedMs() < boundNowMs()) {
    const leftMs = boundNowMs() - elapsedMs();
    if (await runFor(simulation, leftMs, () => waiting.isHolder)) break;
    if (history.violations.length > 0) return;
  }
  const passedMs = elapsedMs();
  // Wait for a full TTL. If the cluster ignores the live holder's renewals, its lease expires during this time.
  await runFor(simulation, slowerClocks(simulation) * living.ttlMs);
  checkHolders(simulation, healthy, { living, waiting }, passedMs);
}

function checkHolders(
  simulation: Simulation,
  healthy: HealthySet,
  { living, waiting }: { readonly living: LeaseCandidate; readonly waiting: LeaseCandidate },
  elapsedMs: number,
): void {
  if (!waiting.isHolder) {
    const ms = Math.round(elapsedMs);
    failNoProgress(
      simulation,
      healthy,
      invariant,
      `has not passed a lease on to ${waiting.name}, although the lease's holder died ${ms} ms ago`,
    );
  }
  if (living.loss !== undefined) {
    failNoProgress(
      simulation,
      healthy,
      invariant,
      `took a lease from live client ${living.name}: ${living.loss}`,
    );
  }
  living.leave();
  waiting.leave();
}
