import type { Path } from "../faults/fault.ts";
import { cutsExcept } from "../faults/partitions.ts";
import { healthyProfile } from "../faults/profile.ts";
import type { ClientOperation, ScheduledOperation } from "../workloads/operation.ts";
import { type Schedule, scheduleVersion } from "./schedule.ts";

export type Topology =
  /** At least two groups, which together contain every node. */
  | { readonly sides: readonly (readonly string[])[] }
  /** Only these links between the nodes work, in both directions. */
  | { readonly nodes: readonly string[]; readonly links: readonly (readonly string[])[] };

export type ScriptedPartition = Topology & { readonly atMs: number; readonly healMs: number };

/** The cluster has formed by then. */
const firstCallMs = 1_000;
const callGapMs = 100;
const callTimeoutMs = 300;
/** Close to the shortest TTL, so that the lease can move within a short partition. */
const leaseTtlMs = 1_400;

/**
 * Returns a schedule whose only fault is `partition`. The client of each node writes and reads at a steady rate. The
 * client `l1` acquires a lease, for which `l2` then waits.
 */
export function partitionSchedule(seed: number, partition: ScriptedPartition, durationMs: number): Schedule {
  const { atMs, healMs } = partition;
  const nodes = "sides" in partition ? partition.sides.flat().sort() : partition.nodes;
  const lease = { names: ["x"], timeoutMs: durationMs, holdMs: durationMs, ttlMs: leaseTtlMs };
  const acquire = (client: number): ClientOperation => ({
    kind: "acquire",
    client,
    ...lease,
    priority: 0,
    lockDelayMs: 0,
  });
  const operations: ScheduledOperation[] = [
    { atMs: 0, operation: acquire(0) },
    { atMs, operation: acquire(1) },
  ];
  for (let call = firstCallMs / callGapMs; call * callGapMs < durationMs; call += 1) {
    const kind = call % 2 === 0 ? "read" : "write";
    for (const node of nodes) {
      operations.push({ atMs: call * callGapMs, operation: { kind, node, timeoutMs: callTimeoutMs } });
    }
  }
  return {
    version: scheduleVersion,
    seed,
    nodes: nodes.length,
    layer: "store",
    profile: { ...healthyProfile, leaseClients: 2, noSnapshotShare: 1 },
    durationMs,
    faults: [{ atMs, fault: { kind: "partition", ...pathsOf(partition), forMs: healMs - atMs } }],
    operations,
  };
}

/** `l1` is on the smallest side, and `l2` on the largest. With links, both reach every node. */
function pathsOf(topology: Topology): { readonly groups: string[][] } | { readonly cuts: readonly Path[] } {
  if ("links" in topology) return { cuts: cutsExcept(topology.nodes, topology.links) };
  const bySize = topology.sides.toSorted((one, other) => one.length - other.length);
  const clientsOf = (side: unknown): string[] =>
    side === bySize[0] ? ["l1"] : side === bySize.at(-1) ? ["l2"] : [];
  return { groups: topology.sides.map((side) => [...side, ...clientsOf(side)]) };
}
