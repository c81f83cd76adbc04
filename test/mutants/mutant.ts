import type { InvariantName, Profile } from "@quorate/sim";
import { healthyLink } from "../../packages/sim-cluster/src/environment/network/paths.ts";
import type { ProfileName } from "../../packages/sim-cluster/src/faults/profile.ts";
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
  readonly search: Search | ReadSearch | Unsearched;
  /** The index of the quick bound within which the lease explorer finds the bug, and the violation that it reports. */
  readonly explorer?: { readonly within: number; readonly finds: RegExp };
}

export interface Search {
  readonly kind: "seeds";
  /** The fastest layer that can show the bug. */
  readonly layer: "raft" | "store";
  readonly nodes: number;
  readonly durationMs: number;
  /** Default `swarm`. */
  readonly profile?: ProfileName;
  /** Replaces settings of the profile, to make the state that shows the bug more frequent. */
  readonly overrides?: Partial<Profile>;
  /** A seed kills the mutant only if it violates one of these invariants. */
  readonly as: readonly InvariantName[];
}

/** Searches with the read explorer, for a bug in the Raft core that the simulator does not show. */
export interface ReadSearch {
  readonly kind: "readExplorer";
  /** A seed kills the mutant only if it violates this invariant. */
  readonly as: string;
}

export interface Unsearched {
  readonly kind: "none";
  readonly because: string;
}

export function unsearched(because: string): Unsearched {
  return { kind: "none", because };
}

/** Searches the default profile, in which the seed chooses the workloads and thresholds. */
export function swarmRuns(...as: InvariantName[]): Search {
  return { kind: "seeds", layer: "store", nodes: 3, durationMs: 4_000, as };
}

/** Search options for runs with lease clients. */
export const leaseRuns = {
  kind: "seeds",
  layer: "store",
  nodes: 3,
  durationMs: 12_000,
  profile: "leases",
} as const;

/**
 * Partitions that drop the frames that they block. If those frames arrived later, they would repair a stale log before
 * the bug could show.
 */
export const droppingPartitions = {
  link: { ...healthyLink, healMode: "drop" },
  faults: { partition: 1 },
  meanFaultGapMs: 300,
  meanOperationGapMs: 30,
  readShare: 0,
} as const;

export const narrowRace: Unsearched = unsearched(
  "the race is too narrow for random runs; the lease explorer covers it",
);

/** The violations that the lease explorer reports. */
export const earlyExpiry: RegExp = /^an expiry ends no session/;
export const twoHolders: RegExp = /^two clients pass/;
export const endedSessionRenewed: RegExp = /^a session that has ended is not renewed/;
