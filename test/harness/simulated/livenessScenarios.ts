/** Partial partitions and restarts that have livelocked real clusters. Mutant tests load this file as one module. */

import { requestTransfer } from "../../../packages/sim-cluster/src/cluster/requests.ts";
import { healthyCluster, isolate, type Layer, leaderOf, operateFor, outcomeOf } from "./scenarios.ts";
import type { SimulatedHost, Simulation } from "./simulator.ts";
import * as sim from "./simulator.ts";

export interface ScenarioResult {
  readonly simulation: Simulation;
  /** Elections won since the paths were cut. */
  readonly elections: () => number;
}

/**
 * Three election timeouts, after which a leader without a quorum has stepped down and its followers have
 * noticed.
 */
const deposedMs = 900;

/** Ten election timeouts. A split vote has a probability of at most 1/4, so ten in a row are very unlikely. */
const withinMs = 3_000;

type Path = readonly [from: SimulatedHost, to: SimulatedHost];

type FiveHosts = [SimulatedHost, SimulatedHost, SimulatedHost, SimulatedHost, SimulatedHost];

async function startCluster(nodes: number, layer: Layer) {
  const simulation = await healthyCluster({ seed: 3, nodes, layer });
  const leader = leaderOf(simulation);
  await outcomeOf(simulation, simulation.workload.write(leader, 1_000));
  return { simulation, leader, others: simulation.cluster.hosts.filter((host) => host !== leader) };
}

/** Cuts the paths, waits `settleMs`, and checks the liveness of the healthy set. Counts elections from the cut. */
async function cutAndCheck(
  simulation: Simulation,
  cuts: readonly Path[],
  core: readonly SimulatedHost[],
  settleMs: number = 0,
): Promise<ScenarioResult> {
  const { history, world } = simulation;
  const before = history.leaders.size;
  for (const [from, to] of cuts) world.network.cut(from.name, to.name);
  const names = core.map(({ name }) => name);
  await sim.runFor(simulation, settleMs);
  await sim.checkHealthySet(simulation, { ...sim.healthySetOf(simulation, names), withinMs });
  return { simulation, elections: () => history.leaders.size - before };
}

function bothWays(one: SimulatedHost, other: SimulatedHost): readonly Path[] {
  return [
    [one, other],
    [other, one],
  ];
}

/** Returns all paths except those between the given pairs. */
function onlyBetween(simulation: Simulation, pairs: readonly Path[]): readonly Path[] {
  const { hosts } = simulation.cluster;
  const isKept = (one: SimulatedHost, other: SimulatedHost): boolean =>
    pairs.some(([from, to]) => (from === one && to === other) || (from === other && to === one));
  return hosts.flatMap((from) =>
    hosts.flatMap((to): Path[] => (from === to || isKept(from, to) ? [] : [[from, to]])),
  );
}

/** A follower can send but not receive. */
export async function deafFollower(layer: Layer): Promise<ScenarioResult> {
  const { simulation, others } = await startCluster(5, layer);
  const deaf = others[0] as SimulatedHost;
  const rest = simulation.cluster.hosts.filter((host) => host !== deaf);
  return cutAndCheck(
    simulation,
    rest.map((host): Path => [host, deaf]),
    rest,
  );
}

/** One link of three is cut, either between the followers or at the leader (Cloudflare, November 2020). */
export async function oneLinkCut(layer: Layer, where: "away" | "at leader"): Promise<ScenarioResult> {
  const { simulation, leader, others } = await startCluster(3, layer);
  const [one, other] = others as [SimulatedHost, SimulatedHost];
  return where === "away"
    ? cutAndCheck(simulation, bothWays(one, other), simulation.cluster.hosts, deposedMs)
    : cutAndCheck(simulation, bothWays(leader, one), [leader, other], deposedMs);
}

/** Three nodes form a full mesh, and two of them each have a leaf node (decentralizedthoughts, 2020). */
export async function meshWithTails(
  layer: Layer,
  leaderIs: "leaf" | "inside" = "leaf",
): Promise<ScenarioResult> {
  const { simulation, leader, others } = await startCluster(5, layer);
  const hosts = leaderIs === "leaf" ? [leader, ...others] : others.toSpliced(1, 0, leader);
  const [one, two, three, four, five] = hosts as FiveHosts;
  const pairs: Path[] = [
    [two, three],
    [two, four],
    [three, four],
    [one, two],
    [five, three],
  ];
  return cutAndCheck(
    simulation,
    onlyBetween(simulation, pairs),
    [two, three, four],
    leaderIs === "leaf" ? 0 : deposedMs,
  );
}

/** The leader can only send, or only receive. */
export async function halfLeader(
  layer: Layer,
  can: "send" | "hear",
): Promise<ScenarioResult & { readonly stepsDown: boolean }> {
  const { simulation, leader, others } = await startCluster(5, layer);
  const cuts = others.map((host): Path => (can === "send" ? [host, leader] : [leader, host]));
  let stepsDown = false;
  // Check after two election timeouts.
  simulation.world.scheduler.schedule(600, undefined, () => {
    stepsDown = leader.member?.state?.role !== "leader";
  });
  return { ...(await cutAndCheck(simulation, cuts, others)), stepsDown };
}

/** The leader is outside the healthy set, and its disk stalls while no write is in flight. */
export async function hungLeaderOutside(
  layer: Layer,
): Promise<ScenarioResult & { readonly old: SimulatedHost }> {
  const { simulation, leader, others } = await startCluster(5, layer);
  simulation.nemesis.inject({ kind: "hangingDisk", node: leader.name, forMs: Infinity });
  return { ...(await cutAndCheck(simulation, [], others)), old: leader };
}

/** Each leader transfers leadership after two seconds. */
export async function restlessLeaders(layer: Layer): Promise<ScenarioResult> {
  const { simulation } = await startCluster(3, layer);
  const { cluster, world } = simulation;
  for (const delayMs of [2_000, 4_000, 6_000]) {
    world.scheduler.schedule(delayMs, undefined, () =>
      requestTransfer(cluster, leaderOf(simulation), undefined),
    );
  }
  return cutAndCheck(simulation, [], cluster.hosts);
}

/** A star in which only the center, a follower, reaches a quorum (Omni-Paxos, "quorum loss"). */
export async function star(layer: Layer): Promise<ScenarioResult & { readonly centre: SimulatedHost }> {
  const { simulation, others } = await startCluster(5, layer);
  const centre = others[1] as SimulatedHost;
  const pairs = simulation.cluster.hosts.map((host): Path => [centre, host]);
  const scenario = await cutAndCheck(
    simulation,
    onlyBetween(simulation, pairs),
    simulation.cluster.hosts,
    deposedMs,
  );
  return { ...scenario, centre };
}

/** A follower is cut off for ten election timeouts, and returns (Dissertation §9.6). */
export async function disruptiveServer(layer: Layer): Promise<ScenarioResult> {
  const { simulation, others } = await startCluster(3, layer);
  const before = simulation.history.leaders.size;
  isolate(simulation, (others[0] as SimulatedHost).name);
  await sim.runFor(simulation, withinMs);
  simulation.nemesis.heal();
  await cutAndCheck(simulation, [], simulation.cluster.hosts, deposedMs);
  return { simulation, elections: () => simulation.history.leaders.size - before };
}

/**
 * The leader is cut off, and the others form a star whose centre has missed a write (Omni-Paxos, "constrained
 * election"). `stuck` describes the cluster ten election timeouts later. Then two leaves get a link.
 */
export async function constrainedElection(layer: Layer) {
  const { simulation, leader, others } = await startCluster(5, layer);
  const { cluster, history, nemesis, workload } = simulation;
  const [centre, one, another] = others as [SimulatedHost, SimulatedHost, SimulatedHost];
  const cut = (paths: readonly Path[]): void =>
    nemesis.inject({
      kind: "partition",
      cuts: paths.map(([from, to]) => [from.name, to.name]),
      forMs: Infinity,
    });
  cut(bothWays(leader, centre));
  await outcomeOf(simulation, workload.write(leader, 1_000));
  const pairs = others.map((host): Path => [centre, host]);
  cut(onlyBetween(simulation, pairs));
  const before = history.leaders.size;
  await sim.runFor(simulation, withinMs);
  const stuck = { leader: cluster.leader(), elections: history.leaders.size - before };
  nemesis.heal();
  const cuts = onlyBetween(simulation, [...pairs, [one, another]]);
  return { ...(await cutAndCheck(simulation, cuts, [centre, one, another])), stuck };
}

/** The nodes form a chain, with the leader at one end. Returns how the cluster does after ten election timeouts. */
export async function chainOfFive(layer: Layer) {
  const { simulation, leader, others } = await startCluster(5, layer);
  const { history, workload, world } = simulation;
  const chain = [leader, ...others];
  const pairs = others.map((host, at): Path => [chain[at] as SimulatedHost, host]);
  const before = history.leaders.size;
  for (const [from, to] of onlyBetween(simulation, pairs)) world.network.cut(from.name, to.name);
  await operateFor(simulation, withinMs, 25);
  const isWritten = await outcomeOf(simulation, workload.write(leaderOf(simulation), 1_000));
  return { simulation, elections: history.leaders.size - before, isWritten };
}

/** The quorum needs a former leader that missed three terms and has uncommitted entries. */
export async function outdatedVoter(layer: Layer): Promise<ScenarioResult> {
  const { simulation, leader: old, others } = await startCluster(3, layer);
  const { cluster, workload, nemesis } = simulation;
  isolate(simulation, old.name);
  void workload.write(old, 400);
  for (let term = 0; term < 3; term += 1) {
    await sim.runFor(simulation, 5_000, () => others.some((host) => host.member?.state?.role === "leader"));
    const leader = others.find((host) => host.member?.state?.role === "leader") as SimulatedHost;
    await outcomeOf(simulation, workload.write(leader, 1_000));
    cluster.crash(leader, false);
    cluster.start(leader);
    await sim.runFor(simulation, 50);
  }
  await sim.runFor(simulation, 5_000, () => others.some((host) => host.member?.state?.role === "leader"));
  const gone = others.find((host) => host.member?.state?.role === "leader") as SimulatedHost;
  cluster.crash(gone, true);
  nemesis.heal();
  const left = cluster.hosts.filter((host) => host !== gone);
  return cutAndCheck(simulation, [], left);
}

/** Restarts all nodes at once, or one follower. */
export async function restarted(layer: Layer, who: "all" | "one"): Promise<ScenarioResult> {
  const { simulation } = await startCluster(3, layer);
  const core = { ...sim.allNodes(simulation), withinMs };
  const before = simulation.history.leaders.size;
  if (who === "all") await sim.restartAll(simulation, core, true);
  else await sim.restartOne(simulation, core, sim.createRandom(1, "who"), false);
  return { simulation, elections: () => simulation.history.leaders.size - before };
}

/** No faults. */
export async function undisturbed(layer: Layer): Promise<ScenarioResult> {
  const { simulation } = await startCluster(3, layer);
  return cutAndCheck(simulation, [], simulation.cluster.hosts);
}

/**
 * One lease client dies, under a leader whose clock runs at `clockRate`. `lateMs` is the time by which the failover
 * exceeded the client's TTL.
 */
export async function leasesPassedOn(clockRate = 1): Promise<ScenarioResult & { readonly lateMs: number }> {
  const simulation = await healthyCluster({ seed: 3, nodes: 3, layer: "store", leaseClients: 2 });
  const { history, workload, world } = simulation;
  const leader = leaderOf(simulation);
  leader.setClockRate(clockRate);
  const leases = workload.leases!;
  // The check takes the live holder, the holder that dies and the waiter, in this order.
  const living = leases.candidate();
  const waiting = leases.candidate();
  let dying = leases.candidate();
  while (dying.ttlMs < 4_000) dying = leases.candidate();
  const clients = [living, dying, waiting];
  leases.candidate = () => clients.shift()!;
  const before = history.leaders.size;
  const startMs = world.scheduler.nowMs;
  let lateMs = Infinity;
  const sample = (): void => {
    if (waiting.isHolder) lateMs = world.scheduler.nowMs - startMs - dying.ttlMs;
    else world.scheduler.schedule(10, undefined, sample);
  };
  sample();
  // The holder loses power, so no witness sees it die. The leader then stays.
  const choices = [true, false];
  const random = { ...world.random("leases"), happens: () => choices.shift()! };
  const followers = ["n1", "n2", "n3"].filter((name) => name !== leader.name);
  await sim.checkLeases(simulation, sim.healthySetOf(simulation, followers), random);
  return { simulation, lateMs, elections: () => history.leaders.size - before };
}
