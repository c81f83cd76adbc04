/**
 * The healthy set is the group of nodes that the liveness phase heals. It contains a quorum with intact data. All other
 * nodes stay faulty, because healing everything would hide livelocks that faulty nodes cause.
 */

import type { SimulatedHost } from "../cluster/host.ts";
import { areQuorum, joiningHosts, mayBecomeQuorum, quorumSize } from "../cluster/membership.ts";
import type { Simulation } from "../simulation.ts";
import type { DeterministicRandom } from "../world/random.ts";

export interface HealthySet {
  readonly hosts: readonly SimulatedHost[];
  readonly outside: readonly SimulatedHost[];
}

export function healthySetOf({ cluster }: Simulation, names: readonly string[]): HealthySet {
  return {
    hosts: cluster.hosts.filter(({ name }) => names.includes(name)),
    outside: cluster.hosts.filter(({ name }) => !names.includes(name)),
  };
}

/** Chooses a random set that contains a quorum of intact nodes. The set can include all nodes. */
export function chooseHealthySet(simulation: Simulation, random: DeterministicRandom): HealthySet {
  const { cluster, history } = simulation;
  const { hosts } = cluster;
  const mixed = random.shuffled(hosts);
  const chosen = new Set(mixed.slice(0, random.between(quorumSize(cluster), hosts.length)));
  for (const host of mixed) {
    if (areQuorum(cluster, (one) => chosen.has(one) && one.damage === "none")) break;
    if (host.damage === "none") chosen.add(host);
  }
  // Include the joining nodes. The leader will promote them, and then needs them for its quorum.
  for (const host of joiningHosts(cluster)) chosen.add(host);
  // If no entry is committed yet, include all nodes. Bootstrap may be incomplete, and it needs every node.
  if (history.commitIndex === 0) for (const host of hosts) chosen.add(host);
  addPossibleLeaders(simulation, chosen);
  return healthySetOf(
    simulation,
    [...chosen].map(({ name }) => name),
  );
}

/**
 * Adds to the set every node that could become leader but cannot reach all nodes in the set. Under such a leader, the
 * unreachable nodes would make no progress. They would get no entries. They could not replace the leader either,
 * because its followers would refuse to vote for them. This lack of progress is inherent in Raft, and is not a bug.
 */
function addPossibleLeaders(simulation: Simulation, chosen: Set<SimulatedHost>): void {
  const { hosts } = simulation.cluster;
  // Autopilot may give any node a vote.
  const spares = simulation.profile.autopilot ? hosts : [];
  for (let changes = true; changes; ) {
    changes = false;
    for (const host of hosts) {
      if (
        chosen.has(host) ||
        !mayLead(simulation, host, chosen, spares) ||
        reachesAll(simulation, host, chosen)
      )
        continue;
      chosen.add(host);
      changes = true;
    }
  }
}

function mayLead(
  simulation: Simulation,
  host: SimulatedHost,
  healthy: ReadonlySet<SimulatedHost>,
  spares: readonly SimulatedHost[] = [],
): boolean {
  if (!isRunning(host)) return false;
  const { cluster, world } = simulation;
  const { paths } = world;
  return mayBecomeQuorum(
    cluster,
    (other) =>
      other === host ||
      ((healthy.has(other) || isRunning(other)) &&
        !paths.isCut(host.name, other.name) &&
        !paths.isCut(other.name, host.name)),
    spares,
  );
}

function reachesAll(
  { world }: Simulation,
  host: SimulatedHost,
  healthy: ReadonlySet<SimulatedHost>,
): boolean {
  return [...healthy].every(
    (other) => world.paths.isIntact(host.name, other.name) && world.paths.isIntact(other.name, host.name),
  );
}

export function isRunning(host: SimulatedHost): boolean {
  return host.isUp && !host.isPaused;
}

/**
 * Returns true if no write to the host's disk can succeed. A leader with such a disk will transfer leadership or stop.
 */
export function isDiskBroken({ diskProfile }: SimulatedHost): boolean {
  return diskProfile.hungWrites !== undefined || diskProfile.isFull || diskProfile.hasFailed;
}

/** Returns true if the set's intact nodes, excluding `missed`, still form a quorum. */
export function canSpare({ cluster }: Simulation, { hosts }: HealthySet, missed: SimulatedHost): boolean {
  return areQuorum(cluster, (host) => host !== missed && hosts.includes(host) && host.damage === "none");
}

/** Returns the leaders outside the set that cannot reach a quorum, and so must step down. */
export function isolatedLeaders(simulation: Simulation, healthy: HealthySet): readonly SimulatedHost[] {
  const inside = new Set(healthy.hosts);
  return healthy.outside.filter(
    (host) => isRunning(host) && host.member?.state?.role === "leader" && !mayLead(simulation, host, inside),
  );
}

/**
 * Returns a legitimate reason why the set has no quorum, or undefined if a lack of progress is a bug. A node
 * that lost data may refuse to start, or may be unable to vote until it has recovered.
 */
export function exemptionOf(simulation: Simulation, healthy: HealthySet): string | undefined {
  const { cluster, history } = simulation;
  const exempt = healthy.hosts.filter((host) => {
    const state = host.member?.state;
    return host.damage !== "none" && (state === undefined || state.recoveryTarget !== undefined);
  });
  const names = exempt.map(({ name, damage }) => `${name} (${damage})`).join(", ") || "none";
  // If the node that coordinates the bootstrap is wiped, the nodes that promised to follow that coordinator keep
  // waiting for it. They cannot know that the bootstrap never completed.
  const awaitsLostDirectory = ({ promisedTo }: SimulatedHost): boolean =>
    promisedTo !== undefined &&
    history.members.has(promisedTo) &&
    !cluster.hosts.some(({ member, damage }) => member?.member === promisedTo && damage === "none");
  const isBootstrapped =
    history.commitIndex > 0 || healthy.hosts.some(({ member }) => member?.state !== undefined);
  // A bootstrap also waits for a damaged node that refuses to start. `ExitChecker` has checked that refusal.
  if (!isBootstrapped && (healthy.hosts.some(awaitsLostDirectory) || exempt.some(({ isUp }) => !isUp)))
    return `bootstrap needs all nodes; nodes with data loss: ${names}`;
  const left = healthy.hosts.filter((host) => !exempt.includes(host));
  if (areQuorum(cluster, (host) => left.includes(host))) return undefined;
  return (
    `the healthy set lacks a quorum (${quorumSize(cluster)} voters) in a configuration that may be in force; ` +
    `nodes with data loss: ${names}`
  );
}
