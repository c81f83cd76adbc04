/**
 * Validates options before a run. Unknown names are rejected, because a misspelled option would otherwise be silently
 * ignored.
 */

import { inspect } from "node:util";
import { QuorateError, rejectUnknownOptions } from "@quorate/base";
import type { Profile } from "./faults/profile.ts";
import type { AnyDefinitionUnderTest } from "./machine/definitionUnderTest.ts";
import type { AnyMachineUnderTest } from "./machine/machineUnderTest.ts";
import type { RunRecorder } from "./recording/recorder.ts";
import type { Layer, Schedule } from "./schedule/schedule.ts";
import { layers } from "./schedule/schedule.ts";

export interface WorldOptions {
  /** An unsigned 32-bit integer that determines the whole run. */
  readonly seed: number;
  /** The number of nodes, 1 to 7. */
  readonly nodes: number;
  /**
   * How much of each node to run.
   * - `store` (default): the full node with its store, server and clients.
   * - `raft`: only the Raft node, log and transport, which is faster.
   */
  readonly layer?: Layer;
  /** A custom state machine. Implies the `raft` layer. */
  readonly machine?: AnyMachineUnderTest | AnyDefinitionUnderTest;
  /** Overrides settings that would otherwise be generated from the seed. */
  readonly profile?: Partial<Profile>;
  /**
   * Whether to check the store's client history for linearizability. The default, `sample`, checks one run in
   * four. When a schedule is replayed, the default is `always`.
   */
  readonly linearizability?: "sample" | "always" | "never";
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
  /** Whether the liveness and recovery phases run after the safety phase. Default: true. */
  readonly recovers?: boolean;
}

export interface ReplayOptions extends Omit<WorldOptions, "seed" | "nodes" | "layer" | "profile"> {
  /** The schedule to replay. */
  readonly schedule: Schedule;
}

const worldNames: Readonly<Record<keyof WorldOptions, true>> = {
  seed: true,
  nodes: true,
  layer: true,
  machine: true,
  profile: true,
  linearizability: true,
  keptLines: true,
  onLine: true,
  recorder: true,
};

const runNames: Readonly<Record<keyof SimulationOptions, true>> = {
  ...worldNames,
  durationMs: true,
  maxEvents: true,
  recovers: true,
};

/**
 * Validates the options of `openSimulation`. Also accepts the options of `simulate`, because `simulate` passes all of
 * its options to `openSimulation`.
 */
export function requireWorldOptions(options: WorldOptions): void {
  const { keptLines = 0, layer, linearizability, nodes, seed } = options;
  requireNames(options, Object.keys(runNames));
  requireInteger("seed", seed, 0, 0xffff_ffff);
  requireInteger("nodes", nodes, 1, 7);
  requireInteger("keptLines", keptLines, 0, 1_000_000);
  if (layer !== undefined) requireOneOf("layer", layer, layers);
  if (linearizability !== undefined) {
    requireOneOf("linearizability", linearizability, ["sample", "always", "never"]);
  }
}

export function requireSimulationOptions(options: SimulationOptions | ReplayOptions): void {
  if ("schedule" in options) {
    requireNames(options, ["schedule", "machine", "linearizability", "keptLines", "onLine", "recorder"]);
    return;
  }
  requireNames(options, Object.keys(runNames));
  const { durationMs = 0, maxEvents = 1 } = options;
  requireOption(durationMs >= 0 && durationMs < 1e9, "durationMs", durationMs, "a number of milliseconds");
  requireOption(maxEvents >= 0, "maxEvents", maxEvents, "a number of events");
}

export function requireNames(options: object, names: readonly string[]): void {
  rejectUnknownOptions(options, {
    call: "this call",
    names: Object.fromEntries(names.toSorted().map((name) => [name, true])),
  });
}

export function requireInteger(name: string, value: number, from: number, to: number): void {
  const fits = Number.isInteger(value) && value >= from && value <= to;
  requireOption(fits, name, value, `an integer from ${from} to ${to}`);
}

function requireOneOf(name: string, value: string, values: readonly string[]): void {
  requireOption(values.includes(value), name, value, `one of ${values.join(", ")}`);
}

export function requireOption(fits: boolean, name: string, value: unknown, expected: string): void {
  if (fits) return;
  const given = typeof value === "string" ? value : inspect(value, { depth: 1, breakLength: 200 });
  throw new QuorateError("INVALID_OPTIONS", `${name} must be ${expected}, but is ${given}.`);
}
