/**
 * The parameters of one run. By default they are generated from the seed, and any fault kind may be disabled
 * (swarm testing). A test can override any of them.
 */
import type { RaftOptions } from "@quorate/raft";
import { type HealMode, healthyLink, type LinkProfile } from "../network/paths.ts";
import type { DeterministicRandom } from "../world/chance.ts";
import type { FaultKind } from "./fault.ts";
import { type ReplacementKind, replacementKinds } from "./kinds.ts";

export interface Profile {
  readonly link: LinkProfile;
  readonly meanDiskLatencyMs: number;
  /** The maximum deviation of a node's clock rate from true time, as a fraction. Default: 0. */
  readonly clockDrift?: number;
  /** The relative frequency of each fault kind. Omitted kinds never occur. */
  readonly faults: Partial<Record<FaultKind, number>>;
  /** The number of spare hosts for membership changes, 0 to 2. */
  readonly spares: number;
  /** The number of clients that acquire leases, 0 to 3. Default: 0. */
  readonly leaseClients?: number;
  /** Whole-cluster faults, injected in this order after the liveness phase. Store layer only. Default: none. */
  readonly replacements?: readonly ReplacementKind[];
  readonly meanFaultGapMs: number;
  /** If true, faults begin before the cluster has bootstrapped. */
  readonly faultsDuringBootstrap: boolean;
  readonly meanOperationGapMs: number;
  readonly readShare: number;
  /** The fraction of runs without snapshots, unless `options` configures them. Default: 1/3. */
  readonly noSnapshotShare?: number;
  readonly options: RaftOptions;
}

/** The default weight of every fault kind. */
export const faultWeights: Readonly<Record<FaultKind, number>> = {
  crash: 8,
  crashAll: 0.6,
  pause: 5,
  partition: 8,
  lossyPath: 2,
  clog: 2,
  swizzleClog: 1,
  flapping: 1,
  clientCut: 1,
  slowDisk: 2,
  hangingDisk: 2,
  diskError: 1,
  crashAtCall: 5,
  crashAtSnapshot: 4,
  starvation: 2,
  changedTimeouts: 1,
  clockRate: 1,
  clockBump: 1,
  suspend: 1,
  fullDisk: 1,
  slowReads: 1,
  foreignDisk: 0.7,
  olderDisk: 0.5,
  rot: 1,
  rotSnapshot: 2,
  wipe: 0.5,
  transfer: 3,
  member: 3,
};

/** A profile without faults. */
export const healthyProfile: Profile = {
  link: healthyLink,
  meanDiskLatencyMs: 0.5,
  clockDrift: 0,
  faults: {},
  spares: 0,
  leaseClients: 0,
  meanFaultGapMs: 1_000,
  faultsDuringBootstrap: false,
  meanOperationGapMs: 10,
  readShare: 0.5,
  options: {},
};

/** These kinds were added later. They are left out of the main loop so that existing seeds keep their runs. */
const generatedSeparately: ReadonlySet<string> = new Set(["member", "rotSnapshot", "crashAtSnapshot"]);

export function generateProfile(random: DeterministicRandom): Profile {
  const faults: Partial<Record<FaultKind, number>> = {};
  for (const [kind, weight] of Object.entries(faultWeights)) {
    if (!generatedSeparately.has(kind) && random.happens(0.75)) faults[kind as FaultKind] = weight;
  }
  const isSlow = random.happens(0.1);
  const options: RaftOptions = {
    maxInflightAppends: random.pick([1, 2, 4, 256]),
    maxAppendBytes: random.pick([1, 16, 1_024, 1_048_576]),
    maxCachedBytes: random.pick([1, 512, 4_096, 33_554_432]),
    maxUncommittedEntries: random.pick([4, 64, 16_384]),
    maxPendingReads: random.pick([2, 64, 65_536]),
  };
  const generated = {
    link: generateLink(random, isSlow),
    meanDiskLatencyMs: random.pick([0.125, 0.5, 2, 8]),
    clockDrift: random.pick([0, 0, 0.0005, 0.05, 0.5]),
    meanFaultGapMs: random.between(100, 1_500),
    faultsDuringBootstrap: random.happens(0.3),
    meanOperationGapMs: random.pick([4, 10, 25, 60]),
    readShare: random.pick([0.2, 0.5, 0.8]),
    options,
  };
  // Half of all runs have no membership changes.
  if (random.happens(0.5)) faults.member = faultWeights.member;
  const spares = random.between(1, 2);
  // Generated last, so that it does not affect the other settings of existing seeds.
  if (random.happens(0.75)) faults.rotSnapshot = faultWeights.rotSnapshot;
  return { ...generated, faults, spares };
}

/** Returns two random replacements for one run in five, and none for the others. */
export function generateReplacements(random: DeterministicRandom): readonly ReplacementKind[] {
  const kinds = Object.keys(replacementKinds) as ReplacementKind[];
  return random.happens(0.2) ? [random.pick(kinds), random.pick(kinds)] : [];
}

/** Returns 0 for half of all runs. Uses a separate random stream, so those runs are unaffected. */
export function generateLeaseClients(random: DeterministicRandom): number {
  return random.happens(0.5) ? 0 : random.between(2, 3);
}

/**
 * Generates snapshot and compaction options, down to a snapshot after every entry and no trailing log. Uses a
 * separate random stream, so the rest of the profile is unaffected.
 */
export function generateSnapshotOptions(
  random: DeterministicRandom,
  { noSnapshotShare = 1 / 3, options: { maxCachedBytes = 65_536 } }: Profile,
): RaftOptions {
  if (random.happens(noSnapshotShare)) return {};
  return {
    snapshotEntries: random.pick([1, 3, 10, 40, 200]),
    snapshotGrowthPercent: random.pick([0, 0, 50]),
    compactionTailEntries: random.pick([0, 1, 5, 50]),
    compactionTailBytes: Math.min(random.pick([16, 1_024, 65_536]), maxCachedBytes),
    snapshotChunkBytes: random.pick([256, 1_024, 16_384, 262_144]),
    maxSnapshotBytesPerSecond: random.pick([50_000, 1_000_000, 67_108_864]),
  };
}

function generateLink(random: DeterministicRandom, isSlow: boolean): LinkProfile {
  const rarely = (probability: number, most: number): number =>
    random.happens(probability) ? random.fraction() * most : 0;
  return {
    minDelayMs: random.between(0, 5) / 2,
    meanDelayMs: isSlow ? random.between(20, 60) : random.between(1, 20) / 2,
    loss: rarely(0.5, 0.15),
    duplication: rarely(0.5, 0.3),
    reordering: rarely(0.5, 0.5),
    lateReplay: rarely(0.3, 0.003),
    swapping: rarely(0.3, 0.2),
    corruption: rarely(0.3, 0.01),
    healMode: random.pick<HealMode>(["keep", "drop", "reset"]),
    silenceMs: random.between(500, 5_000),
  };
}
