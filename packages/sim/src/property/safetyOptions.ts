/** The options of `checkSafety`. */
import type { StateMachine } from "@quorate/raft";
import type { Arbitrary } from "fast-check";
import type { MachineUnderTest } from "../machine/machineUnderTest.ts";
import { requireInteger, requireNames, requireOption } from "../requirements.ts";
import { type ListedFaultKind, listedFaultKinds, type ScheduleConstraints } from "./arbitraries.ts";

export interface SafetyOptions<Command, M extends StateMachine<unknown>>
  extends MachineUnderTest<Command, M> {
  /** Generates the commands that clients send. They must be plain data unless `encode` is set. */
  readonly commands: Arbitrary<Command>;
  /** The number of nodes (1 to 7), or a list of choices. Default: 3. */
  readonly nodes?: number | readonly number[];
  /** Default 100. */
  readonly runs?: number;
  /** The seed that determines all runs. Default: 1. */
  readonly seed?: number;
  /** The path of a counterexample. If set, only that case is run. */
  readonly path?: string;
  /** The virtual time during which faults and commands occur. Default: 2,000. */
  readonly durationMs?: number;
  /** The maximum number of commands per run. Default: 20. */
  readonly maxCommands?: number;
  /** The maximum number of faults per run. Default: 6. */
  readonly maxFaults?: number;
  /** The fault kinds to inject. Default: all. */
  readonly faults?: readonly ListedFaultKind[];
  /** The maximum number of runs spent shrinking. Default: 500. */
  readonly maxAttempts?: number;
  /**
   * Stops after the current run. The check rejects with the smallest counterexample so far, or else with
   * `ABORTED`.
   */
  readonly signal?: AbortSignal;
}

export interface ResolvedSafetyOptions extends ScheduleConstraints {
  readonly runs: number;
  readonly seed: number;
  readonly path: string | undefined;
}

const optionNames: Readonly<Record<keyof SafetyOptions<unknown, StateMachine<unknown>>, true>> = {
  machine: true,
  state: true,
  appliedIndex: true,
  commands: true,
  encode: true,
  invariant: true,
  model: true,
  retries: true,
  nodes: true,
  runs: true,
  seed: true,
  path: true,
  durationMs: true,
  maxCommands: true,
  maxFaults: true,
  faults: true,
  maxAttempts: true,
  signal: true,
};

/** Applies defaults. Throws `INVALID_OPTIONS` if an option is invalid. */
export function resolveSafetyOptions<Command, M extends StateMachine<unknown>>(
  options: SafetyOptions<Command, M>,
): ResolvedSafetyOptions {
  const { commands, durationMs = 2_000, faults = listedFaultKinds, nodes = 3, path } = options;
  const { maxAttempts = 500, maxCommands = 20, maxFaults = 6, retries = 0, runs = 100, seed = 1 } = options;
  requireNames(options, Object.keys(optionNames));
  requireOption(
    path === undefined || /^\d+(:\d+)*$/.test(path),
    "path",
    path,
    'colon-separated numbers from a counterexample, such as "8:1:2"',
  );
  requireOption(
    typeof options.machine === "function",
    "machine",
    options.machine,
    "a function that creates a state machine",
  );
  requireOption(
    typeof options.state === "function",
    "state",
    options.state,
    "a function that returns the machine's state",
  );
  requireOption(isArbitrary(commands), "commands", commands, "a fast-check arbitrary");
  const counts = typeof nodes === "number" ? [nodes] : nodes;
  requireOption(counts.length > 0, "nodes", nodes, "a number or a non-empty list of numbers");
  for (const count of counts) requireInteger("nodes", count, 1, 7);
  for (const kind of faults) {
    requireOption(
      listedFaultKinds.includes(kind),
      "faults",
      kind,
      `a subset of ${listedFaultKinds.join(", ")}`,
    );
  }
  requireInteger("seed", seed, 0, 0xffff_ffff);
  requireInteger("runs", runs, 1, 1_000_000);
  requireInteger("durationMs", durationMs, 10, 600_000);
  requireInteger("maxCommands", maxCommands, 0, 10_000);
  requireInteger("maxFaults", maxFaults, 0, 1_000);
  requireInteger("maxAttempts", maxAttempts, 0, 1_000_000);
  requireInteger("retries", retries, 0, 1_000);
  return Object.freeze({
    commands,
    durationMs,
    faults,
    maxFaults,
    maxOperations: maxCommands,
    nodes,
    path,
    runs,
    seed,
  });
}

function isArbitrary(value: unknown): boolean {
  return typeof value === "object" && value !== null && "generate" in value;
}
