/**
 * Refuses growth while the disk of a voter is low on space.
 *
 * The leader refuses a command before it enters the log. The state machine could not do that, because a rejected entry
 * would still use disk space on every member. No result depends on a disk, so the state machine stays deterministic.
 */
import { QuorateError } from "@quorate/base";
import type { Proposal } from "@quorate/protocol";
import { hasQuorum, type LowDisk, type NodeStatus, nodeIdOf, type RaftNode } from "@quorate/raft";
import { changedAcquisitionOf, closedSessionOf, type StoreState } from "../../machine/index.ts";
import { traitsOf } from "../costs/table.ts";

/** A larger proposal is refused even if it adds nothing to the store, because it makes the log grow. */
const maxSmallWriteBytes = 16_384;
/** A finishing command may have no effect, so only this many are admitted for each session or acquisition. */
const maxFinishingAttempts = 8;
const finishingAttempts = new WeakMap<object, number>();

const remedy =
  "Free space or enlarge the volume, or delete keys and then call cluster.compact() or lower historyBytes.";
const lastRemedy = "Free space or enlarge the volume.";

/** Returns the error for a proposal of `bytes` that the disks have no room for. */
export function diskRefusal(
  store: StoreState,
  node: Pick<RaftNode<unknown>, "lowDisks" | "status">,
  proposal: Proposal,
  bytes: number,
): QuorateError | undefined {
  const lowDisks = node.lowDisks();
  if (lowDisks.length === 0) return undefined;
  const { command } = proposal;
  const { finishes, growth: growthOf } = traitsOf(command.kind);
  const exhausted = lowDisks.filter(({ level }) => level === "exhausted");
  if (exhausted.length > 0 && !hasQuorumWithout(node.status(), exhausted)) {
    const target = finishes
      ? (closedSessionOf(store, command) ?? changedAcquisitionOf(store, proposal))
      : undefined;
    const attempts = (target && finishingAttempts.get(target)) ?? 0;
    if (target === undefined || attempts >= maxFinishingAttempts) {
      return new QuorateError("QUOTA_EXCEEDED", refusalMessage("all writes", exhausted, lastRemedy));
    }
    if (node.status().role === "leader") finishingAttempts.set(target, attempts + 1);
  }
  // Writes that keep the size of the store still fill the history, so they stop at the level `full`.
  const maxGrowth = lowDisks.every(({ level }) => level === "low") ? 0 : -1;
  const growth = growthOf(store, command, bytes);
  if (bytes <= maxSmallWriteBytes && (growth === undefined || growth <= maxGrowth)) return undefined;
  return new QuorateError("QUOTA_EXCEEDED", lowDiskMessage(lowDisks));
}

export function lowDiskMessage(disks: readonly LowDisk[]): string {
  return refusalMessage("writes that add data", disks, remedy);
}

function refusalMessage(what: string, disks: readonly LowDisk[], advice: string): string {
  const names = disks.map(({ member }) => nodeIdOf(member)).join(", ");
  return `The cluster refuses ${what}, because disk space is low on ${names}. ${advice}`;
}

/** If the cluster can do without the voters whose disks are about to fill, its leases matter more than they do. */
function hasQuorumWithout({ configuration, member, peers }: NodeStatus, disks: readonly LowDisk[]): boolean {
  const others = new Set([member, ...peers.filter((peer) => peer.connected).map((peer) => peer.member)]);
  for (const disk of disks) others.delete(disk.member);
  return configuration !== undefined && hasQuorum(configuration, (id) => others.has(id));
}

/** Returns a warning if this node's disk is running out of space. */
export function diskWarning({ disk, standing }: NodeStatus): string | undefined {
  if (disk === undefined || disk.level === "ok") return undefined;
  const consequence =
    standing !== "voter"
      ? "The node stops if the disk fills."
      : `The cluster ${disk.level === "tight" ? "will soon refuse" : "refuses"} writes that add data.`;
  const free = Math.floor(disk.freeBytes / 1_048_576);
  const needed = Math.ceil(disk.neededBytes / 1_048_576);
  return `Disk space is low: ${free} MiB is free, and the next snapshot and the log need ${needed} MiB. ${consequence} ${disk.level === "exhausted" ? lastRemedy : remedy}`;
}
