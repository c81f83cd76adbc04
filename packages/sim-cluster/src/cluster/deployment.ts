/** Deploys a cluster with autopilot, and checks the members that autopilot removes. */
import { configurationOf, type MemberId, membersOf, nodeIdOf, type RaftState } from "@quorate/raft";
import type { SimulatedCluster } from "./cluster.ts";
import type { SimulatedHost } from "./host.ts";

/** The last four fields are the `autopilot` options of every node. */
export interface AutopilotProfile {
  /** Every node lists this many of the first nodes in `peers`. */
  readonly listed: number;
  /**
   * If not 0, the first node lists only itself. An operator restarts it with the full list after this time, or when
   * the safety phase ends. The other nodes run from the beginning.
   */
  readonly aloneForMs: number;
  readonly deadAfterMs: number;
  readonly replaceAfterMs: number;
  readonly stableAfterMs: number;
  readonly maxSpares: number;
}

export function deployAutopilot(
  cluster: SimulatedCluster,
  { listed, aloneForMs, ...options }: AutopilotProfile,
): void {
  cluster.useAutopilot(options, listed, aloneForMs > 0);
  if (aloneForMs > 0) cluster.world.scheduler.schedule(aloneForMs, undefined, () => cluster.grow());
  cluster.checks.history.onRemoval = (leader, id) => checkRemoval(cluster, leader, id, options.deadAfterMs);
  watchRefusals(cluster);
}

const operatorIntervalMs = 1_000;

/**
 * The only member of a cluster refuses a node that the shared `peers` option does not list. An operator then does what
 * the refusal says, and restarts that member with `bootstrap: false`.
 */
function watchRefusals(cluster: SimulatedCluster): void {
  cluster.world.scheduler.schedule(operatorIntervalMs, undefined, () => watchRefusals(cluster));
  const leader = cluster.leader();
  const log = leader?.member?.state?.log;
  if (leader === undefined || log === undefined || membersOf(configurationOf(log)).length > 1) return;
  const isUnlisted = (host: SimulatedHost): boolean => !(host.name in cluster.peersOf(host));
  if (!leader.mayBootstrap || leader.isPaused || isUnlisted(leader)) return;
  if (!cluster.hosts.some((host) => isUnlisted(host) && host.isJoining)) return;
  // The node that started alone is restarted by `grow` instead.
  if (cluster.hosts.some((host) => !isUnlisted(host) && !(host.name in cluster.peersOf(leader)))) return;
  cluster.world.trace.announce("fault", `${leader.name} is restarted with bootstrap: false`);
  leader.mayBootstrap = false;
  cluster.crash(leader, false);
  cluster.start(leader);
}

function checkRemoval(cluster: SimulatedCluster, leader: RaftState, id: MemberId, deadAfterMs: number): void {
  const { history } = cluster.checks;
  const isRequested = cluster.leavers.has(id) || configurationOf(leader.log).directives?.removed.includes(id);
  if (isRequested || cluster.host(nodeIdOf(id)).member?.member !== id) return;
  history.probe("member evicted");
  const { lastResponseMs, match = 0 } = leader.leaderState?.peers.get(id) ?? {};
  const responds = lastResponseMs !== undefined && leader.nowMs - lastResponseMs < deadAfterMs / 2;
  history.require(
    id !== leader.options.self && !(responds && match >= leader.commitIndex),
    "no false eviction",
    () => `${leader.options.self} removes ${id}, which responds and has stored every committed entry`,
  );
}
