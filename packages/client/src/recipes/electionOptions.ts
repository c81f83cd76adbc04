import { QuorateError } from "@quorate/raft";
import type { Value } from "../cluster.ts";
import type { LeaseOptions } from "../leaseApi.ts";
import { checkOptions } from "../optionNames.ts";

export interface ElectionOptions {
  /** How long after its last renewal a leader may be replaced. Default: 15,000. */
  readonly leaseDurationMs?: number;
  /** How long a leader keeps leading without a confirmed renewal. Default: 10,000. */
  readonly renewDeadlineMs?: number;
  /** Time between renewals. Default: 2,000. */
  readonly retryPeriodMs?: number;
  /** A human-readable name for this candidate. Default: "". */
  readonly candidate?: string;
  /** Data that any client can read while this candidate is the leader. */
  readonly data?: Value;
  /**
   * Ranks candidates by arrival (`fifo`, the default), highest `priority`, or oldest `version`. With the last
   * two, or with `preferredZones`, a higher-ranked candidate asks the leader to hand over (see
   * `lease.handoverSignal`).
   */
  readonly strategy?: "fifo" | "priority" | "oldest-version";
  /** An integer for the `priority` strategy. The highest value wins. */
  readonly priority?: number;
  /** `major.minor.patch` for the `oldest-version` strategy, at most 1023.1023.2047. */
  readonly version?: string;
  /** The zone that this candidate runs in, at most 64 bytes. */
  readonly zone?: string;
  /**
   * Zones in order of preference. All candidates must use the same list. Candidates are ranked by zone first,
   * then by strategy. By default, zones are ignored.
   */
  readonly preferredZones?: readonly string[];
  /** Forces a lower-ranked leader to step down within `leaseDurationMs`, with reason `preempted`. Default: false. */
  readonly preempt?: boolean;
}

const maxZones = 1_000;
/** The `JitterFactor` of client-go. */
const jitterFactor = 1.2;

/** Validates election options by client-go's rules and converts them to lease options. Throws `INVALID_OPTIONS`. */
export function electionLease(given: ElectionOptions): LeaseOptions {
  const options = checkOptions("cluster.election", given);
  const { leaseDurationMs = 15_000, renewDeadlineMs = 10_000, retryPeriodMs = 2_000 } = options;
  for (const [name, value] of Object.entries({ leaseDurationMs, renewDeadlineMs, retryPeriodMs })) {
    if (!(Number.isFinite(value) && value >= 1)) {
      throw invalid(`${name} is ${value}; it must be finite and at least 1 ms`);
    }
  }
  if (leaseDurationMs <= renewDeadlineMs) {
    throw invalid(
      `leaseDurationMs (${leaseDurationMs}) must be greater than renewDeadlineMs (${renewDeadlineMs})`,
    );
  }
  if (renewDeadlineMs <= jitterFactor * retryPeriodMs) {
    throw invalid(
      `renewDeadlineMs (${renewDeadlineMs}) must be greater than ${jitterFactor} × retryPeriodMs (${retryPeriodMs})`,
    );
  }
  const { candidate, data, zone, preempt = false } = options;
  const rank = { ...rankOf(options), ...zoneRankOf(options) };
  if (preempt && rank.requestHandover !== true) {
    throw invalid('preempt requires preferredZones or a strategy other than "fifo"');
  }
  return {
    ttlMs: leaseDurationMs,
    renewDeadlineMs,
    renewIntervalMs: retryPeriodMs,
    ...rank,
    ...(preempt ? { preempt: true } : {}),
    ...(zone === undefined ? {} : { zone }),
    ...(candidate === undefined ? {} : { holder: candidate }),
    ...(data === undefined ? {} : { data }),
  };
}

type Rank = Pick<LeaseOptions, "preference" | "priority" | "requestHandover" | "version">;

function zoneRankOf({ zone, preferredZones }: ElectionOptions): Rank {
  if (preferredZones === undefined) return {};
  if (zone === undefined) throw invalid("preferredZones requires the zone option");
  if (new Set(preferredZones).size < preferredZones.length || preferredZones.length > maxZones) {
    throw invalid(`preferredZones must list at most ${maxZones} zones, without duplicates`);
  }
  const at = preferredZones.indexOf(zone);
  return { preference: at < 0 ? 0 : preferredZones.length - at, requestHandover: true };
}

function rankOf(options: ElectionOptions): Rank {
  const { strategy = "fifo", priority, version } = options;
  switch (strategy) {
    case "fifo":
      if (priority === undefined && version === undefined) return {};
      throw invalid('priority and version require the strategy "priority" or "oldest-version"');
    case "priority":
      return { priority: priority ?? 0, requestHandover: true };
    case "oldest-version":
      return {
        priority: -versionNumber(version),
        requestHandover: true,
        ...(version === undefined ? {} : { version }),
      };
    default:
      throw invalid(`strategy is ${String(strategy)}; it must be "fifo", "priority" or "oldest-version"`);
  }
}

/** Maps a version to an integer with the same ordering. */
function versionNumber(version: string | undefined): number {
  const parts =
    /^(\d+)\.(\d+)\.(\d+)$/
      .exec(version ?? "")
      ?.slice(1)
      .map(Number) ?? [];
  const [major = -1, minor = -1, patch = -1] = parts;
  if (major < 0 || major > 1_023 || minor > 1_023 || patch > 2_047) {
    throw invalid(`The version is ${String(version)}; it must be major.minor.patch, at most 1023.1023.2047`);
  }
  return (major * 1_024 + minor) * 2_048 + patch;
}

function invalid(message: string): QuorateError {
  return new QuorateError("INVALID_OPTIONS", `${message}.`);
}
