import { healthyLink } from "../network/paths.ts";
import type { Simulation } from "../simulation.ts";
import { checkAutopilot } from "./autopilot.ts";
import { checkHealthySet, namesOf } from "./checks.ts";
import { checkConvergence } from "./convergence.ts";
import { chooseHealthySet, type HealthySet, isRunning } from "./healthySet.ts";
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
  await checkHealthySet(simulation, healthy);
  if (history.violations.length === 0) await checkRestart(simulation, healthy, random);
  if (history.violations.length === 0) await checkLeases(simulation, healthy, world.random("lease liveness"));
  if (history.violations.length === 0) await checkConvergence(simulation);
  if (history.violations.length > 0) return;
  // Each of these checks leaves the cluster faulty.
  const { profile, workload } = simulation;
  const hasSlowLinks = profile.faults.slowLink !== undefined && workload.leases !== undefined;
  if (hasSlowLinks && !profile.replacements?.length && random.happens(0.3)) await checkSlowLinks(simulation);
  else await checkAutopilot(simulation, random);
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
  world.trace.note("##", `the healthy set ${namesOf(healthy)} is healed; other faults remain`);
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
