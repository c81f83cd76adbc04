/**
 * Ends a run whose cluster may be lost (see `SimulatedCluster.isLost`). There are three legal outcomes: the cluster
 * continues on its remaining voters, the wiped voters report the loss, or a second cluster forms and grants higher
 * tokens. `SimulatedCluster` checks whether a second cluster was allowed to form.
 */
import { nodeIdOf } from "@quorate/raft";
import type { SimulatedCluster } from "../../cluster/cluster.ts";
import type { SimulatedHost } from "../../cluster/host.ts";
import { areQuorum } from "../../cluster/membership.ts";
import { runFor, type Simulation } from "../../setup.ts";
import { StoreWorkload } from "../../workloads/store.ts";
import { healAll } from "./convergence.ts";
import { Deadline, describeCluster } from "./deadline.ts";
import { isExcused } from "./excuses.ts";
import { allNodes } from "./healthySet.ts";
import { isSettled } from "./pending.ts";

/** How long the faults that are already in effect may last. New hosts start during this time. */
const faultsLastMs = 8_000;

export async function checkLoss(simulation: Simulation): Promise<void> {
  const { cluster, history, workload, world } = simulation;
  history.probe("cluster lost");
  world.trace.announce("fault", "the cluster may be lost, so its clients are paused");
  // The oracles describe only the first cluster. `checkReplacements` covers clients that outlive their cluster.
  for (const process of world.processes) {
    if (!cluster.hosts.some((host) => host.process === process)) process.pause();
  }
  const stage = { world, history };
  const hasSecond = (): boolean => history.clusterIds.length > 1;
  await runFor(stage, faultsLastMs, hasSecond);
  if (history.violations.length > 0) return;
  healAll(simulation);
  const { withinMs } = new Deadline(simulation, allNodes(simulation));
  const continues = (): boolean => areQuorum(cluster, () => true) && isSettled(simulation, cluster);
  const hasEnded = await runFor(stage, withinMs, () => hasSecond() || continues() || isReported(cluster));
  if (history.violations.length > 0 || !(workload instanceof StoreWorkload)) return;
  if (hasSecond()) await checkTokens(simulation, workload);
  else if (hasEnded) history.probe(continues() ? "cluster survived a loss" : "lost quorum reported");
  else if (!isExcused(simulation, "unknown loss", wipedVoters(cluster))) {
    history.fail(
      "lost quorum reported",
      `a wiped voter has not stopped with DATA_LOST after ${withinMs} ms: ${describeCluster(simulation)}`,
    );
  }
}

/** Returns the hosts that have lost the data of a voter. */
function wipedVoters(cluster: SimulatedCluster): readonly SimulatedHost[] {
  const { voters = [] } = cluster.checks.history.configuration?.configuration ?? {};
  return voters.flatMap(({ id }) => {
    const host = cluster.host(nodeIdOf(id));
    return host.member?.clusterId === undefined ? [host] : [];
  });
}

function isReported(cluster: SimulatedCluster): boolean {
  const wiped = wipedVoters(cluster);
  return wiped.length > 0 && wiped.every(({ stopReason }) => stopReason?.startsWith("DATA_LOST"));
}

/** Acquires a lease from the second cluster. Every token of the first cluster is one of its revisions. */
async function checkTokens(simulation: Simulation, { keys: { oracle } }: StoreWorkload): Promise<void> {
  const { cluster, history, world } = simulation;
  const { revision } = oracle;
  const { withinMs } = new Deadline(simulation, allNodes(simulation));
  const founder = (): SimulatedHost | undefined =>
    cluster.hosts.find(
      ({ member, running }) =>
        member && history.isInLaterCluster(member) && running?.raft.status().role === "leader",
    );
  let outcome: number | string = "it has no leader";
  await runFor({ world, history }, withinMs, () => founder() !== undefined);
  const host = founder();
  const wallMs = host?.process?.clock.wallMs() ?? 0;
  let isDone = host === undefined;
  void host?.running?.store?.lease
    .acquire("after the loss", { timeoutMs: withinMs })
    .then(
      ({ term }) => term,
      (error: unknown) => String(error),
    )
    .then((result) => {
      [outcome, isDone] = [result, true];
    });
  await runFor({ world, history }, 2 * withinMs, () => isDone);
  if (history.violations.length > 0) return;
  if (typeof outcome === "string") {
    history.fail("liveness", `the second cluster grants no lease: ${outcome}`);
  } else if (outcome > revision) {
    history.probe("second cluster has higher tokens");
  } else if (!isExcused(simulation, "clock ahead", revision, wallMs)) {
    history.fail(
      "tokens never restart",
      `the second cluster grants token ${outcome}, but the first had reached ${revision}`,
    );
  }
}
