import type { StoreThresholds } from "@quorate/kv/machine";
import type { RaftOptions } from "@quorate/raft";
import type { AutopilotProfile } from "../cluster/deployment.ts";
import { type HealMode, healthyLink, type LinkProfile } from "../environment/network/paths.ts";
import { createRandom, type DeterministicRandom } from "../environment/random.ts";
import { type WorkloadName, workloadNames } from "../workloads/operation.ts";
import { deploymentKinds, type FaultKind, type ReplacementKind, replacementKinds } from "./fault.ts";

/**
 * The parameters of one run. By default they are generated from the seed, and any fault kind may be disabled
 * (swarm testing). A test can override any parameter.
 */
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
  /** If true, the own client of each node also reads and writes, as in embedded replicas. Default: false. */
  readonly nodeClients?: boolean;
  /** The workloads that run beside the reads, writes and leases of the store layer. */
  readonly workloads?: readonly WorkloadName[];
  /** Replaces sizes of the store, such as the number of keys from which it packs them. */
  readonly thresholds?: Partial<StoreThresholds>;
  /**
   * Whole-cluster faults, injected in this order after the liveness phase. Only the store layer supports them. Default:
   * none.
   */
  readonly replacements?: readonly ReplacementKind[];
  /** How the nodes run autopilot, or false for manual membership. Only the store layer supports autopilot. */
  readonly autopilot?: AutopilotProfile | false;
  /** If true, revisions and tokens start at 1 instead of at the clock. Default: false. */
  readonly smallRevisions?: boolean;
  readonly meanFaultGapMs: number;
  /** If true, faults begin before the cluster has bootstrapped. */
  readonly faultsDuringBootstrap: boolean;
  readonly meanOperationGapMs: number;
  readonly readShare: number;
  /** The fraction of runs for which no snapshot options are generated. Default: 1/3. */
  readonly noSnapshotShare?: number;
  /** The limits of the Raft node, for Quorate's own tests. They take precedence over generated ones. */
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
  scaleDown: 4,
  replaceHost: 4,
  loseVoters: 1,
  slowLink: 2,
};

/** A profile without faults. */
export const healthyProfile: Profile = {
  link: healthyLink,
  meanDiskLatencyMs: 0.5,
  clockDrift: 0,
  faults: {},
  spares: 0,
  leaseClients: 0,
  workloads: [],
  thresholds: {},
  autopilot: false,
  smallRevisions: true,
  meanFaultGapMs: 1_000,
  faultsDuringBootstrap: false,
  meanOperationGapMs: 10,
  readShare: 0.5,
  options: {},
};

/**
 * The share of runs in which a fault kind is enabled, if it is not 75%. A run that loses its cluster cannot check
 * liveness, so `loseVoters` is rare. The `autopilot` profile always has it.
 */
const enabledShares: Profile["faults"] = { member: 0.5, loseVoters: 0.08 };

/** Returns the settings of a named profile. Returns the defined settings if `given` is not a name. */
export function settingsOf(given: ProfileName | Partial<Profile> = {}): Partial<Profile> {
  if (typeof given === "string") return namedProfiles[given].profile;
  return Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
}

/** Generates the settings that `given` omits. Each part has its own random stream, so it does not affect the others. */
export function resolveProfile(seed: number, given: Partial<Profile>, hasStore: boolean): Profile {
  const stream = (name: string): DeterministicRandom => createRandom(seed, name);
  const clients = stream("workloads");
  const chosen: Profile = {
    leaseClients: clients.happens(0.5) ? 0 : clients.between(2, 3),
    workloads: workloadNames.filter(() => clients.happens(0.4)),
    thresholds: generateThresholds(stream("thresholds")),
    replacements: given.faults === undefined ? generateReplacements(stream("replacements")) : [],
    autopilot: generateAutopilot(stream("autopilot profile"), timeScale(given)),
    ...generateProfile(stream("profile")),
    ...given,
  };
  const autopilot = hasStore && (chosen.autopilot ?? false);
  return {
    ...chosen,
    autopilot,
    faults: autopilot ? chosen.faults : withoutKinds(chosen.faults, deploymentKinds),
    options: { ...generateSnapshotOptions(stream("snapshots"), chosen), ...chosen.options },
    // Only membership faults use spares.
    spares: chosen.faults.member === undefined ? (given.spares ?? 0) : chosen.spares,
  };
}

export function withoutKinds(faults: Profile["faults"], kinds: readonly string[]): Profile["faults"] {
  return Object.fromEntries(Object.entries(faults).filter(([kind]) => !kinds.includes(kind)));
}

/** Returns the profile's heartbeat interval as a multiple of the default. */
export function timeScale(profile: Partial<Profile>): number {
  return (profile.options?.heartbeatMs ?? 50) / 50;
}

function generateProfile(random: DeterministicRandom): Profile {
  const disabled = (Object.keys(faultWeights) as FaultKind[]).filter(
    (kind) => !random.happens(enabledShares[kind] ?? 0.75),
  );
  const isSlow = random.happens(0.1);
  const options: RaftOptions = {
    maxInflightAppends: random.pick([1, 2, 4, 256]),
    maxAppendBytes: random.pick([1, 16, 1_024, 1_048_576]),
    maxCachedBytes: random.pick([1, 512, 4_096, 33_554_432]),
    maxUncommittedEntries: random.pick([4, 64, 16_384]),
    maxPendingReads: random.pick([2, 64, 65_536]),
  };
  return {
    faults: withoutKinds(faultWeights, disabled),
    spares: random.between(1, 2),
    link: generateLink(random, isSlow),
    meanDiskLatencyMs: random.pick([0.125, 0.5, 2, 8]),
    clockDrift: random.pick([0, 0, 0.0005, 0.05, 0.5]),
    meanFaultGapMs: random.between(100, 1_500),
    faultsDuringBootstrap: random.happens(0.3),
    meanOperationGapMs: random.pick([4, 10, 25, 60]),
    readShare: random.pick([0.2, 0.5, 0.8]),
    options,
  };
}

/** A quarter of the runs keep the sizes of production. */
function generateThresholds(random: DeterministicRandom): Partial<StoreThresholds> {
  if (random.happens(0.25)) return {};
  return {
    maxUnpackedKeys: random.pick([0, 3, 8, 24]),
    maxPageKeys: random.pick([2, 4, 16]),
    historyPageChanges: random.pick([4, 64]),
    keysPerStep: random.pick([1, 2, 8]),
    checkIntervalEntries: random.pick([8, 32, 128]),
    imageIntervalBytes: random.pick([512, 2_048]),
    imagePieceBytes: random.pick([16, 1_024]),
  } satisfies StoreThresholds;
}

/** The durations are much shorter than the defaults, so that autopilot acts several times in one run. */
function generateAutopilot(random: DeterministicRandom, scale: number): AutopilotProfile {
  return {
    listed: random.pick([3, 3, 3, 4, 7]),
    aloneForMs: random.happens(0.25) ? random.pick([2_000, 3_000, 60_000]) : 0,
    deadAfterMs: Math.round(scale * random.pick([1_500, 3_000])),
    replaceAfterMs: Math.round(scale * random.pick([300, 600])),
    stableAfterMs: Math.round(scale * random.pick([300, 600])),
    maxSpares: random.pick([1, 2, 2]),
  };
}

/** Returns two random whole-cluster faults in 20% of runs, and none otherwise. */
function generateReplacements(random: DeterministicRandom): readonly ReplacementKind[] {
  const kinds = Object.keys(replacementKinds) as ReplacementKind[];
  return random.happens(0.2) ? [random.pick(kinds), random.pick(kinds)] : [];
}

/**
 * Generates snapshot and compaction options. With the most extreme options, a node takes a snapshot after every entry
 * and discards all entries that the snapshot covers.
 */
function generateSnapshotOptions(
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

/** The profiles of `quorate sim --profile`. Settings that a profile omits are generated from the seed. */
export const profileNames = [
  "swarm",
  "healthy",
  "network",
  "partitions",
  "disks",
  "crashes",
  "pauses",
  "transfers",
  "clocks",
  "membership",
  "churn",
  "autopilot",
  "leases",
  "restores",
] as const;

export type ProfileName = (typeof profileNames)[number];

export interface NamedProfile {
  readonly about: string;
  readonly profile: Partial<Profile>;
}

export const namedProfiles: Readonly<Record<ProfileName, NamedProfile>> = {
  swarm: {
    about: "all settings come from the seed, and any fault kind may be disabled (default)",
    profile: {},
  },
  healthy: { about: "no faults", profile: healthyProfile },
  network: {
    about:
      "lost, duplicated, reordered, replayed and corrupt frames; partitions, slow, clogged and flapping paths",
    profile: {
      link: {
        ...healthyLink,
        meanDelayMs: 4,
        loss: 0.1,
        duplication: 0.2,
        reordering: 0.3,
        lateReplay: 0.002,
        swapping: 0.1,
        corruption: 0.002,
      },
      faults: { partition: 2, lossyPath: 2, clog: 2, swizzleClog: 1, flapping: 1, clientCut: 1, slowLink: 2 },
      meanFaultGapMs: 500,
    },
  },
  partitions: {
    about: "partitions of every shape on an otherwise healthy network",
    profile: {
      link: healthyLink,
      faults: { partition: 1 },
      meanFaultGapMs: 500,
      leaseClients: 2,
      nodeClients: true,
      smallRevisions: true,
    },
  },
  disks: {
    about:
      "slow, hanging, full and failing disks; data loss; wiped or foreign directories; power cuts during writes",
    profile: {
      faults: {
        slowDisk: 3,
        slowReads: 1,
        hangingDisk: 3,
        fullDisk: 2,
        diskError: 3,
        rot: 1,
        wipe: 0.5,
        foreignDisk: 1,
        olderDisk: 0.5,
        crash: 3,
      },
      meanFaultGapMs: 400,
    },
  },
  crashes: {
    about: "killed processes and power cuts, on one node or on all nodes",
    profile: { faults: { crash: 4, crashAtCall: 4, crashAll: 1, changedTimeouts: 1 }, meanFaultGapMs: 300 },
  },
  pauses: {
    about: "paused, suspended and CPU-starved processes",
    profile: { faults: { pause: 2, suspend: 1, starvation: 1 }, meanFaultGapMs: 300 },
  },
  clocks: {
    about: "clocks that drift by up to 50%, jump forward, or stop during a suspend",
    profile: { clockDrift: 0.5, faults: { clockRate: 2, clockBump: 1, suspend: 1 }, meanFaultGapMs: 300 },
  },
  transfers: {
    about: "bursts of leadership transfers to healthy, lagging, stopped or unknown nodes",
    profile: { faults: { transfer: 6, crash: 2, pause: 1, partition: 1 }, meanFaultGapMs: 200 },
  },
  membership: {
    about: "membership changes, promotions and rejoins of wiped nodes, with crashes and partitions",
    profile: {
      faults: { member: 8, crash: 3, crashAll: 0.2, partition: 2, pause: 1, transfer: 1 },
      spares: 2,
      meanFaultGapMs: 250,
    },
  },
  churn: {
    about: "concurrent manual membership changes, transfers and snapshots, with crashes at every step",
    profile: {
      autopilot: false,
      faults: {
        member: 8,
        transfer: 3,
        crashAtSnapshot: 6,
        crashAtCall: 2,
        crash: 2,
        crashAll: 0.2,
        rotSnapshot: 1,
        partition: 2,
        pause: 1,
      },
      spares: 2,
      noSnapshotShare: 0,
      meanFaultGapMs: 200,
    },
  },
  autopilot: {
    about: "scale-downs, replaced hosts, hung disks and the loss of the voters, with crashes and partitions",
    profile: {
      link: healthyLink,
      faults: { scaleDown: 4, replaceHost: 5, loseVoters: 1, hangingDisk: 2, partition: 3, crash: 2 },
      meanFaultGapMs: 700,
      meanOperationGapMs: 100,
    },
  },
  restores: {
    about: "the cluster is wiped, restored twice from one backup and rebuilt while its clients keep running",
    profile: {
      ...healthyProfile,
      meanOperationGapMs: 200,
      replacements: ["wipeCluster", "restoreBackup", "restoreBackup", "rebuildCluster"],
    },
  },
  leases: {
    about: "lease clients that wait, pause, lose their connection and crash during leader changes",
    profile: {
      link: healthyLink,
      clockDrift: 0,
      leaseClients: 3,
      workloads: [],
      faults: { crash: 4, pause: 3, partition: 3, transfer: 2 },
      meanFaultGapMs: 700,
      meanOperationGapMs: 50,
    },
  },
};
