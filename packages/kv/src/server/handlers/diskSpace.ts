/**
 * Refuses growth while the disk of a voter is low on space.
 *
 * The leader refuses a command before it enters the log. The state machine could not do that, because a rejected entry
 * would still use disk space on every member. No result depends on a disk, so the state machine stays deterministic.
 */
import { QuorateError, unreachable } from "@quorate/base";
import {
  allOps,
  type ByteString,
  type Command,
  type Proposal,
  pairOverheadBytes,
  type TransactionOp,
} from "@quorate/protocol";
import { hasQuorum, type LowDisk, type NodeStatus, nodeIdOf, type RaftNode } from "@quorate/raft";
import { type StoreState, targetOf } from "../../machine/index.ts";

/** A larger proposal is refused even if it adds nothing to the store, because it makes the log grow. */
const maxSmallWriteBytes = 16_384;
/** An attached key with a value up to this size counts as a lease, because etcd's locks and elections use such keys. */
const maxLockValueBytes = 1_024;
/** Other commands count as growth above this size, which fits a lease's name, its holder and 1 KiB of data. */
const maxSmallCommandBytes = 2_048;
/** These commands finish what an earlier command began, so they end by themselves once all others are refused. */
const finishing: ReadonlySet<Command["kind"]> = new Set([
  "claimLease",
  "cancelAcquire",
  "releaseLease",
  "loseLease",
  "closeSession",
  "forceCloseSession",
  "closeAliasedSession",
]);
/** A finishing command may have no effect, so only this many are admitted for each session or acquisition. */
const maxFinishingAttempts = 8;
const finishingAttempts = new WeakMap<object, number>();

const remedy =
  "Free space or enlarge the volume, or delete keys and then call kv.compact() or lower historyBytes.";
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
  const refusal = (what: string, disks: readonly LowDisk[], advice: string): QuorateError => {
    const names = disks.map(({ member }) => nodeIdOf(member)).join(", ");
    const message = `The cluster refuses ${what}, because disk space is low on ${names}. ${advice}`;
    return new QuorateError("QUOTA_EXCEEDED", message);
  };
  const exhausted = lowDisks.filter(({ level }) => level === "exhausted");
  if (exhausted.length > 0 && !hasQuorumWithout(node.status(), exhausted)) {
    const target = finishing.has(command.kind) ? targetOf(store, proposal) : undefined;
    const attempts = (target && finishingAttempts.get(target)) ?? 0;
    if (target === undefined || attempts >= maxFinishingAttempts)
      return refusal("all writes", exhausted, lastRemedy);
    if (node.status().role === "leader") finishingAttempts.set(target, attempts + 1);
  }
  // Writes that keep the size of the store still fill the history, so they stop at the level `full`.
  const maxGrowth = lowDisks.every(({ level }) => level === "low") ? 0 : -1;
  const growth = growthOf(store, command, bytes);
  if (bytes <= maxSmallWriteBytes && (growth === undefined || growth <= maxGrowth)) return undefined;
  return refusal("writes that add data", lowDisks, remedy);
}

/** If the cluster can do without the voters whose disks are about to fill, its leases matter more than they do. */
function hasQuorumWithout({ configuration, member, peers }: NodeStatus, disks: readonly LowDisk[]): boolean {
  const others = new Set([member, ...peers.filter((peer) => peer.connected).map((peer) => peer.member)]);
  for (const disk of disks) others.delete(disk.member);
  return configuration !== undefined && hasQuorum(configuration, (id) => others.has(id));
}

/** Returns a warning if this node's disk is running out of space. */
export function diskWarning({ disk, membership }: NodeStatus): string | undefined {
  if (disk === undefined || disk.level === "ok") return undefined;
  const consequence =
    membership !== "voter"
      ? "The node stops if the disk fills."
      : `The cluster ${disk.level === "tight" ? "will soon refuse" : "refuses"} writes that add data.`;
  const free = Math.floor(disk.freeBytes / 1_048_576);
  const needed = Math.ceil(disk.neededBytes / 1_048_576);
  return `Disk space is low: ${free} MiB is free, and the next snapshot and the log need ${needed} MiB. ${consequence} ${disk.level === "exhausted" ? lastRemedy : remedy}`;
}

/** Estimates how many bytes a command adds to the store. Returns undefined if the command stores next to nothing. */
function growthOf(store: StoreState, command: Command, bytes: number): number | undefined {
  if (command.kind === "put") return growthOfPut(store, command, command.attached === true);
  if (command.kind === "delete") return undefined;
  if (command.kind === "sendMessage") return bytes;
  if (command.kind !== "transaction") {
    if (bytes > maxSmallCommandBytes) return bytes;
    // The effect of a machine's command is unknown, and only such a command can shrink the machine's state.
    return command.kind === "machineCommand" ? 0 : undefined;
  }
  const stores = allOps(command).some(({ kind }) => kind === "put" || kind === "increment");
  return stores ? growthOfOp(store, command) : undefined;
}

function growthOfOp(store: StoreState, op: TransactionOp): number {
  switch (op.kind) {
    case "put":
      if (op.keepValue) return 0;
      return growthOfPut(store, op, op.attached === true || op.alias !== undefined);
    case "increment":
      return sizeOf(store, op.key) > 0 ? 0 : pairOverheadBytes;
    case "delete":
      return -sizeOf(store, op.key);
    case "transaction": {
      // The compares may have either result when the entry is applied. Take the worse of the branches that write.
      const sums = [op.onSuccess, op.onFailure]
        .filter((ops) => ops.some(({ kind }) => kind !== "get" && kind !== "list"))
        .map((ops) => ops.reduce((sum, each) => sum + growthOfOp(store, each), 0));
      return sums.length === 0 ? 0 : Math.max(...sums);
    }
    case "deleteRange":
    case "get":
    case "list":
      return 0;
    default:
      return unreachable(op);
  }
}

function growthOfPut(
  store: StoreState,
  put: { readonly key: ByteString; readonly value: Uint8Array; readonly sequential?: true | undefined },
  isAttached: boolean,
): number {
  const growth = pairOverheadBytes + put.value.length - (put.sequential ? 0 : sizeOf(store, put.key));
  return isAttached && put.value.length <= maxLockValueBytes ? Math.min(0, growth) : growth;
}

/** Ignores the length of the key, so that moving a value to another key is not growth. */
function sizeOf(store: StoreState, key: ByteString): number {
  const pair = store.pairs.record(key);
  return pair === undefined ? 0 : pairOverheadBytes + pair.value.length;
}
