import {
  durationSetting,
  integer,
  type OptionSet,
  optionSet,
  parseOptions,
  setting,
  withDefault,
} from "@quorate/base/options";
import { maxLearners } from "@quorate/raft/types";

/** Tunes automatic membership. Durations are in milliseconds. Use the same values on every node. */
export interface AutopilotOptions {
  /** A member is dead if the leader cannot reach it for this long. Default 30,000. */
  readonly deadAfterMs?: number | undefined;
  /** How long a member must be unreachable before a node with the same id and no data may replace it. Default 3,000. */
  readonly replaceAfterMs?: number | undefined;
  /** A learner must keep up with the leader for this long before it is promoted. Default 2,000. */
  readonly stableAfterMs?: number | undefined;
  /**
   * How many nodes join as learners once the cluster has enough voters. The value must be from 1 to 7. Any further
   * nodes act only as clients. Default 2.
   */
  readonly maxSpares?: number | undefined;
  /**
   * Before a bootstrap, the node with the lowest id waits this long for a member of an existing cluster to contact it.
   * The wait starts when the node is reachable at its address. The default is four times the longest election timeout,
   * and at least 1,200. The default is 0 if the node has no data directory or no fixed port.
   */
  readonly bootstrapDelayMs?: number | undefined;
}

export type AutopilotSettings = Readonly<Record<keyof AutopilotOptions, number>>;

const maxDelayMs = 2 ** 31 - 1;
const minDefaultBootstrapDelayMs = 1_200;

export const autopilotOptions: OptionSet<
  AutopilotOptions,
  Exclude<keyof AutopilotOptions, "bootstrapDelayMs">
> = optionSet({
  deadAfterMs: durationSetting(withDefault(integer(1, maxDelayMs), 30_000)),
  replaceAfterMs: durationSetting(withDefault(integer(1, maxDelayMs), 3_000)),
  stableAfterMs: durationSetting(withDefault(integer(1, maxDelayMs), 2_000)),
  maxSpares: setting(withDefault(integer(1, maxLearners - 1), 2)),
  bootstrapDelayMs: durationSetting(integer(0, maxDelayMs)),
});

/** Returns undefined if autopilot is off. `isPermanent` is true for a node with a data directory and a fixed port. */
export function resolveAutopilot(
  given: boolean | AutopilotOptions,
  isPermanent: boolean,
  electionTimeoutMaxMs: number = 0,
): AutopilotSettings | undefined {
  if (given === false) return undefined;
  const options = parseOptions(autopilotOptions, given === true ? {} : given, "autopilot of join()");
  // A member needs up to two election timeouts to notice that it has no leader, and to greet its peers.
  const delayMs = Math.max(minDefaultBootstrapDelayMs, 4 * electionTimeoutMaxMs);
  return Object.freeze({
    ...options,
    bootstrapDelayMs: options.bootstrapDelayMs ?? (isPermanent ? delayMs : 0),
  });
}
