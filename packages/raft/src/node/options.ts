import { invalidArgument, QuorateError } from "@quorate/base";
import { integer, type OptionSet, optionSet, parseOptions, withDefault } from "@quorate/base/options";
import type { CoreOptions } from "../core/contract.ts";
import type { MachinePort } from "../ports/index.ts";

/** Tuning options of a node. Durations are in milliseconds and sizes in bytes. */
export interface RaftOptions {
  /** Interval between the leader's heartbeats. Default: 50. */
  readonly heartbeatMs?: number;
  /** The inclusive lower bound of the random election timeout. Default: 150, as in the Raft paper. */
  readonly electionTimeoutMinMs?: number;
  /** The exclusive upper bound of the random election timeout. Default: 300, as in the Raft paper. */
  readonly electionTimeoutMaxMs?: number;
  /** Maximum number of unacknowledged appends per peer. Default: 256. */
  readonly maxInflightAppends?: number;
  /** Limit on the total size of the unacknowledged appends per peer. Default: 2 MiB. */
  readonly maxInflightBytes?: number;
  /** Maximum entry data per append. An entry that exceeds this limit is sent on its own. Default: 256 KiB. */
  readonly maxAppendBytes?: number;
  /** Maximum number of uncommitted entries on the leader. Default: 16,384. */
  readonly maxUncommittedEntries?: number;
  /** Limit on the total size of the leader's uncommitted entries. Default: 16 MiB. */
  readonly maxUncommittedBytes?: number;
  /** Maximum number of reads waiting for a read index. Default: 65,536. */
  readonly maxPendingReads?: number;
  /**
   * Maximum size of the cache that keeps applied entries for slow followers. Each entry counts as the size of its data
   * plus 160 bytes. Default: 4 MiB.
   */
  readonly maxCachedBytes?: number;
  /** A snapshot is taken once this many entries have been applied since the previous snapshot. Default: 100,000. */
  readonly snapshotEntries?: number;
  /** A snapshot is also taken once this many bytes have been applied since the previous snapshot. Default: 64 MiB. */
  readonly snapshotBytes?: number;
  /**
   * The minimum log growth between two snapshots, as a percentage of the previous snapshot's size. This prevents a
   * large state from being rewritten too often. Each voter multiplies the value by a different factor between 1 and 2,
   * so that the voters take snapshots at different times. Use 0 to disable this minimum. Default: 50.
   */
  readonly snapshotGrowthPercent?: number;
  /**
   * Compaction keeps some of the entries that the newest snapshot covers, because slow followers may need them. This is
   * the maximum number of such entries. Default: 10,000.
   */
  readonly compactionTailEntries?: number;
  /**
   * Maximum total size of the entries that compaction keeps for slow followers. Bytes are counted as for
   * `maxCachedBytes`. Default: 4 MiB.
   */
  readonly compactionTailBytes?: number;
  /** Snapshot bytes per message. Default: 256 KiB. */
  readonly snapshotChunkBytes?: number;
  /** Rate limit for sending a snapshot to one peer. Default: 64 MiB per second. */
  readonly maxSnapshotBytesPerSecond?: number;
  /**
   * If a disk write takes longer than this, the leader transfers leadership to a voter that has durably stored more
   * entries than the leader. Default: 2,000.
   */
  readonly diskStallMs?: number;
  /** Maximum size of a command for `propose`. Default: 2 MiB. */
  readonly maxCommandBytes?: number;
  /**
   * Leader priority, from 1 to 100. A leader transfers leadership to a reachable, up-to-date voter with a
   * higher priority. Elections ignore priorities. Default: 1.
   */
  readonly priority?: number;
}

export type ResolvedRaftOptions = Readonly<Required<RaftOptions>>;

const MiB = 1_048_576;
/** The highest priority of a node; 1 is the lowest. */
export const maxPriority = 100;

const positive = (byDefault: number) => withDefault(integer(1), byDefault);

export const raftOptions: OptionSet<RaftOptions, keyof RaftOptions> = optionSet({
  heartbeatMs: positive(50),
  electionTimeoutMinMs: positive(150),
  electionTimeoutMaxMs: positive(300),
  maxInflightAppends: positive(256),
  maxInflightBytes: positive(2 * MiB),
  maxAppendBytes: positive(MiB / 4),
  maxUncommittedEntries: positive(16_384),
  maxUncommittedBytes: positive(16 * MiB),
  maxPendingReads: positive(65_536),
  maxCachedBytes: positive(4 * MiB),
  snapshotEntries: positive(100_000),
  snapshotBytes: positive(64 * MiB),
  snapshotGrowthPercent: withDefault(integer(0), 50),
  compactionTailEntries: withDefault(integer(0), 10_000),
  compactionTailBytes: withDefault(integer(0), 4 * MiB),
  // Larger chunks would delay other messages.
  snapshotChunkBytes: withDefault(integer(1, MiB), MiB / 4),
  maxSnapshotBytesPerSecond: positive(64 * MiB),
  diskStallMs: positive(2_000),
  maxCommandBytes: positive(2 * MiB),
  priority: withDefault(integer(1, maxPriority), 1),
});

/** Applies the defaults and returns a frozen object. Throws `INVALID_ARGUMENT` for invalid or conflicting values. */
export function resolveRaftOptions(options?: RaftOptions): ResolvedRaftOptions {
  const resolved = parseOptions(raftOptions, options, "a Raft node");
  validateCombinations(resolved);
  return Object.freeze(resolved);
}

/** Returns true if one late heartbeat would start an election. */
export function isHeartbeatTooSlow(heartbeatMs: number, electionTimeoutMinMs: number): boolean {
  return 2 * heartbeatMs > electionTimeoutMinMs;
}

function validateCombinations(resolved: ResolvedRaftOptions): void {
  const { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs } = resolved;
  if (electionTimeoutMinMs >= electionTimeoutMaxMs) {
    throw invalidArgument(
      `electionTimeoutMinMs (${electionTimeoutMinMs}) must be below electionTimeoutMaxMs (${electionTimeoutMaxMs}), ` +
        "because identical timeouts cause split votes",
    );
  }
  if (isHeartbeatTooSlow(heartbeatMs, electionTimeoutMinMs)) {
    throw invalidArgument(
      `heartbeatMs (${heartbeatMs}) must be at most half of electionTimeoutMinMs (${electionTimeoutMinMs}): ` +
        "otherwise one late heartbeat deposes a healthy leader",
    );
  }
}

export function coreOptions(
  options: ResolvedRaftOptions,
  self: CoreOptions["self"],
  seed: number,
): CoreOptions {
  const { maxCommandBytes, snapshotEntries, snapshotBytes, snapshotGrowthPercent, priority, ...rest } =
    options;
  return Object.freeze({ ...rest, self, seed });
}

/** Returns the error for a command that is too large, or that the state machine refuses. */
export function commandRefusal(
  data: Uint8Array,
  { maxCommandBytes }: ResolvedRaftOptions,
  machine: MachinePort<unknown>,
): QuorateError | undefined {
  if (data.byteLength > maxCommandBytes) {
    return new QuorateError(
      "TOO_LARGE",
      `The command has ${data.byteLength} bytes, but the limit is ${maxCommandBytes}.`,
    );
  }
  const problem = machine.validate?.(data);
  return problem === undefined ? undefined : invalidArgument(problem);
}
