/**
 * The healthy set is the group of nodes that the liveness phase heals. It contains a quorum with intact data. All other
 * nodes stay faulty, because healing everything would hide livelocks that faulty nodes cause.
 */

import type { SimulatedHost } from "../../cluster/host.ts";
import { areQuorum, mayBecomeQuorum } from "../../cluster/membership.ts";
import type { Simulation } from "../../setup.ts";

export interface HealthySet {
  readonly hosts: readonly SimulatedHost[];
  readonly outside: readonly SimulatedHost[];
  /** Replaces the generous deadline of random runs. Scripted tests use it to check tight bounds. */
  readonly withinMs?: number;
}

export function healthySetOf({ cluster }: Simulation, names: readonly string[]): HealthySet {
  return {
    hosts: cluster.hosts.filter(({ name }) => names.includes(name)),
    outside: cluster.hosts.filter(({ name }) => !names.includes(name)),
  };
}

export function allNodes({ cluster }: Simulation): HealthySet {
  return { hosts: cluster.hosts, outside: [] };
}

export function namesOf({ hosts }: HealthySet): string {
  return hosts.map(({ name }) => name).join(", ");
}

/** Returns true if `host` reaches a quorum once `healthy` is healed, or would after a promotion of `spares`. */
export function mayLead(
  simulation: Simulation,
  host: SimulatedHost,
  healthy: readonly SimulatedHost[],
  spares: readonly SimulatedHost[] = [],
): boolean {
  if (!isRunning(host)) return false;
  const { cluster, world } = simulation;
  const { paths } = world;
  return mayBecomeQuorum(
    cluster,
    (other) =>
      other === host ||
      ((healthy.includes(other) || isRunning(other)) &&
        !paths.isCut(host.name, other.name) &&
        !paths.isCut(other.name, host.name)),
    spares,
  );
}

export function isRunning(host: SimulatedHost): boolean {
  return host.isUp && !host.isPaused;
}

/** Returns true if the set's intact nodes, excluding `missed`, still form a quorum. */
export function canSpare({ cluster }: Simulation, { hosts }: HealthySet, missed: SimulatedHost): boolean {
  return areQuorum(cluster, (host) => host !== missed && hosts.includes(host) && host.damage === "none");
}
