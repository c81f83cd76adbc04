/**
 * The recovery phase heals all faults. Within fixed deadlines, the cluster must elect a leader, every node must serve
 * reads and writes, and the replicas must converge. Only nodes whose data was destroyed are exempt.
 */
import { configurationOf, isMember } from "@quorate/raft";
import { isDismissed, isRemoved } from "../cluster/hosts.ts";
import type { FaultyHost } from "../cluster/types.ts";
import { healthyLink } from "../network/paths.ts";
import { type FaultySimulation, runFor } from "../simulation.ts";
import { checkSettled, failUnlessExempt } from "./checks.ts";
import {
  boundMs,
  describeCluster,
  divergentHost,
  haveConverged,
  haveLeader,
  intactHosts,
  isSettled,
  serve,
} from "./progress.ts";

const operationsEach = 3;

export async function checkRecovery(simulation: FaultySimulation): Promise<void> {
  const { cluster, history, nemesis, world } = simulation;
  nemesis.end();
  world.paths.link = healthyLink;
  world.trace.note("##", "everything is healed");
  const all = { hosts: cluster.hosts };
  const isReady = (): boolean =>
    isSettled(simulation, all) && haveLeader(simulation, intactHosts(simulation, cluster.hosts));
  const leaderWithinMs = boundMs(simulation, 10);
  if (!(await runFor(simulation, leaderWithinMs, isReady))) {
    fail(simulation, `the cluster has no common leader ${leaderWithinMs} ms after everything was healed`);
    return;
  }
  if (simulation.profile.autopilot && !(await checkSettled(simulation, { ...all, outside: [] }))) return;
  const hosts = intactHosts(simulation, cluster.hosts);
  for (const host of hosts) checkPresence(simulation, host);
  const serveWithinMs = boundMs(simulation, 20);
  const failure = await serve(simulation, hosts, operationsEach, world.scheduler.nowMs + serveWithinMs);
  if (failure !== undefined) {
    fail(simulation, `the cluster ${failure.message} within ${serveWithinMs} ms after everything was healed`);
    return;
  }
  if (history.violations.length > 0) return;
  const convergesWithinMs = boundMs(simulation, 30);
  if (!(await runFor(simulation, convergesWithinMs, () => haveConverged(simulation, hosts)))) {
    if (history.violations.length > 0) return;
    history.fail(
      "replica equality",
      `the cluster has not converged after ${convergesWithinMs} ms: ${describeCluster(simulation)}`,
    );
    return;
  }
  checkEquality(simulation, hosts);
  await checkWatches(simulation);
  await checkRemovedNodesStop(simulation, hosts);
}

/**
 * Checks that removed nodes stop. A node learns of its removal from a current member, so the check applies only if the
 * node's configuration lists such a member.
 */
async function checkRemovedNodesStop(
  simulation: FaultySimulation,
  members: readonly FaultyHost[],
): Promise<void> {
  const { cluster, history } = simulation;
  const mustStop = (host: FaultyHost): boolean => {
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

/** Checks that every watch reconnects and catches up. */
async function checkWatches(simulation: FaultySimulation): Promise<void> {
  const { history, workload } = simulation;
  if (history.violations.length > 0 || workload.incompleteWatches === undefined) return;
  const withinMs = boundMs(simulation, 40);
  if (await runFor(simulation, withinMs, () => workload.incompleteWatches?.() === undefined)) return;
  if (history.violations.length > 0) return;
  const message = `watches are missing events ${withinMs} ms after convergence: ${workload.incompleteWatches?.()}`;
  history.fail("complete watches", message);
}

function checkPresence({ history }: FaultySimulation, host: FaultyHost): void {
  history.require(
    host.isUp && host.member?.state?.recoveryTarget === undefined,
    "no false refusal",
    () => `${host.name} did not come back as a voter: ${host.stopReason ?? "it is recovering"}`,
  );
}

/**
 * Reports a violation, unless so many nodes lost data that the remaining nodes are not a quorum. In that case no
 * progress is possible, because a wiped node can rejoin only if the cluster has a quorum. Data loss that blocks the
 * bootstrap is also exempt (see `exemptionOf`).
 */
function fail(simulation: FaultySimulation, message: string): void {
  failUnlessExempt(simulation, { hosts: simulation.cluster.hosts, outside: [] }, "liveness", message);
}

function checkEquality({ history, workload }: FaultySimulation, hosts: readonly FaultyHost[]): void {
  const first = hosts[0];
  if (first === undefined) return;
  const other = divergentHost(hosts);
  history.require(
    other === undefined,
    "replica equality",
    () => `${other?.name} and ${first.name} have applied the same entries and hold different states`,
  );
  workload.checkFinalState(first);
}
