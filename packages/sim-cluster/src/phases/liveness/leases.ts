/** In the healthy set, a dead client's lease passes to a waiter, and a live client keeps its lease. */

import { requestTransfer } from "../../cluster/requests.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import { runFor, type Simulation } from "../../setup.ts";
import type { LeaseCandidate } from "../../workloads/leaseCandidate.ts";
import type { LeaseLiveness } from "../../workloads/workload.ts";
import { Deadline, failUnlessExcused, timeoutsMs } from "./deadline.ts";
import { canSpare, type HealthySet } from "./healthySet.ts";
import { haveLeader, intactHosts } from "./pending.ts";

const invariant = "lease failover";

export async function checkLeases(
  simulation: Simulation,
  healthy: HealthySet,
  random: DeterministicRandom,
): Promise<void> {
  const { leases } = simulation.workload;
  if (leases?.isEnabled !== true) return;
  if (!(await checkOrphanedLeases(simulation, healthy, leases))) return;
  if (!(await checkPassingOn(simulation, healthy, leases, random))) return;
  simulation.history.probe("lease failover in the healthy set");
  if (random.happens(0.5)) await checkShortTerms(simulation, healthy, leases.candidate(), random);
}

/** Checks that the clients that left during the fault injection no longer hold any lease. */
function checkOrphanedLeases(
  simulation: Simulation,
  healthy: HealthySet,
  leases: LeaseLiveness,
): Promise<boolean> {
  return new Deadline(simulation, healthy).waitFor(() => {
    const message = haveLeader(simulation, []) ? leases.leftOver() : "there is no leader";
    return message === undefined ? undefined : { invariant, message };
  });
}

/** Uses three new clients: a live holder, a holder that dies, and a waiter. */
async function checkPassingOn(
  simulation: Simulation,
  healthy: HealthySet,
  leases: LeaseLiveness,
  random: DeterministicRandom,
): Promise<boolean> {
  const living = leases.candidate();
  const dying = leases.candidate();
  const waiting = leases.candidate();
  const deadline = new Deadline(simulation, healthy);
  living.request("kept", deadline.withinMs);
  dying.request("passed on", deadline.withinMs);
  if (
    !(await deadline.until(() => living.isHolder && dying.isHolder, invariant, "a free lease is not granted"))
  ) {
    return false;
  }
  waiting.request("passed on", deadline.withinMs);
  if (!(await deadline.until(() => waiting.isQueued("passed on"), invariant, "a waiter is not queued"))) {
    return false;
  }
  dying.crash(random.happens(0.5));
  if (!(await deadline.until(() => waiting.isHolder, invariant, "a dead holder's lease is not passed on"))) {
    return false;
  }
  // If the cluster ignores the renewals of the live holders, their leases expire during this time.
  await runFor(simulation, 1.1 * living.ttlMs);
  const loser = [living, waiting].find(({ loss }) => loss !== undefined);
  if (loser !== undefined) {
    return failUnlessExcused(
      simulation,
      healthy,
      invariant,
      `live client ${loser.name} lost its lease: ${loser.loss}`,
    );
  }
  living.leave();
  waiting.leave();
  return simulation.history.violations.length === 0;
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
  const { cluster } = simulation;
  const name = "short terms";
  const termMs = Math.ceil(timeoutsMs(simulation, 3));
  const deadline = new Deadline(simulation, healthy);
  holder.request(name, deadline.withinMs, 4 * termMs);
  if (!(await deadline.until(() => holder.isHolder, invariant, "a free lease is not granted"))) return;
  holder.crash(random.happens(0.5));
  while (deadline.leftMs > 0) {
    const hosts = intactHosts(simulation, healthy.hosts);
    await runFor(simulation, deadline.leftMs, () => haveLeader(simulation, intactHosts(simulation, hosts)));
    await runFor(simulation, termMs);
    if (holder.hasExpired(name)) return;
    const leader = cluster.leader();
    if (leader === undefined) continue;
    cluster.world.trace.tell(`the run replaces ${leader.name}: a lease must expire across terms`, "fault");
    const others = hosts.filter((host) => host !== leader);
    if (hosts.includes(leader) && canSpare(simulation, healthy, leader) && random.happens(0.5)) {
      cluster.crash(leader, false);
      cluster.start(leader);
    } else if (others.length > 0) requestTransfer(cluster, leader, random.pick(others).name);
  }
  deadline.miss({
    invariant,
    message: `dead holder ${holder.name} outlives Raft terms of a quarter of its TTL`,
  });
}
