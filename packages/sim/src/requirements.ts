/**
 * Validates options before a run. Unknown names are rejected, because a misspelled option would be silently
 * ignored.
 */
import { inspect } from "node:util";
import { QuorateError, rejectUnknownOptions } from "@quorate/raft";
import { layers } from "./layer.ts";
import type { ReplayOptions, SimulationOptions } from "./simulate.ts";
import type { WorldOptions } from "./simulation.ts";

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

/** Also accepts the options of `simulate`, which passes them on to `openSimulation`. */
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
