/** The options of Raft that `join()` and `startNode()` share. */
import { invalidArgument, millisecondsFormat, type TextFormat } from "@quorate/base";
import {
  durationSetting,
  type Entries,
  integer,
  optionSet,
  type Parsed,
  required,
  setting,
  sizeSetting,
  withDefault,
} from "@quorate/base/options";
import { type RaftOptions, raftOptions } from "@quorate/raft/options";

export interface TuningOptions {
  /** The interval between the leader's heartbeats. At most half of `electionTimeoutMs.min`. Default 50. */
  readonly heartbeatMs?: number;
  /** Each election timeout is chosen at random from [min, max). Default 150 to 300. */
  readonly electionTimeoutMs?: { readonly min: number; readonly max: number };
  /**
   * The node's priority for leadership, from 1 to 100. The leader transfers leadership to a reachable, up-to-date node
   * of higher priority. Default 1.
   */
  readonly priority?: number;
  /**
   * If a disk write on the leader takes longer than this, leadership moves to a node that has persisted more log
   * entries. Any node with such a write is not ready. Default 2,000.
   */
  readonly diskStallMs?: number;
  /**
   * Controls snapshots and log compaction. The defaults suit most applications. A snapshot is not taken before the new
   * entries reach half the size of the last snapshot. Voters stagger their snapshots in name order.
   */
  readonly snapshots?: SnapshotOptions;
}

export interface SnapshotOptions {
  /** Takes a snapshot after this many log entries. Default 100,000. */
  readonly everyEntries?: number | undefined;
  /** Takes a snapshot after this many bytes of log entries. Default 64 MiB. */
  readonly everyBytes?: number | undefined;
  /**
   * The number of entries that compaction keeps for slow followers. Entries since the previous snapshot are always
   * kept. Default 10,000.
   */
  readonly trailingEntries?: number | undefined;
  /** The rate limit for sending a snapshot to a follower. Default 64 MiB per second. */
  readonly maxBytesPerSecond?: number | undefined;
}

/** The options with their defaults. */
export type TuningSettings = Parsed<TuningOptions, keyof TuningOptions> & {
  readonly snapshots: Parsed<SnapshotOptions, keyof SnapshotOptions>;
};

const raft = raftOptions.entries;
const rangeFormat: TextFormat = {
  expected: "a range such as 150-300 or 1s-2s",
  parse(value) {
    const [min, max, ...rest] = value.split("-").map(millisecondsFormat.parse);
    // In `1-2s`, the unit may or may not apply to the first number.
    const isMixed = /^[\d\s]+-.*(?<!m)s/i.test(value);
    return min === undefined || max === undefined || rest.length > 0 || isMixed ? undefined : { min, max };
  },
};
const timeoutRange = optionSet<{ min: number; max: number }>({
  min: required(integer(1)),
  max: required(integer(1)),
});
const snapshots = optionSet<SnapshotOptions>({
  everyEntries: setting(raft.snapshotEntries),
  everyBytes: sizeSetting(raft.snapshotBytes),
  trailingEntries: setting(raft.compactionTailEntries),
  maxBytesPerSecond: sizeSetting(raft.maxSnapshotBytesPerSecond),
});

export const tuning: Entries<TuningOptions, keyof TuningOptions> = {
  heartbeatMs: durationSetting(raft.heartbeatMs),
  electionTimeoutMs: setting({ ...withDefault(timeoutRange, { min: 150, max: 300 }), format: rangeFormat }),
  priority: setting(
    raft.priority,
    "--priority N",
    "leadership priority, 1 to 100; higher is preferred (default: 1)",
  ),
  diskStallMs: raft.diskStallMs,
  snapshots: withDefault(snapshots, {}),
};

/** The options as the Raft node names them. */
export type ResolvedTuning = RaftOptions &
  Required<Pick<RaftOptions, "heartbeatMs" | "electionTimeoutMinMs" | "electionTimeoutMaxMs">>;

/** Throws `INVALID_ARGUMENT` if the timeouts contradict each other. */
export function resolveTuning(options: TuningSettings): ResolvedTuning {
  const { heartbeatMs, electionTimeoutMs, priority, diskStallMs, snapshots } = options;
  const { min, max } = electionTimeoutMs;
  if (min >= max) {
    throw invalidArgument(
      `electionTimeoutMs.min (${min}) must be less than electionTimeoutMs.max (${max}), ` +
        "because equal timeouts cause split votes",
    );
  }
  if (heartbeatMs * 2 > min) {
    throw invalidArgument(
      `heartbeatMs (${heartbeatMs}) must be at most half of electionTimeoutMs.min (${min}). ` +
        "Otherwise one late heartbeat starts an election",
    );
  }
  return Object.freeze({
    heartbeatMs,
    electionTimeoutMinMs: min,
    electionTimeoutMaxMs: max,
    priority,
    diskStallMs,
    snapshotEntries: snapshots.everyEntries,
    snapshotBytes: snapshots.everyBytes,
    compactionTailEntries: snapshots.trailingEntries,
    maxSnapshotBytesPerSecond: snapshots.maxBytesPerSecond,
  });
}
