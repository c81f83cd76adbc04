/** Steps for tests of the simulator's own workloads, checkers and injectors, and of the bare Raft layer. */

import { requestTransfer } from "../../../packages/sim-cluster/src/cluster/requests.ts";
import { haveLeader, pending } from "../../../packages/sim-cluster/src/phases/liveness/pending.ts";
import type { SimulatedHost, Simulation } from "./simulator.ts";
import * as sim from "./simulator.ts";

export type Simulator = typeof sim;
export type Layer = "raft" | "store";

interface ClusterOptions extends Partial<sim.Profile> {
  readonly seed: number;
  readonly nodes: number;
  readonly layer: Layer;
}

/** Creates a cluster without faults, and does not start it. */
export function idleCluster({ seed, nodes, layer, ...settings }: ClusterOptions): Simulation {
  return sim.openSimulation({ seed, nodes, layer, profile: { ...sim.healthyProfile, ...settings } });
}

/** Starts a cluster without faults, and waits until all nodes follow one leader. */
export async function healthyCluster(options: ClusterOptions): Promise<Simulation> {
  const simulation = idleCluster(options);
  const { cluster, profile } = simulation;
  cluster.startAll();
  await sim.runFor(simulation, 200 * (profile.options.heartbeatMs ?? 50), () =>
    haveLeader(simulation, cluster.up()),
  );
  return simulation;
}

export const autopilot = {
  listed: 3,
  aloneForMs: 0,
  maxSpares: 2,
  deadAfterMs: 1_500,
  replaceAfterMs: 300,
  stableAfterMs: 300,
};

/** Starts the voters n1 to n3 under autopilot, and waits until the other nodes are spares. */
export async function autopilotCluster(nodes: number): Promise<Simulation> {
  const simulation = idleCluster({ seed: 1, nodes, layer: "store", autopilot });
  simulation.cluster.startAll();
  await reach(simulation, () => pending(simulation, sim.allNodes(simulation)) === undefined);
  return simulation;
}

/** Runs until the condition holds. Throws if the script does not get there. */
export async function reach(
  simulation: Simulation,
  condition: () => boolean,
  withinMs = 20_000,
): Promise<void> {
  if (!(await sim.runFor(simulation, withinMs, condition))) {
    throw new Error(`Did not reach ${condition} within ${withinMs} ms: ${verdict(simulation)}`);
  }
}

/** Transfers leadership to `host`, and waits until it has committed an entry. */
export async function makeLeader(simulation: Simulation, host: SimulatedHost): Promise<void> {
  requestTransfer(simulation.cluster, leaderOf(simulation), host.name);
  await reach(simulation, () => simulation.cluster.leader() === host && haveLeader(simulation, []));
}

export function leaderOf({ cluster }: Simulation): SimulatedHost {
  const leader = cluster.leader();
  if (leader === undefined) throw new Error("there is no leader");
  return leader;
}

export function followerOf(simulation: Simulation): SimulatedHost {
  return simulation.cluster.hosts.find((host) => host !== leaderOf(simulation))!;
}

/** Starts an operation every `gapMs` for `durationMs`. */
export async function operateFor(
  simulation: Simulation,
  durationMs: number,
  gapMs: number = 5,
): Promise<void> {
  for (let passedMs = 0; passedMs < durationMs; passedMs += gapMs) {
    const operation = simulation.workload.generate();
    if (operation !== undefined) simulation.workload.perform(operation);
    await sim.runFor(simulation, gapMs);
  }
}

/** Advances virtual time until `attempt` resolves. Returns undefined on timeout. */
export async function outcomeOf(
  simulation: Simulation,
  attempt: Promise<boolean>,
  withinMs: number = 10_000,
): Promise<boolean | undefined> {
  let outcome: boolean | undefined;
  void attempt.then((worked) => {
    outcome = worked;
  });
  await sim.runFor(simulation, withinMs, () => outcome !== undefined);
  return outcome;
}

/** Cuts the nodes off from all other nodes until `nemesis.heal()`. */
export function isolate({ cluster, nemesis }: Simulation, ...names: string[]): void {
  const others = cluster.hosts.map(({ name }) => name).filter((name) => !names.includes(name));
  nemesis.inject({ kind: "partition", groups: [names, others], forMs: Infinity });
}

/** Heals all faults and waits for the nodes to converge. Throws if the run has a violation. */
export async function converge(simulation: Simulation): Promise<void> {
  await sim.checkConvergence(simulation);
  if (simulation.history.violations.length > 0) throw new Error(verdict(simulation));
}

/** Describes the run's first violation, for assertion messages. */
export function verdict(simulation: Simulation): string {
  const violation = simulation.history.violations[0];
  return violation === undefined ? "nothing violated" : `${violation.invariant}: ${violation.message}`;
}
