/**
 * A run has three phases. The safety phase injects faults. The liveness phase heals a subset of the nodes, and those
 * nodes must make progress. The convergence phase heals everything, and the cluster must converge on a state that
 * contains all acknowledged writes. If a fault loses the cluster, `checkLoss` replaces the last two phases.
 *
 * The same seed and options always give the same trace hash. Replaying the run's schedule also gives that hash.
 */

import { escapeLines, invalidArgument, invariant, QuorateError, showValue } from "@quorate/base";
import type { Profile } from "./faults/profile.ts";
import type { Violation } from "./invariants/history.ts";
import {
  type ReplayOptions,
  requireSimulationOptions,
  type Settings,
  type SimulationOptions,
} from "./options.ts";
import { checkConvergence } from "./phases/liveness/convergence.ts";
import { checkLiveness } from "./phases/liveness/liveness.ts";
import { checkLoss } from "./phases/liveness/loss.ts";
import { checkReplacements } from "./phases/replacement/replacement.ts";
import { runSafetyPhase } from "./phases/safety.ts";
import { type Schedule, scheduleVersion } from "./schedule/schedule.ts";
import { openSimulation, type Simulation } from "./setup.ts";
import type { WorkloadEvent, WorkloadStats } from "./workloads/workload.ts";

export interface SimulationResult {
  readonly seed: number;
  readonly nodes: number;
  /** A hash of all events. The same seed and options give the same hash. */
  readonly traceHash: string;
  readonly events: number;
  readonly virtualMs: number;
  readonly violations: readonly Violation[];
  readonly stats: WorkloadStats;
  /** The hit count of each coverage probe. */
  readonly probes: ReadonlyMap<string, number>;
  /** The number of operations checked for linearizability. */
  readonly checkedOperations: number;
  /** A schedule that replays this run with the same trace hash. */
  readonly schedule: Schedule;
  readonly lastLines: readonly string[];
  /** Events in time order that show which custom commands a client sent again. */
  readonly retries: readonly WorkloadEvent[];
}

/** Runs one simulation from a seed or a schedule. Throws `INVALID_ARGUMENT` if an option is invalid. */
export async function simulate(options: SimulationOptions | ReplayOptions): Promise<SimulationResult> {
  const settings = resolveSettings(options);
  invariant(settings.machine === undefined, "only simulate() of @quorate/sim runs a custom state machine");
  return runPhases(openSimulation(settings), settings);
}

export async function runPhases(simulation: Simulation, settings: Settings): Promise<SimulationResult> {
  const { cluster, history, profile } = simulation;
  const { durationMs, operations } = await runSafetyPhase(simulation, settings);
  const checksLiveness = settings.checksLiveness ?? true;
  simulation.world.trace.tell(describeEnd(simulation, checksLiveness), "phase");
  // Skip the liveness phase for a custom state machine, because the machine does not affect Raft's liveness. In
  // addition, the phase injects its own faults, and this run should contain only the scheduled faults.
  const check = settings.machine === undefined ? checkLiveness : checkConvergence;
  if (history.violations.length === 0 && checksLiveness) {
    await (cluster.isLost ? checkLoss : check)(simulation);
  }
  const checkedOperations = history.violations.length === 0 ? (simulation.workload.checkHistory?.() ?? 0) : 0;
  const { seed, nodes, layer = settings.machine === undefined ? "store" : "raft" } = settings;
  if (history.violations.length === 0 && checksLiveness && layer === "store") {
    await checkReplacements(simulation);
  }
  const version: typeof scheduleVersion = scheduleVersion;
  const faults = simulation.nemesis.injected;
  const schedule = { version, seed, nodes, layer, profile, durationMs, checksLiveness, faults, operations };
  return { ...resultOf(simulation, schedule), checkedOperations };
}

function describeEnd({ cluster, history }: Simulation, checksLiveness: boolean): string {
  const [violation] = history.violations;
  if (violation !== undefined) return `"${violation.invariant}" is violated`;
  if (!checksLiveness) return "the run ends";
  if (cluster.isLost) return "the cluster has lost its data, and must report that";
  return "the safety phase ends: the run heals the cluster, which must recover";
}

/** Throws `INVARIANT_VIOLATED` with the last lines of the trace if the run has a violation. */
export function assertNoViolation(result: Pick<SimulationResult, "seed" | "violations" | "lastLines">): void {
  if (!Array.isArray(result?.violations)) {
    throw invalidArgument(`Expected the result of simulate(), but got ${showValue(result)}.`);
  }
  const [violation] = result.violations;
  if (violation !== undefined) throw violationError(result.seed, violation, result.lastLines);
}

export function violationError(
  seed: number,
  violation: Violation,
  lastLines: readonly string[],
): QuorateError {
  return new QuorateError(
    "INVARIANT_VIOLATED",
    `Seed ${seed} violates "${violation.invariant}" at ${violation.atMs} ms: ${escapeLines(violation.message)}\n\n` +
      lastLines.slice(-shownLines).join("\n"),
  );
}

const shownLines = 20;

/** Validates the options of `simulate`, and takes the missing settings of a replay from its schedule. */
export function resolveSettings(options: SimulationOptions | ReplayOptions): Settings {
  requireSimulationOptions(options);
  if (!("schedule" in options)) {
    if (options.machine !== undefined) throw withoutCommands();
    return options;
  }
  const { schedule, ...rest } = options;
  const { seed, nodes, layer, profile, durationMs, checksLiveness = true, operations } = schedule;
  if (rest.machine !== undefined && operations === undefined) throw withoutCommands();
  if (rest.machine === undefined && operations?.some(({ operation }) => operation.kind === "command")) {
    throw invalidArgument(
      "The schedule contains commands for a custom state machine. Pass { schedule, machine }.",
    );
  }
  return { ...rest, schedule, seed, nodes, layer, profile, durationMs, checksLiveness };
}

/** Returns the error for a custom state machine that has no commands. Such a run would test nothing. */
function withoutCommands(): QuorateError {
  return invalidArgument(
    "simulate cannot generate commands for a custom state machine. Pass a schedule that contains commands, " +
      "or use checkSafety from @quorate/sim/property.",
  );
}

function resultOf(
  simulation: Simulation,
  schedule: Schedule & { readonly profile: Profile },
): Omit<SimulationResult, "checkedOperations"> {
  const { world, history, workload } = simulation;
  return {
    seed: schedule.seed,
    nodes: schedule.nodes,
    traceHash: world.trace.hashText(),
    events: world.events,
    virtualMs: world.scheduler.nowMs,
    violations: history.violations,
    stats: workload.stats,
    probes: history.probes,
    schedule,
    lastLines: world.trace.lastLines(),
    retries: (workload.retries?.() ?? []).toSorted((one, other) => one.atMs - other.atMs),
  };
}
