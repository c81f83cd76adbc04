import { QuorateError, rejectUnknownOptions } from "@quorate/base";
import { maxLearners } from "@quorate/raft";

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

const defaults: AutopilotSettings = {
  deadAfterMs: 30_000,
  replaceAfterMs: 3_000,
  stableAfterMs: 2_000,
  maxSpares: 2,
  bootstrapDelayMs: 1_200,
};

/** Returns undefined if autopilot is off. `isPermanent` is true for a node with a data directory and a fixed port. */
export function resolveAutopilot(
  given: boolean | AutopilotOptions,
  isPermanent: boolean,
  electionTimeoutMaxMs: number = 0,
): AutopilotSettings | undefined {
  if (given === false) return undefined;
  const options = given === true ? {} : given;
  rejectUnknownOptions(options, { call: "autopilot of join()", names: defaults });
  // A member needs up to two election timeouts to notice that it has no leader, and to greet its peers.
  const delayMs = Math.max(defaults.bootstrapDelayMs, 4 * electionTimeoutMaxMs);
  const settings = { ...defaults, bootstrapDelayMs: isPermanent ? delayMs : 0 };
  for (const [name, value] of Object.entries(options)) {
    if (value === undefined) continue;
    const min = name === "bootstrapDelayMs" ? 0 : 1;
    const max = name === "maxSpares" ? maxLearners - 1 : 2 ** 31 - 1;
    if (!Number.isInteger(value) || value < min || value > max) {
      throw new QuorateError(
        "INVALID_OPTIONS",
        `autopilot.${name} must be an integer from ${min} to ${max}, but is ${value}.`,
      );
    }
    settings[name as keyof AutopilotOptions] = value;
  }
  return Object.freeze(settings);
}
