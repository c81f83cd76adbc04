/**
 * Validates options before a run. Unknown names are rejected, because a misspelled option would otherwise be silently
 * ignored.
 */

import { propertiesOf } from "@quorate/base";
import {
  boolean,
  callback,
  dependingOn,
  type Entries,
  integer,
  number,
  oneOf,
  optionSet,
  parseOptions,
  required,
  type Schema,
  satisfying,
  unchecked,
  withMethods,
} from "@quorate/base/options";
import { type Profile, type ProfileName, profileNames } from "./faults/profile.ts";
import type { AnyDefinitionUnderTest, AnyMachineUnderTest } from "./machineUnderTest.ts";
import type { RunRecorder } from "./recorder.ts";
import { profile, requireSchedule } from "./schedule/json.ts";
import { type Layer, layers, nodeCount, type Schedule, seed } from "./schedule/schedule.ts";

export interface WorldOptions {
  /** An unsigned 32-bit integer that determines the whole run. */
  readonly seed: number;
  /** The number of nodes, 1 to 7. They are named n1, n2, … */
  readonly nodes: number;
  /**
   * How much of each node to run.
   * - `store` (default): the full node with its store, server and clients.
   * - `raft`: only the Raft node, log and transport, which is faster.
   */
  readonly layer?: Layer;
  /** A custom state machine. Implies the `raft` layer. */
  readonly machine?: AnyMachineUnderTest | AnyDefinitionUnderTest;
  /** A named profile, or settings that would otherwise be generated from the seed. Default: `swarm`. */
  readonly profile?: ProfileName | Partial<Profile>;
  /** The number of trace lines kept for failure reports. Default: 200. */
  readonly keptLines?: number;
  /** Called with every line of the trace. */
  readonly onLine?: (line: string) => void;
  /** Records the run for the viewer. Recording does not affect the run. */
  readonly recorder?: RunRecorder;
}

export interface SimulationOptions extends WorldOptions {
  /**
   * The duration of the safety phase, in virtual milliseconds. Faults are injected during this phase. Default: 8,000.
   */
  readonly durationMs?: number;
  /** Ends the safety phase early after this many events. */
  readonly maxEvents?: number;
  /** Whether the liveness and convergence phases run after the safety phase. Default: true. */
  readonly checksLiveness?: boolean;
}

export interface ReplayOptions extends Omit<WorldOptions, "seed" | "nodes" | "layer" | "profile"> {
  /** The schedule to replay. */
  readonly schedule: Schedule;
}

/** The options of a run, whether it comes from a seed or replays `schedule`. */
export interface Settings extends SimulationOptions {
  readonly schedule?: Schedule;
}

export function positive(max: number): Schema<number> {
  const isValid = (value: unknown): boolean => typeof value === "number" && value > 0 && value <= max;
  return satisfying(`greater than 0 and at most ${max}`, isValid);
}

export const profileOrName: Schema<ProfileName | Partial<Profile>> = dependingOn((value) =>
  typeof value === "string" ? oneOf(profileNames) : profile,
);

const shared: Entries<Omit<ReplayOptions, "schedule">> = {
  machine: satisfying("an object with the field machine", (value) => Boolean(propertiesOf(value).machine)),
  keptLines: integer(0, 1_000_000),
  onLine: callback,
  recorder: withMethods("attach"),
};

const replayOptions = optionSet<ReplayOptions>({ ...shared, schedule: required(unchecked) });

const simulationOptions = optionSet<SimulationOptions>({
  ...shared,
  seed: required(seed),
  nodes: required(nodeCount),
  layer: oneOf(layers),
  profile: profileOrName,
  durationMs: number(0, 1e9 - 1),
  maxEvents: number(0),
  checksLiveness: boolean,
});

export function requireSimulationOptions(options: SimulationOptions | ReplayOptions): void {
  const isReplay = "schedule" in propertiesOf(options);
  parseOptions<unknown>(isReplay ? replayOptions : simulationOptions, options, "this call");
  if ("schedule" in options) requireSchedule(options.schedule);
}
