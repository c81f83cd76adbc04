/**
 * After the convergence phase, autopilot must reach its target. If the cluster has a spare, it must then survive a
 * scale-down or a hung disk.
 */

import { isVoter } from "@quorate/raft";
import type { SimulatedHost } from "../../cluster/host.ts";
import { belongs } from "../../cluster/membership.ts";
import { setHanging } from "../../environment/disk/stores.ts";
import type { DeterministicRandom } from "../../environment/random.ts";
import { runFor, type Simulation } from "../../setup.ts";
import { checkIdle, checkService } from "./checks.ts";
import { Deadline } from "./deadline.ts";
import { isExcused } from "./excuses.ts";
import type { HealthySet } from "./healthySet.ts";

interface Roles {
  readonly voters: readonly SimulatedHost[];
  /** The learners that autopilot may promote. */
  readonly spares: readonly SimulatedHost[];
  readonly clients: readonly SimulatedHost[];
}

export async function checkAutopilot(
  simulation: Simulation,
  all: HealthySet,
  random: DeterministicRandom,
): Promise<void> {
  if (!simulation.profile.autopilot) return;
  const isComplete = await new Deadline(simulation, all).until(
    () => hasReachedTarget(simulation),
    "membership settles",
    "a voter is missing, although a spare is left",
  );
  if (!isComplete || !(await checkIdle(simulation, all))) return;
  const roles = rolesOf(simulation);
  if (roles.clients.length > 0) simulation.history.probe("plain client");
  if (!(await checkService(simulation, all, { hosts: roles.clients })) || roles.spares.length === 0) return;
  if (random.happens(0.5)) await checkScaleDown(simulation, all, roles, random);
  else await checkHungDisk(simulation, all, random.pick(roles.voters));
}

function hasReachedTarget(simulation: Simulation): boolean {
  const { voters, spares, clients } = rolesOf(simulation);
  const configured = simulation.history.configuration?.configuration.voters.length ?? 0;
  return spares.length + clients.length === 0 || voters.length >= Math.max(3, configured);
}

function rolesOf(simulation: Simulation): Roles {
  const { cluster } = simulation;
  const members = cluster.hosts.filter((host) => {
    const state = host.member?.state;
    return belongs(cluster, host) && state !== undefined && state.recoveryTarget === undefined;
  });
  return {
    voters: members.filter((host) => votes(simulation, host)),
    spares: members.filter((host) => !votes(simulation, host) && !isExcused(simulation, "pinned role", host)),
    clients: cluster.hosts.filter(({ isPlainClient }) => isPlainClient),
  };
}

function votes({ history }: Simulation, { member }: SimulatedHost): boolean {
  const { configuration } = history.configuration ?? {};
  return configuration !== undefined && member !== undefined && isVoter(configuration, member.member);
}

/** Stops as many members as there are spares, in a random order. */
async function checkScaleDown(
  simulation: Simulation,
  all: HealthySet,
  { voters, spares }: Roles,
  random: DeterministicRandom,
): Promise<void> {
  const { cluster, history, world } = simulation;
  const members = random.shuffled([...voters, ...spares]);
  const stopped = members
    .filter((host) => !isExcused(simulation, "pinned role", host))
    .slice(0, spares.length);
  const gapMs = random.pick([0, 20, 500]);
  world.trace.announce(
    "fault",
    `${stopped.map(({ name }) => name).join(", ")} are scaled down ${gapMs} ms apart`,
  );
  history.probe("scale-down with spares");
  for (const host of stopped) {
    cluster.stop(host, false);
    await runFor(simulation, gapMs);
  }
  const invariant = "scale-down";
  const haveStopped = (): boolean => !stopped.some(({ isUp }) => isUp);
  if (await new Deadline(simulation, all).until(haveStopped, invariant, "a node has not stopped")) {
    await checkService(simulation, all, {
      invariant,
      hosts: members.filter((host) => !stopped.includes(host)),
    });
  }
}

async function checkHungDisk(simulation: Simulation, all: HealthySet, voter: SimulatedHost): Promise<void> {
  const { history, world } = simulation;
  const invariant = "hung disk";
  world.trace.announce("fault", `the disk of ${voter.name} hangs for good`);
  history.probe("hung disk with a spare");
  setHanging(voter.diskProfile, true);
  // A hung disk shows only when there is something to store.
  if (!(await checkService(simulation, all, { invariant }))) return;
  const isReplaced = (): boolean => !votes(simulation, voter);
  if (await new Deadline(simulation, all).until(isReplaced, invariant, `${voter.name} still votes`)) {
    await checkService(simulation, all, { invariant });
  }
}
