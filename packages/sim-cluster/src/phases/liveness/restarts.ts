/** The healthy set must recover if one follower restarts, and if all of its nodes restart. */
import type { SimulatedHost } from "../../cluster/host.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import { runFor, type Simulation } from "../../setup.ts";
import { checkService, checkSettled } from "./checks.ts";
import { canSpare, type HealthySet } from "./healthySet.ts";
import { intactHosts } from "./pending.ts";

const writesMissed = 5;
/** The follower stays down long enough for the leader to consider the follower unreachable. */
const downForMs = 1_000;

export async function checkRestart(
  simulation: Simulation,
  healthy: HealthySet,
  random: DeterministicRandom,
): Promise<boolean> {
  const choice = random.below(4);
  const isSilent = random.happens(0.5);
  const hasSpare = missed(simulation, healthy).length > 0;
  if (choice === 0) return restartAll(simulation, healthy, isSilent);
  if (choice === 1 && hasSpare) return restartOne(simulation, healthy, random, isSilent);
  return true;
}

/** Restarts all healthy nodes at once, and checks that they serve requests again without intervention. */
export async function restartAll(
  simulation: Simulation,
  healthy: HealthySet,
  isSilent: boolean,
): Promise<boolean> {
  const { cluster, history, world } = simulation;
  const hosts = intactHosts(simulation, healthy.hosts);
  history.probe("healthy set restarted");
  world.trace.announce("fault", "all healthy nodes are killed and restarted");
  for (const host of hosts) cluster.crash(host, isSilent);
  for (const host of hosts) cluster.start(host);
  return (await checkSettled(simulation, healthy)) && checkService(simulation, healthy);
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
): Promise<boolean> {
  const { cluster, history } = simulation;
  const hosts = intactHosts(simulation, healthy.hosts);
  const follower = random.pick(missed(simulation, healthy));
  const others = hosts.filter((host) => host !== follower);
  history.probe("healthy follower restarted");
  simulation.world.trace.tell(`${follower.name} is killed, and must catch up after a restart`, "fault");
  cluster.crash(follower, isSilent);
  if (!(await checkService(simulation, healthy, { each: writesMissed, hosts: others.slice(0, 1) }))) {
    return false;
  }
  await runFor(simulation, downForMs);
  cluster.start(follower);
  return checkSettled(simulation, healthy);
}
