/** Damages the directories of simulated hosts. */
import { type DirectoryCopy, SimulatedDirectory } from "../environment/disk/directory.ts";
import type { MemberHistory } from "../invariants/history.ts";
import type { SimulatedCluster } from "./cluster.ts";
import type { JoinPlan, SimulatedHost } from "./host.ts";
import { areQuorum } from "./membership.ts";

/**
 * Kills the process and wipes the host's own directory, even during a `foreignDisk` fault. `joins` sets how the node
 * starts from now on. With "bootstrap", the node starts with a list of peers, and the existing cluster refuses it.
 * Under autopilot, a node always keeps its `peers`.
 */
export function wipeDirectory(
  cluster: SimulatedCluster,
  host: SimulatedHost,
  joins: JoinPlan | "bootstrap" | undefined = host.joins,
): void {
  restoreOwnDirectory(cluster, host);
  cluster.crash(host, false);
  cluster.world.trace.note(host.name, "directory wiped");
  if (!host.directory.isEmpty) host.damage = "wiped";
  host.directory.wipe();
  host.member = undefined;
  host.joins = joins === "bootstrap" || host.autopilot !== undefined ? undefined : joins;
  if (cluster.checks.history.clusterIds.length === 0) return;
  const isEmpty = (listed: readonly SimulatedHost[]): boolean =>
    listed.length > 0 && listed.every(({ member }) => member?.clusterId === undefined);
  cluster.isLost ||=
    !areQuorum(cluster, () => true) || cluster.hosts.some((one) => isEmpty(cluster.listedBy(one)));
}

/** Copies the directory. Returns a function that kills the process and rolls the directory back to the copy. */
export function prepareRollback(cluster: SimulatedCluster, host: SimulatedHost): () => void {
  const copy = host.directory.copy();
  const { member } = host;
  return () => {
    if (host.member === member) rollBack(cluster, host, copy);
  };
}

/** Returns true if all other nodes are running and have durably recorded the host's current boot count. */
export function isKnownToAll(cluster: SimulatedCluster, host: SimulatedHost): boolean {
  const { log } = host;
  if (log === undefined) return false;
  const member = `${log.identity.nodeId}.${log.identity.incarnation}` as MemberHistory["member"];
  return cluster.hosts.every((other) => {
    if (other === host) return true;
    const isIdle = other.isUp && !other.isPaused && !other.directory.hasWriteInFlight;
    return isIdle && (other.log?.peerWatermarks.get(member)?.bootCount ?? 0) >= log.bootCount;
  });
}

/** Kills the process and replaces its directory with a copy of the directory of `other`. */
export function useDirectoryOf(cluster: SimulatedCluster, host: SimulatedHost, other: SimulatedHost): void {
  cluster.crash(host, false);
  cluster.world.trace.note(host.name, `gets a copy of the directory of ${other.name}`);
  host.directory = new SimulatedDirectory(cluster.diskRandom);
  host.directory.restore(other.directory.copy());
}

/** If the host has a foreign directory, kills the process and restores the host's own directory. */
export function restoreOwnDirectory(cluster: SimulatedCluster, host: SimulatedHost): void {
  if (!host.isForeign) return;
  const isRefused = host.stopReason?.startsWith("WRONG_DIRECTORY") === true;
  if (isRefused) cluster.checks.history.probe("another node's directory refused");
  cluster.crash(host, false);
  cluster.world.trace.note(host.name, "gets its own directory back");
  host.restoreOwnDirectory();
}

export function rollBack(cluster: SimulatedCluster, host: SimulatedHost, copy: DirectoryCopy): void {
  cluster.crash(host, false);
  cluster.world.trace.note(host.name, "directory rolled back to an older copy");
  host.damage = "rolledBack";
  host.directory.restore(copy);
}

/** Kills the process and deletes the batches in the range [`from`, `to`) from the host's directory. */
export function rotLog(cluster: SimulatedCluster, host: SimulatedHost, from: number, to: number): void {
  cluster.crash(host, false);
  cluster.world.trace.note(
    host.name,
    `batches ${from} to ${to - 1} of ${host.directory.batchCount} are lost`,
  );
  host.damage = "rot";
  host.directory.rot(from, to);
}

/** Kills the process and flips a bit in the host's newest snapshot, at byte `at` modulo the snapshot's length. */
export function rotSnapshot(cluster: SimulatedCluster, host: SimulatedHost, at: number): void {
  cluster.crash(host, false);
  host.directory.snapshots.rotNewest(at);
}
