import { integer, type Schema } from "@quorate/base/options";
import type { RandomFault, ScheduledFault } from "../faults/fault.ts";
import type { Profile } from "../faults/profile.ts";
import type { ScheduledOperation } from "../workloads/operation.ts";

export const scheduleVersion = 1;

/**
 * A schedule describes a run as data, so that the run can be replayed, edited and shrunk. The schedule lists the faults
 * and client operations. The seed determines everything else, such as frame delays.
 */
export interface Schedule {
  readonly version: typeof scheduleVersion;
  /** An unsigned 32-bit integer. */
  readonly seed: number;
  /** The number of nodes, 1 to 7. They are named n1, n2, … */
  readonly nodes: number;
  readonly layer: Layer;
  /** The settings of the run. Any omitted setting is generated from the seed. */
  readonly profile: Partial<Profile>;
  /** The end of the safety (fault injection) phase, in virtual time since the nodes started. */
  readonly durationMs: number;
  /** Whether the liveness and convergence phases run after the safety phase. Default: true. */
  readonly checksLiveness?: boolean;
  readonly faults: readonly ScheduledFault[];
  /** Further faults. The schedule of the run's result lists them in `faults`, with all their details. */
  readonly randomFaults?: readonly RandomFault[];
  /** The client operations. If this field is omitted, they are generated from the seed at the profile's rate. */
  readonly operations?: readonly ScheduledOperation[];
}

/** Returns the number of faults and client operations. */
export function sizeOf(schedule: Schedule): number {
  return schedule.faults.length + (schedule.randomFaults?.length ?? 0) + (schedule.operations?.length ?? 0);
}

/** How much of a node is simulated: the full node, or the Raft node without the store. */
export const layers = ["store", "raft"] as const;

export type Layer = (typeof layers)[number];

export const seed: Schema<number> = integer(0, 0xffff_ffff);
export const nodeCount: Schema<number> = integer(1, 7);
