/**
 * The convergence phase is the liveness check with all nodes healed. Only nodes whose data was destroyed are exempt.
 * The phase then checks what holds only if no fault remains: the final state, the watches and the removed nodes.
 */
import type { SimulatedHost } from "../../cluster/host.ts";
import { isDismissed, isRemoved } from "../../cluster/membership.ts";
import { healthyLink } from "../../environment/network/paths.ts";
import type { Simulation } from "../../setup.ts";
import { checkService, checkSettled } from "./checks.ts";
import { pendingWatches } from "./clients.ts";
import { Deadline } from "./deadline.ts";
import { isExcused } from "./excuses.ts";
import { allNodes } from "./healthySet.ts";
import { intactHosts, type Pending } from "./pending.ts";

export function healAll({ nemesis, world }: Simulation): void {
  nemesis.end();
  world.paths.link = healthyLink;
  world.trace.announce("phase", "convergence phase: everything is healed");
}

export async function checkConvergence(simulation: Simulation): Promise<boolean> {
  const { history, workload } = simulation;
  const all = allNodes(simulation);
  healAll(simulation);
  if (!(await checkSettled(simulation, all))) return false;
  for (const host of intactHosts(simulation, all.hosts)) checkPresence(simulation, host);
  const hasConverged =
    (await checkService(simulation, all, { each: 3 })) &&
    (await checkWorkloads(simulation)) &&
    (await checkSettled(simulation, all));
  if (!hasConverged) return false;
  const [first] = intactHosts(simulation, all.hosts);
  if (first !== undefined) workload.checkFinalState(first);
  history.probe("checked convergence");
  return new Deadline(simulation, all).waitFor(() => pendingWatches(simulation) ?? pendingStop(simulation));
}

/** Checks that the queue drains, and that keys, etcd leases and the sessions of removed users expire. */
function checkWorkloads(simulation: Simulation): Promise<boolean> {
  const unfinished = simulation.workload.finish?.() ?? new Set();
  return new Deadline(simulation, allNodes(simulation)).waitFor(() => {
    const [name] = unfinished;
    return name && { invariant: "liveness", message: `the workload ${name} has not finished` };
  });
}

/** A node that an operator has removed must stop. */
function pendingStop(simulation: Simulation): Pending | undefined {
  const { cluster } = simulation;
  if (!cluster.detectsRemoval) return undefined;
  const running = cluster.hosts.find(
    (host) =>
      host.isUp &&
      isRemoved(cluster, host) &&
      (host.autopilot === undefined || isDismissed(cluster, host)) &&
      !isExcused(simulation, "unknown removal", host, intactHosts(simulation, cluster.hosts)),
  );
  return running && { invariant: "liveness", message: `${running.name} was removed but is still running` };
}

function checkPresence({ history }: Simulation, host: SimulatedHost): void {
  history.require(
    host.isUp && host.member?.state?.recoveryTarget === undefined,
    "no false refusal",
    () => `${host.name} did not come back as a voter: ${host.stopReason ?? "it is recovering"}`,
  );
}
