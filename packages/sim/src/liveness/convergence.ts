/**
 * The convergence phase is the liveness check with all nodes healed. Only nodes whose data was destroyed are exempt.
 * The phase then checks what holds only if no fault remains: the final state, the watches and the removed nodes.
 */
import { configurationOf, isMember } from "@quorate/raft";
import type { SimulatedHost } from "../cluster/host.ts";
import { isDismissed, isRemoved } from "../cluster/membership.ts";
import { healthyLink } from "../network/paths.ts";
import { runFor, type Simulation } from "../simulation.ts";
import { checkAgreement, checkLeader, checkService } from "./checks.ts";
import { boundMs, intactHosts } from "./progress.ts";

const operationsEach = 3;

export async function checkConvergence(simulation: Simulation): Promise<void> {
  const { cluster, nemesis, workload, world } = simulation;
  nemesis.end();
  world.paths.link = healthyLink;
  world.trace.note("##", "everything is healed");
  const all = { hosts: cluster.hosts, outside: [] };
  if (!(await checkLeader(simulation, all))) return;
  const hosts = intactHosts(simulation, cluster.hosts);
  for (const host of hosts) checkPresence(simulation, host);
  if (!(await checkService(simulation, all, operationsEach))) return;
  await checkWorkloads(simulation);
  if (!(await checkAgreement(simulation, all, "replica equality", 30))) return;
  if (hosts[0] !== undefined) workload.checkFinalState(hosts[0]);
  simulation.history.probe("checked convergence");
  await checkWatches(simulation);
  await checkRemovedNodesStop(simulation, hosts);
}

/**
 * Checks that removed nodes stop. A node learns of its removal from a current member, so the check applies only if the
 * node's configuration lists such a member.
 */
async function checkRemovedNodesStop(
  simulation: Simulation,
  members: readonly SimulatedHost[],
): Promise<void> {
  const { cluster, history } = simulation;
  const mustStop = (host: SimulatedHost): boolean => {
    const log = host.member?.state?.log;
    if (log === undefined || !isRemoved(cluster, host)) return false;
    if (host.autopilot !== undefined && !isDismissed(cluster, host)) return false;
    return members.some(
      ({ member }) => member !== undefined && isMember(configurationOf(log), member.member),
    );
  };
  const removed = cluster.detectsRemoval ? cluster.hosts.filter(mustStop) : [];
  if (removed.length === 0) return;
  const withinMs = boundMs(simulation, 40);
  await runFor(simulation, withinMs, () => !removed.some(({ isUp }) => isUp));
  const running = removed.find(mustStop);
  if (running === undefined || history.violations.length > 0) return;
  history.fail("liveness", `${running.name} was removed but is still running after ${withinMs} ms`);
}

/** Checks that the queue drains, and that keys, etcd leases and the sessions of removed users expire. */
async function checkWorkloads(simulation: Simulation): Promise<void> {
  const { history, workload } = simulation;
  const unfinished = workload.finish?.() ?? new Set();
  const withinMs = boundMs(simulation, 40);
  if ((await runFor(simulation, withinMs, () => unfinished.size === 0)) || history.violations.length > 0)
    return;
  history.fail(
    "liveness",
    `these workloads have not finished after ${withinMs} ms: ${[...unfinished].join(", ")}`,
  );
}

/** Checks that every watch reconnects and catches up. */
async function checkWatches(simulation: Simulation): Promise<void> {
  const { history, workload } = simulation;
  if (history.violations.length > 0 || workload.incompleteWatches === undefined) return;
  const withinMs = boundMs(simulation, 40);
  if (await runFor(simulation, withinMs, () => workload.incompleteWatches?.() === undefined)) return;
  if (history.violations.length > 0) return;
  const message = `watches are missing events ${withinMs} ms after convergence: ${workload.incompleteWatches?.()}`;
  history.fail("complete watches", message);
}

function checkPresence({ history }: Simulation, host: SimulatedHost): void {
  history.require(
    host.isUp && host.member?.state?.recoveryTarget === undefined,
    "no false refusal",
    () => `${host.name} did not come back as a voter: ${host.stopReason ?? "it is recovering"}`,
  );
}
