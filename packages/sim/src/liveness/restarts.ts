/**
 * Liveness properties L11 and L16: the healed nodes (the healthy set) must recover when one follower restarts (L11),
 * and when they all restart (L16). Each run checks at most one of these properties.
 */
import type { SimulatedHost } from "../cluster/host.ts";
import { runFor, type Simulation } from "../simulation.ts";
import type { DeterministicRandom } from "../world/random.ts";
import { checkAgreement, failNoProgress } from "./checks.ts";
import { canSpare, type HealthySet } from "./healthySet.ts";
import { boundMs, haveLeader, intactHosts, serve } from "./progress.ts";

const writesMissed = 5;
/** The follower stays down long enough for the leader to consider the follower unreachable. */
const downForMs = 1_000;

export async function checkRestart(
  simulation: Simulation,
  healthy: HealthySet,
  random: DeterministicRandom,
): Promise<void> {
  const choice = random.below(4);
  const isSilent = random.happens(0.5);
  const hasSpare = missed(simulation, healthy).length > 0;
  if (choice === 0) await restartAll(simulation, healthy, isSilent);
  else if (choice === 1 && hasSpare) await restartOne(simulation, healthy, random, isSilent);
}

/** Restarts all healthy nodes at once, and checks that they serve requests again without intervention. */
export async function restartAll(
  simulation: Simulation,
  healthy: HealthySet,
  isSilent: boolean,
): Promise<void> {
  const { cluster, history, world } = simulation;
  const hosts = intactHosts(simulation, healthy.hosts);
  history.probe("healthy set restarted");
  world.trace.note("##", "all healthy nodes are killed and restarted");
  for (const host of hosts) cluster.crash(host, isSilent);
  for (const host of hosts) cluster.start(host);
  const withinMs = boundMs(simulation, 20);
  const untilMs = world.scheduler.nowMs + withinMs;
  const hasLeader = await runFor(simulation, withinMs, () => haveLeader(simulation, hosts));
  const failure = hasLeader ? await serve(simulation, hosts, 1, untilMs) : { message: "had no leader" };
  if (failure === undefined) return;
  failNoProgress(
    simulation,
    healthy,
    "L16 full restart",
    `${failure.message} within ${withinMs} ms after a full restart`,
  );
}

/** Returns the followers that the healthy set can lose without losing its quorum. */
function missed(simulation: Simulation, healthy: HealthySet): readonly SimulatedHost[] {
  const hosts = intactHosts(simulation, healthy.hosts).filter((host) => host !== simulation.cluster.leader());
  return hosts.filter((host) => canSpare(simulation, healthy, host));
}

/** Checks that a restarted follower catches up even if there are no new writes (braft#292). */
export async function restartOne(
  simulation: Simulation,
  healthy: HealthySet,
  random: DeterministicRandom,
  isSilent: boolean,
): Promise<void> {
  const { cluster, history, world } = simulation;
  const hosts = intactHosts(simulation, healthy.hosts);
  const follower = random.pick(missed(simulation, healthy));
  const others = hosts.filter((host) => host !== follower);
  history.probe("healthy follower restarted");
  cluster.crash(follower, isSilent);
  const untilMs = world.scheduler.nowMs + boundMs(simulation, 20);
  const failure = await serve(simulation, others.slice(0, 1), writesMissed, untilMs);
  if (failure !== undefined) {
    failNoProgress(simulation, healthy, "L2 service", `${failure.message} while ${follower.name} was down`);
    return;
  }
  await runFor(simulation, downForMs);
  cluster.start(follower);
  await checkAgreement(simulation, healthy, "L11 idle catch-up", 20);
}
