/** The profiles of `quorate sim --profile`. Settings that a profile omits are generated from the seed. */
import { healthyLink } from "../network/paths.ts";
import { healthyProfile, type Profile } from "./profile.ts";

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
    about: "lost, duplicated, reordered, replayed and corrupt frames; partitions, clogged and flapping paths",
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
      faults: { partition: 2, lossyPath: 2, clog: 2, swizzleClog: 1, flapping: 1, clientCut: 1 },
      meanFaultGapMs: 500,
    },
  },
  partitions: {
    about: "partitions of every shape on an otherwise healthy network",
    profile: { link: healthyLink, faults: { partition: 1 }, meanFaultGapMs: 500 },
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
    about: "process kills and power cuts, on one node or on all nodes",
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
    about: "concurrent membership changes, transfers and snapshots, with crashes at every step",
    profile: {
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
  restores: {
    about:
      "the cluster is wiped, restored twice from one backup and recovered while its clients keep running",
    profile: {
      ...healthyProfile,
      meanOperationGapMs: 200,
      replacements: ["wipeCluster", "restoreBackup", "restoreBackup", "recoverCluster"],
    },
  },
  leases: {
    about: "lease clients that wait, pause, lose their connection and crash during leader changes",
    profile: {
      link: healthyLink,
      clockDrift: 0,
      leaseClients: 3,
      faults: { crash: 4, pause: 3, partition: 3, transfer: 2 },
      meanFaultGapMs: 700,
      meanOperationGapMs: 50,
    },
  },
};
