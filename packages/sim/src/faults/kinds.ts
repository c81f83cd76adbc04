/** A short description of each fault kind, for `quorate sim --list`. */
import type { FaultKind } from "./fault.ts";

export const faultKinds: Readonly<Record<FaultKind, string>> = {
  partition: "paths between nodes are cut: halves, isolated node, bridge, ring, chain or one way",
  lossyPath: "one path loses a share of its frames",
  clog: "a path holds back all frames, then delivers them",
  swizzleClog: "paths are clogged one after the other and released in another order",
  flapping: "paths are repeatedly cut and healed",
  clientCut: "a node and its clients lose requests, replies or both",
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
  foreignDisk: "a node starts with another node's directory and must refuse it",
  olderDisk: "a node starts with an older copy of its directory and must be refused",
  diskError: "the next write fails with EIO",
  rot: "a node loses durable writes between restarts",
  rotSnapshot: "a node's newest snapshot is corrupted, so it must use the previous one",
  transfer: "a leadership transfer to a healthy, lagging, stopped or unknown node, or to the leader",
  member: "members are added, removed, promoted, demoted or replaced, optionally with a leader crash",
  wipe: "a node restarts with an empty directory",
};

export type ReplacementKind = "restoreBackup" | "recoverCluster" | "wipeCluster";

/** Faults that replace the whole cluster while its clients keep running. See `Profile.replacements`. */
export const replacementKinds: Readonly<Record<ReplacementKind, string>> = {
  restoreBackup: "all nodes are destroyed, and a backup is restored at the same addresses",
  recoverCluster: "all nodes stop, and a new cluster is recovered from the directory of one node",
  wipeCluster: "all nodes lose their disks and bootstrap an empty cluster",
};
