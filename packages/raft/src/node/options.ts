import { QuorateError, rejectUnknownOptions } from "@quorate/base";
import type { CoreOptions } from "../core/contract.ts";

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
  /** Limit on the total size of the unacknowledged appends per peer. Default: 8 MiB. */
  readonly maxInflightBytes?: number;
  /** Maximum entry data per append. An entry that exceeds this limit is sent on its own. Default: 256 KiB. */
  readonly maxAppendBytes?: number;
  /** Maximum number of uncommitted entries on the leader. Default: 16,384. */
  readonly maxUncommittedEntries?: number;
  /** Limit on the total size of the leader's uncommitted entries. Default: 64 MiB. */
  readonly maxUncommittedBytes?: number;
  /** Maximum number of reads waiting for a read index. Default: 65,536. */
  readonly maxPendingReads?: number;
  /**
   * Maximum size of the cache that keeps applied entries for slow followers. Each entry counts as the size of its data
   * plus 160 bytes. Default: 16 MiB.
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
   * `maxCachedBytes`. Default: the smaller of 16 MiB and `maxCachedBytes`.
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

const defaults: ResolvedRaftOptions = {
  heartbeatMs: 50,
  electionTimeoutMinMs: 150,
  electionTimeoutMaxMs: 300,
  maxInflightAppends: 256,
  maxInflightBytes: 8 * MiB,
  maxAppendBytes: MiB / 4,
  maxUncommittedEntries: 16_384,
  maxUncommittedBytes: 64 * MiB,
  maxPendingReads: 65_536,
  maxCachedBytes: 16 * MiB,
  snapshotEntries: 100_000,
  snapshotBytes: 64 * MiB,
  snapshotGrowthPercent: 50,
  compactionTailEntries: 10_000,
  compactionTailBytes: 16 * MiB,
  snapshotChunkBytes: MiB / 4,
  maxSnapshotBytesPerSecond: 64 * MiB,
  diskStallMs: 2_000,
  maxCommandBytes: 2 * MiB,
  priority: 1,
};

/** Applies the defaults and returns a frozen object. Throws `INVALID_OPTIONS` for invalid or conflicting values. */
export function resolveRaftOptions(options: RaftOptions = {}): ResolvedRaftOptions {
  rejectUnknownOptions(options, { call: "a Raft node", names: defaults });
  const given = withoutUndefined(options);
  const resolved = { ...defaults, ...given };
  if (given.compactionTailBytes === undefined) {
    resolved.compactionTailBytes = Math.min(defaults.compactionTailBytes, resolved.maxCachedBytes);
  }
  for (const [name, value] of Object.entries(resolved)) {
    const least = mayBeZero.has(name) ? 0 : 1;
    if (!Number.isSafeInteger(value) || value < least) {
      throw invalid(`${name} is ${String(value)}, but must be an integer of at least ${least}`);
    }
  }
  validateCombinations(resolved);
  return Object.freeze(resolved);
}

const mayBeZero: ReadonlySet<string> = new Set<keyof RaftOptions>([
  "snapshotGrowthPercent",
  "compactionTailEntries",
  "compactionTailBytes",
]);

function validateCombinations(resolved: ResolvedRaftOptions): void {
  const { heartbeatMs, electionTimeoutMinMs, electionTimeoutMaxMs, priority } = resolved;
  if (priority > maxPriority)
    throw invalid(`priority is ${priority}, but must be between 1 and ${maxPriority}`);
  if (electionTimeoutMinMs >= electionTimeoutMaxMs) {
    throw invalid(
      `electionTimeoutMinMs (${electionTimeoutMinMs}) must be below electionTimeoutMaxMs (${electionTimeoutMaxMs}), ` +
        "because identical timeouts cause split votes",
    );
  }
  if (heartbeatMs * 2 > electionTimeoutMinMs) {
    throw invalid(
      `heartbeatMs (${heartbeatMs}) must be at most half of electionTimeoutMinMs (${electionTimeoutMinMs}): ` +
        "otherwise one late heartbeat deposes a healthy leader",
    );
  }
  const { compactionTailBytes, maxCachedBytes, snapshotChunkBytes } = resolved;
  if (compactionTailBytes > maxCachedBytes) {
    throw invalid(
      `compactionTailBytes (${compactionTailBytes}) must be at most maxCachedBytes (${maxCachedBytes}), ` +
        "because only the sizes of cached entries are known",
    );
  }
  if (snapshotChunkBytes > MiB) {
    throw invalid(
      `snapshotChunkBytes (${snapshotChunkBytes}) must be at most ${MiB}, because larger chunks delay other messages`,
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

function withoutUndefined(options: RaftOptions): RaftOptions {
  return Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_OPTIONS", `${message}.`);
}
