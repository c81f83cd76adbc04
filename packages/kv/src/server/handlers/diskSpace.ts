/**
 * Refuses growth while the disk of a voter is low on space.
 *
 * The leader refuses a command before it enters the log. The state machine could not do that, because a rejected entry
 * would still use disk space on every member. No result depends on a disk, so the state machine stays deterministic.
 */
import { QuorateError } from "@quorate/base";
import { type Proposal, warningOf } from "@quorate/protocol";
import { hasQuorum, type LocalStatus, type LowDisk, nodeIdOf, type RaftNode } from "@quorate/raft";
import { changedAcquisitionOf, closedSessionOf, type StoreState } from "../../machine/index.ts";
import { traitsOf } from "../costs/table.ts";

/** A larger proposal is refused even if it adds nothing to the store, because it makes the log grow. */
const maxSmallWriteBytes = 16_384;
/** A finishing command may have no effect, so only this many are admitted for each session or acquisition. */
const maxFinishingAttempts = 8;
const finishingAttempts = new WeakMap<object, number>();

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
      return refusal(exhausted, true);
    }
    if (node.status().role === "leader") finishingAttempts.set(target, attempts + 1);
  }
  // Writes that keep the size of the store still fill the history, so they stop at the level `full`.
  const maxGrowth = lowDisks.every(({ level }) => level === "low") ? 0 : -1;
  const growth = growthOf(store, command, bytes);
  if (bytes <= maxSmallWriteBytes && (growth === undefined || growth <= maxGrowth)) return undefined;
  return refusal(lowDisks, false);
}

function refusal(disks: readonly LowDisk[], refusesAll: boolean): QuorateError {
  const lowDisks = disks.map(({ member }) => nodeIdOf(member));
  return new QuorateError(
    "QUOTA_EXCEEDED",
    warningOf({ code: "WRITES_REFUSED", lowDisks, refusesAll }).message,
  );
}

/** If the cluster can do without the voters whose disks are about to fill, its leases matter more than they do. */
function hasQuorumWithout({ configuration, member, peers }: LocalStatus, disks: readonly LowDisk[]): boolean {
  const others = new Set([member, ...peers.filter((peer) => peer.connected).map((peer) => peer.member)]);
  for (const disk of disks) others.delete(disk.member);
  return configuration !== undefined && hasQuorum(configuration, (id) => others.has(id));
}
