import type { MemberPhase, SnapshotPhase } from "../invariants/history.ts";

/**
 * A fault as plain data. Injecting a fault involves no random choice, so a list of faults can be saved and
 * replayed.
 */
export type Fault =
  | NetworkFault
  | ProcessFault
  | DiskFault
  | ClockFault
  | TransferFault
  | MembershipFault
  | DeploymentFault;

/** A directed path between two hosts. */
export type Path = readonly [from: string, to: string];

export type NetworkFault =
  /** Cuts all paths between different groups. A single group is cut off from all other nodes and clients. */
  | { readonly kind: "partition"; readonly groups: readonly (readonly string[])[]; readonly forMs: number }
  /** Cuts the directed paths in `cuts`. `shape` is only a label. */
  | {
      readonly kind: "partition";
      readonly shape?: PartitionShape;
      readonly cuts: readonly Path[];
      readonly forMs: number;
    }
  | {
      readonly kind: "lossyPath";
      readonly from: string;
      readonly to: string;
      readonly loss: number;
      readonly forMs: number;
    }
  /** Limits the bandwidth of each connection to or from a node or a client, in each direction. */
  | {
      readonly kind: "slowLink";
      readonly node: string;
      readonly bytesPerSecond: number;
      readonly forMs: number;
    }
  /** Holds back all frames on the path, then delivers them. No frame is lost. */
  | { readonly kind: "clog"; readonly from: string; readonly to: string; readonly forMs: number }
  /**
   * FoundationDB's swizzle-clogging. During the first half of `forMs`, clogs the paths in `stops` one by one. During
   * the second half, unclogs the paths in `releases` one by one.
   */
  | {
      readonly kind: "swizzleClog";
      readonly stops: readonly Path[];
      readonly releases: readonly Path[];
      readonly forMs: number;
    }
  /** Cuts the paths immediately, then alternately heals and cuts them. `gapsMs` lists the delays between changes. */
  | {
      readonly kind: "flapping";
      readonly paths: readonly Path[];
      readonly gapsMs: readonly number[];
      readonly forMs: number;
    }
  /** Cuts the node off from all clients. Clients can still reach the other nodes. */
  | {
      readonly kind: "clientCut";
      readonly node: string;
      readonly lost: ClientCutDirection;
      readonly forMs: number;
    };

export type ProcessFault =
  /**
   * Simulates SIGKILL, or a power cut if `silent` is true. If `whenWriting` is true, the crash happens during the next
   * disk write.
   */
  | {
      readonly kind: "crash";
      readonly node: string;
      readonly silent?: boolean;
      readonly whenWriting?: boolean;
      /**
       * Crashes after a write that this method of a custom state machine makes to its `disk`. For `restore`, the node
       * also crashes at once, so that it falls behind and needs a snapshot.
       */
      readonly inMachine?: "apply" | "restore";
      readonly forMs: number;
    }
  /** Crashes all nodes at the same instant. */
  | { readonly kind: "crashAll"; readonly silent?: boolean; readonly forMs: number }
  | { readonly kind: "pause"; readonly node: string; readonly timersFirst?: boolean; readonly forMs: number }
  /**
   * Kills the process after `calls` interactions (events or port calls), so a crash can happen at any
   * `await`. If the node is down, counting begins when the node next starts.
   */
  | {
      readonly kind: "crashAtCall";
      readonly node: string;
      readonly calls: number;
      readonly silent?: boolean;
      readonly forMs: number;
    }
  /** Waits until any node enters the snapshot phase `phase`, then kills that node after `calls` more interactions. */
  | {
      readonly kind: "crashAtSnapshot";
      readonly phase: SnapshotPhase;
      readonly calls: number;
      readonly silent?: boolean;
      readonly forMs: number;
    }
  /** Starves the process of CPU: each event takes `eventMs` and delays the next one. */
  | { readonly kind: "starvation"; readonly node: string; readonly eventMs: number; readonly forMs: number }
  /** Kills the node and restarts it after `forMs`. The node uses the given timeouts for the rest of the run. */
  | {
      readonly kind: "changedTimeouts";
      readonly node: string;
      readonly heartbeatMs: number;
      readonly electionTimeoutMs: { readonly min: number; readonly max: number };
      readonly forMs: number;
    };

export type ClockFault =
  /** The node's clock runs `rate` times as fast as true time. */
  | { readonly kind: "clockRate"; readonly node: string; readonly rate: number; readonly forMs: number }
  /** The node's clock jumps forward by `forMs`. */
  | { readonly kind: "clockBump"; readonly node: string; readonly forMs: number }
  /** Suspends the machine. The monotonic clock stops, but the boot clock keeps running. */
  | { readonly kind: "suspend"; readonly node: string; readonly forMs: number };

export type DiskFault =
  | {
      readonly kind: "slowDisk";
      readonly node: string;
      readonly meanLatencyMs: number;
      readonly forMs: number;
    }
  | { readonly kind: "hangingDisk"; readonly node: string; readonly forMs: number }
  /** Fails the node's next write. The process must stop, and is restarted after `forMs`. */
  | { readonly kind: "diskError"; readonly node: string; readonly forMs: number }
  /** Kills the node and deletes a range of its batches. `from` and `to` are in thousandths of the batch count. */
  | {
      readonly kind: "rot";
      readonly node: string;
      readonly from: number;
      readonly to: number;
      readonly forMs: number;
    }
  /**
   * Kills the node and flips a bit in its newest snapshot. Does nothing if the node would be unable to restart without
   * that snapshot.
   */
  | { readonly kind: "rotSnapshot"; readonly node: string; readonly at: number; readonly forMs: number }
  /** Kills the node and restarts it with an empty directory. */
  | { readonly kind: "wipe"; readonly node: string; readonly forMs: number }
  /**
   * Makes writes fail with ENOSPC for `forMs`. If the node has stopped, it is restarted after half of `forMs`, and
   * again when space is available.
   */
  | { readonly kind: "fullDisk"; readonly node: string; readonly forMs: number }
  | {
      readonly kind: "slowReads";
      readonly node: string;
      readonly meanLatencyMs: number;
      readonly forMs: number;
    }
  /**
   * Restarts the node with a copy of another node's directory. `from` names the other node. The node gets its own
   * directory back after `forMs`.
   */
  | { readonly kind: "foreignDisk"; readonly node: string; readonly from: string; readonly forMs: number }
  /**
   * Copies the node's directory and restarts the node. After `forMs`, restarts the node again from the copy. This
   * second restart happens only if all peers have durably recorded the first restart. A peer without that record could
   * not detect the rollback. The other nodes must also be intact, and form a quorum.
   */
  | { readonly kind: "olderDisk"; readonly node: string; readonly forMs: number };

export type TransferFault =
  /**
   * Requests `times` leadership transfers within `forMs`. `target` can name the leader, a node that is down, an unknown
   * node or any other node. If `target` is empty, the leader chooses its successor.
   */
  { readonly kind: "transfer"; readonly target: string; readonly times: number; readonly forMs: number };

/** What process managers and operators do to the hosts of a cluster that runs autopilot. */
export type DeploymentFault =
  /**
   * Stops `nodes` gracefully, in order and `gapMs` apart. If `leaves` is true, they leave the cluster. Each node starts
   * again `forMs` after it was asked to stop.
   */
  | {
      readonly kind: "scaleDown";
      readonly nodes: readonly string[];
      readonly gapMs: number;
      readonly leaves?: boolean;
      readonly forMs: number;
    }
  /**
   * Replaces one host, provided that the other hosts remain a quorum. If `removes` is true, an operator first removes
   * the member, and the host is replaced after `forMs`.
   */
  | ({ readonly kind: "replaceHost"; readonly node: string; readonly removes?: boolean } & HostReplacement)
  /** Replaces all `nodes` at once, even if that loses the cluster. */
  | ({ readonly kind: "loseVoters"; readonly nodes: readonly string[] } & HostReplacement);

/** A host disappears, and a host with the same options and an empty disk starts after `forMs`. */
export interface HostReplacement {
  /** If true, peers do not see the connections of the old host close. */
  readonly silent?: boolean;
  /** How long after its start the new host can be reached at its address. */
  readonly unreachableMs: number;
  /** If not 0, the new host is cut off from the remaining hosts until this long after its address works. */
  readonly isolatedMs: number;
  readonly forMs: number;
}

export interface MembershipFault {
  /**
   * Changes the membership in one request to the leader. A request with several steps creates a joint configuration.
   * New and wiped nodes start after `forMs` and send their own join requests.
   */
  readonly kind: "member";
  readonly steps: readonly MemberStep[];
  /** Kills the leader in this phase of the resulting joint change, and restarts that node after `forMs`. */
  readonly crashAt: MemberPhase | "never";
  readonly forMs: number;
}

/**
 * One step of a membership change.
 * - `add` adds a voter, and `addLearner` adds a permanent learner.
 * - `replace` removes the member named in `of` and adds `node` in its place.
 * - `rejoin` wipes the node. The node then joins as a new member, which replaces its old incarnation.
 * - `rejoinAfterRefusal` is like `rejoin`, but the wiped node first tries to bootstrap and is refused.
 */
export type MemberStep =
  | { readonly action: SingleNodeAction; readonly node: string }
  | { readonly action: "replace"; readonly node: string; readonly of: string };

export const singleNodeActions = [
  "add",
  "addLearner",
  "remove",
  "demote",
  "promote",
  "rejoin",
  "rejoinAfterRefusal",
] as const;

export type SingleNodeAction = (typeof singleNodeActions)[number];

export type FaultKind = Fault["kind"];

export type FaultOf<Kind extends FaultKind> = Extract<Fault, { readonly kind: Kind }>;

export const clientCutDirections = ["requests", "replies", "both"] as const;

export type ClientCutDirection = (typeof clientCutDirections)[number];

export const partitionShapes = [
  "halves",
  "isolated",
  "leader out only",
  "leader in only",
  "bridge",
  "ring",
  "chain",
  "one way",
] as const;

export type PartitionShape = (typeof partitionShapes)[number];

/** A fault and its injection time, in virtual milliseconds from the start. */
export interface ScheduledFault {
  readonly atMs: number;
  readonly fault: Fault;
}

/** A fault whose target and duration are chosen from `seed` at `atMs`. It is skipped if no target is safe then. */
export interface RandomFault {
  readonly atMs: number;
  readonly kind: FaultKind;
  readonly seed: number;
}

/** The faults in which `forMs` times a step, so that they cannot last until they are healed. */
export const timedKinds = [
  "clockBump",
  "flapping",
  "member",
  "olderDisk",
  "replaceHost",
  "swizzleClog",
  "transfer",
] as const;

type Lasting<Each> =
  Each extends FaultOf<(typeof timedKinds)[number]>
    ? Each
    : Omit<Each, "forMs"> & { readonly forMs?: number };

/** A fault for `world.inject`. Without `forMs`, it lasts until it is healed. */
export type ScriptedFault = Lasting<Fault>;

/** The fault kinds that need autopilot. */
export const deploymentKinds: readonly FaultKind[] = ["scaleDown", "replaceHost", "loseVoters"];

/** A short description of each fault kind, for `quorate sim --list`. */
export const faultKinds: Readonly<Record<FaultKind, string>> = {
  partition: "paths between nodes are cut: halves, isolated node, bridge, ring, chain or one way",
  lossyPath: "one path loses a share of its frames",
  slowLink: "the connections of one host have little bandwidth",
  clog: "a path holds back all frames, then delivers them",
  swizzleClog: "paths are clogged one after the other and released in another order",
  flapping: "paths are repeatedly cut and healed",
  clientCut: "requests, replies or both are lost between a node and its clients",
  crash: "a process is killed or loses power, optionally during a write",
  crashAll: "all processes crash at once",
  crashAtCall: "a process crashes at its nth event or port call, which can be at any await",
  crashAtSnapshot: "a process crashes while taking, receiving or installing a snapshot",
  starvation: "a process is starved of CPU, which delays its events",
  changedTimeouts: "a node restarts with different timeouts",
  clockRate: "a node's clock runs faster or slower",
  clockBump: "a node's clock jumps forward",
  suspend: "a machine is suspended, which stops its monotonic clock",
  pause: "a process is paused, then resumed",
  slowDisk: "disk writes are slow",
  hangingDisk: "disk writes block until the fault ends",
  fullDisk: "writes fail with ENOSPC until there is space again",
  slowReads: "disk reads are slow",
  foreignDisk: "a node starts with another node's directory and must refuse to open it",
  olderDisk: "a node starts with an older copy of its directory, and its peers must refuse the node",
  diskError: "the next write fails with EIO",
  rot: "a node loses durable writes between restarts",
  rotSnapshot: "a node's newest snapshot is corrupted, so the node must use the previous snapshot",
  transfer: "a leadership transfer to a healthy, lagging, stopped or unknown node, or to the leader",
  member: "members are added, removed, promoted, demoted or replaced, optionally with a leader crash",
  wipe: "a node restarts with an empty directory",
  scaleDown: "nodes stop gracefully in any order, optionally leaving the cluster, and start again later",
  replaceHost:
    "a host is replaced by an empty one, optionally after a removal or with an address that works late",
  loseVoters: "most or all voters, or all listed nodes, are replaced by empty hosts at once",
};

export type ReplacementKind = "restoreBackup" | "rebuildCluster" | "wipeCluster";

/** Faults that replace the whole cluster while its clients keep running. See `Profile.replacements`. */
export const replacementKinds: Readonly<Record<ReplacementKind, string>> = {
  restoreBackup: "all nodes are destroyed, and a backup is restored at the same addresses",
  rebuildCluster: "all nodes stop, and a new cluster is rebuilt from the directory of one node",
  wipeCluster: "all nodes lose their disks and bootstrap an empty cluster",
};
