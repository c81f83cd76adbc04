import type { SimulatedHost } from "../../cluster/host.ts";
import { areQuorum, joiningHosts, quorumSize } from "../../cluster/membership.ts";
import { healthyLink } from "../../environment/network/paths.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import type { Simulation } from "../../setup.ts";
import { checkAutopilot } from "./autopilot.ts";
import { checkHealthySet } from "./checks.ts";
import { checkClients, checkSickNode } from "./clients.ts";
import { checkConvergence } from "./convergence.ts";
import { isExcused } from "./excuses.ts";
import { allNodes, type HealthySet, healthySetOf, isRunning, namesOf } from "./healthySet.ts";
import { checkLeases } from "./leases.ts";
import { checkRestart } from "./restarts.ts";
import { checkSlowLinks } from "./slowLinks.ts";

/**
 * Runs the liveness phase. Stops new faults, heals a subset of the nodes and checks that those nodes make progress.
 * Then heals the remaining nodes and checks convergence.
 */
export async function checkLiveness(simulation: Simulation): Promise<void> {
  const { history, world } = simulation;
  const random = world.random("liveness");
  const healthy = chooseHealthySet(simulation, random);
  healSet(simulation, healthy);
  const isLive =
    (await checkHealthySet(simulation, healthy)) &&
    (await checkClients(simulation, healthy)) &&
    (await checkRestart(simulation, healthy, random));
  if (isLive) await checkLeases(simulation, healthy, world.random("lease liveness"));
  if (history.violations.length > 0 || !(await checkConvergence(simulation))) return;
  // Each of these checks leaves the cluster faulty. Slow links and a sick node would stay so during the replacements.
  const { profile, workload } = simulation;
  const mayStayFaulty = workload.leases !== undefined && !profile.replacements?.length;
  const hasSlowLinks = profile.faults.slowLink !== undefined;
  if (mayStayFaulty && hasSlowLinks && random.happens(0.3)) await checkSlowLinks(simulation);
  else if (mayStayFaulty && random.happens(0.2)) await checkSickNode(simulation, random);
  else await checkAutopilot(simulation, allNodes(simulation), random);
}

/** Chooses a random set that contains a quorum of intact nodes. The set can include all nodes. */
export function chooseHealthySet(simulation: Simulation, random: DeterministicRandom): HealthySet {
  const { cluster } = simulation;
  const { hosts } = cluster;
  const mixed = random.shuffled(hosts);
  const chosen = new Set(mixed.slice(0, random.between(quorumSize(cluster), hosts.length)));
  for (const host of mixed) {
    if (areQuorum(cluster, (one) => chosen.has(one) && one.damage === "none")) break;
    if (host.damage === "none") chosen.add(host);
  }
  // Include the joining nodes. The leader will promote them, and then needs them for its quorum.
  for (const host of joiningHosts(cluster)) chosen.add(host);
  return completeSet(simulation, [...chosen]);
}

/** Returns the set of `chosen` and the nodes on which they may depend. */
export function completeSet(simulation: Simulation, chosen: readonly SimulatedHost[]): HealthySet {
  const healthy = healthySetOf(
    simulation,
    chosen.map(({ name }) => name),
  );
  const needed = healthy.outside.find(
    (host) =>
      isExcused(simulation, "unfinished bootstrap") ||
      isExcused(simulation, "partly connected leader", host, chosen),
  );
  return needed === undefined ? healthy : completeSet(simulation, [...chosen, needed]);
}

/**
 * Heals, resumes and starts the nodes in the set. The random faults of the link profile stop everywhere. Paths to and
 * from nodes outside the set keep their cuts, clogs and extra loss.
 */
export function healSet(simulation: Simulation, healthy: HealthySet): void {
  const { nemesis, world } = simulation;
  nemesis.freeze(healthy.hosts);
  world.paths.link = healthyLink;
  const { outside } = healthy;
  world.trace.announce("phase", `liveness phase: the run heals ${namesOf(healthy)}; other faults remain`);
  probeOutside(simulation, healthy);
  if (outside.length === 0) simulation.history.probe("all nodes healthy");
}

function probeOutside({ history, world }: Simulation, { hosts, outside }: HealthySet): void {
  for (const host of outside) {
    if (!host.isUp) history.probe("down outside the healthy set");
    else if (host.isPaused) history.probe("paused outside the healthy set");
    else if (isRunning(host)) history.probe("running outside the healthy set");
    const cuts = hosts.map(({ name }) => [
      world.paths.isCut(host.name, name),
      world.paths.isCut(name, host.name),
    ]);
    if (cuts.some(([out, back]) => out !== back)) history.probe("one-way cut outside the healthy set");
    else if (cuts.some(([out]) => out)) history.probe("cut off outside the healthy set");
  }
}
