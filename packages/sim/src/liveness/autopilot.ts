/**
 * Liveness properties L18 to L20, which are checked after the convergence phase. Autopilot must have reached its
 * target. If the cluster has a spare, it must then survive a scale-down or a hung disk.
 */

import { isVoter, nodeIdOf } from "@quorate/raft";
import type { SimulatedHost } from "../cluster/host.ts";
import { belongs } from "../cluster/membership.ts";
import { setHanging } from "../disk/stores.ts";
import type { InvariantName } from "../invariants/history.ts";
import { runFor, type Simulation } from "../simulation.ts";
import type { DeterministicRandom } from "../world/random.ts";
import { boundMs, describeCluster, intactHosts, isSettled, serve } from "./progress.ts";

interface Roles {
  readonly voters: readonly SimulatedHost[];
  /** The learners that autopilot may promote. */
  readonly spares: readonly SimulatedHost[];
}

export async function checkAutopilot(simulation: Simulation, random: DeterministicRandom): Promise<void> {
  const { cluster, history, profile } = simulation;
  // If the cluster is not settled, the convergence phase has already recorded that the cluster has no quorum.
  if (!profile.autopilot || !isSettled(simulation, cluster)) return;
  const { voters, spares } = rolesOf(simulation);
  const clients = cluster.hosts.filter(({ isPlainClient }) => isPlainClient);
  if (clients.length > 0) history.probe("plain client");
  if (!(await checkService(simulation, "L18 autopilot settles", clients))) return;
  const hasDeadVoter = voters.length < (history.configuration?.configuration.voters.length ?? 0);
  if (spares.length + clients.length > 0 && (voters.length < 3 || hasDeadVoter)) {
    fail(
      simulation,
      "L18 autopilot settles",
      `only ${voters.length} voters are healthy, but a spare is left`,
    );
  } else if (spares.length === 0) return;
  else if (random.happens(0.5)) await checkScaleDown(simulation, { voters, spares }, random);
  else await checkHungDisk(simulation, random.pick(voters), profile.autopilot.deadAfterMs);
}

function rolesOf(simulation: Simulation): Roles {
  const { cluster, history } = simulation;
  const { learners = [], directives } = history.configuration?.configuration ?? {};
  const hosts = cluster.hosts.filter(
    ({ member }) => member?.state !== undefined && member.state.recoveryTarget === undefined,
  );
  const spareIds = learners
    .map(({ id }) => id)
    .filter((id) => !directives?.pinnedLearners.includes(nodeIdOf(id)));
  return {
    voters: hosts.filter((host) => votes(simulation, host)),
    spares: hosts.filter(({ member }) => member !== undefined && spareIds.includes(member.member)),
  };
}

function votes({ history }: Simulation, { member }: SimulatedHost): boolean {
  const { configuration } = history.configuration ?? {};
  return configuration !== undefined && member !== undefined && isVoter(configuration, member.member);
}

/**
 * Stops as many members as there are spares, in a random order. A voter that an operator promoted keeps running,
 * because autopilot must not move its vote.
 */
async function checkScaleDown(
  simulation: Simulation,
  { voters, spares }: Roles,
  random: DeterministicRandom,
): Promise<void> {
  const { cluster, history, world } = simulation;
  const { pinnedVoters = [] } = history.configuration?.configuration.directives ?? {};
  const all = random.shuffled([...voters, ...spares]);
  const stopped = all.filter(({ name }) => !pinnedVoters.includes(name)).slice(0, spares.length);
  const members = all.filter((host) => !stopped.includes(host));
  const gapMs = random.pick([0, 20, 500]);
  world.trace.note("##", `${stopped.map(({ name }) => name).join(", ")} are scaled down ${gapMs} ms apart`);
  history.probe("scale-down with spares");
  for (const host of stopped) {
    cluster.stop(host, false);
    await runFor(simulation, gapMs);
  }
  const withinMs = boundMs(simulation, 20);
  if (await runFor(simulation, withinMs, () => !stopped.some(({ isUp }) => isUp)))
    await checkService(simulation, "L19 scale-down", members);
  else fail(simulation, "L19 scale-down", `a node has not stopped after ${withinMs} ms`);
}

async function checkHungDisk(
  simulation: Simulation,
  voter: SimulatedHost,
  deadAfterMs: number,
): Promise<void> {
  const { cluster, history, world } = simulation;
  const others = intactHosts(simulation, cluster.hosts).filter((host) => host !== voter);
  world.trace.note("##", `the disk of ${voter.name} hangs for good`);
  history.probe("hung disk with a spare");
  setHanging(voter.diskProfile, true);
  // A hung disk shows only when there is something to store.
  if (!(await checkService(simulation, "L20 hung disk", others))) return;
  const withinMs = deadAfterMs + boundMs(simulation, 20);
  if (await runFor(simulation, withinMs, () => !votes(simulation, voter)))
    await checkService(
      simulation,
      "L20 hung disk",
      others.filter((host) => belongs(cluster, host)),
    );
  else fail(simulation, "L20 hung disk", `${voter.name} still votes ${withinMs} ms after its disk hung`);
}

async function checkService(
  simulation: Simulation,
  invariant: InvariantName,
  hosts: readonly SimulatedHost[],
): Promise<boolean> {
  const withinMs = boundMs(simulation, 20);
  const failure = await serve(simulation, hosts, 1, simulation.world.scheduler.nowMs + withinMs);
  if (failure !== undefined)
    fail(simulation, invariant, `the cluster ${failure.message} within ${withinMs} ms`);
  return failure === undefined;
}

function fail(simulation: Simulation, invariant: InvariantName, message: string): void {
  const { history } = simulation;
  if (history.violations.length === 0) history.fail(invariant, `${message}: ${describeCluster(simulation)}`);
}
