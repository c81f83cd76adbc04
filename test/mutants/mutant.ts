import type { InvariantName } from "@quorate/sim";
import type { ProfileName } from "../../packages/sim/src/faults/profile.ts";
import type { Patch } from "./sources.ts";

export interface Mutant extends Patch {
  /** A stable identifier, used by tests, caches and the command line. */
  readonly id: string;
  /** A description of the bug. */
  readonly name: string;
  /** The project that had this bug, or the rule that it violates. */
  readonly source: string;
  /** The test file that passes without the patch and fails with it. */
  readonly killedBy: string;
  /** How to search for a seed that kills the mutant, or why no seed can. */
  readonly search: Search | Unsearched;
}

export interface Search {
  readonly kind: "seeds";
  /** The fastest layer that can show the bug. */
  readonly layer: "raft" | "store";
  readonly nodes: number;
  readonly durationMs: number;
  /** Default `swarm`. */
  readonly profile?: ProfileName;
  /** A seed kills the mutant only if it violates one of these invariants. */
  readonly as: readonly InvariantName[];
}

export interface Unsearched {
  readonly kind: "none";
  readonly because: string;
}

export function unsearched(because: string): Unsearched {
  return { kind: "none", because };
}

/** Search options for runs with lease clients. */
export const leaseRuns = {
  kind: "seeds",
  layer: "store",
  nodes: 3,
  durationMs: 12_000,
  profile: "leases",
} as const;

export const narrowRace: Unsearched = unsearched(
  "the race is too narrow for random runs; the lease explorer covers it",
);
