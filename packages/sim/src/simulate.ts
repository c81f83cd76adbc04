/**
 * A run has three phases. The safety phase injects faults. The liveness phase heals a subset of the nodes, and those
 * nodes must make progress. The convergence phase heals everything, and the cluster must converge on a state that
 * contains all acknowledged writes. If a fault loses the cluster, `checkLoss` replaces the last two phases.
 *
 * The same seed and options always give the same trace hash. Replaying the run's schedule also gives that hash.
 */

import { invalidArgument, QuorateError, showValue } from "@quorate/base";
import { generateFault } from "./faults/generate.ts";
import type { Profile } from "./faults/profile.ts";
import type { Violation } from "./invariants/history.ts";
import { checkConvergence } from "./liveness/convergence.ts";
import { checkLiveness } from "./liveness/liveness.ts";
import { checkLoss } from "./liveness/loss.ts";
import type { ReplayOptions, SimulationOptions } from "./options.ts";
import { requireSimulationOptions } from "./options.ts";
import { checkReplacements } from "./replacement/replacement.ts";
import { virtualizeGlobals } from "./runtime/globals.ts";
import { type Schedule, scheduleVersion } from "./schedule/schedule.ts";
import { openSimulation, runFor, type Simulation } from "./simulation.ts";
import { socketReplacements } from "./sockets/socketReplacements.ts";
import type { ScheduledOperation } from "./workload/operation.ts";
import type { OperationStream, WorkloadEvent, WorkloadStats } from "./workload/workload.ts";
import { createRandom } from "./world/random.ts";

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
  /** Events in time order that show which custom commands a client sent again, and where each copy was applied. */
  readonly retries: readonly WorkloadEvent[];
}

/** Runs one simulation from a seed or a schedule. Throws `INVALID_ARGUMENT` if an option is invalid. */
export async function simulate(options: SimulationOptions | ReplayOptions): Promise<SimulationResult> {
  requireSimulationOptions(options);
  const given = "schedule" in options ? options.schedule : undefined;
  const settings = settingsOf(options);
  const simulation = openSimulation(settings);
  const { cluster, instances, world } = simulation;
  if (instances === undefined) return runPhases(simulation, settings, given);
  const restoreGlobals = virtualizeGlobals(socketReplacements, false);
  try {
    return await runPhases(simulation, settings, given);
  } finally {
    for (const dispose of instances.disposals) world.hold(dispose);
    for (const host of cluster.hosts) world.hold(() => host.machineStorage.wipe());
    await world.released().finally(() => {
      instances.run.isOver = true;
      restoreGlobals();
    });
  }
}

async function runPhases(
  simulation: Simulation,
  settings: SimulationOptions,
  given: Schedule | undefined,
): Promise<SimulationResult> {
  const { cluster, history, profile, world } = simulation;
  cluster.startAll();
  if (!profile.faultsDuringBootstrap && given === undefined) {
    await runFor(simulation, 20_000, () => cluster.leader() !== undefined);
  }
  const operations: ScheduledOperation[] = [];
  if (given === undefined) simulation.nemesis.generate();
  else arrangeFaults(simulation, given);
  if (given?.operations === undefined) generateWorkload(simulation, operations);
  else arrangeOperations(simulation, given.operations, operations);
  const maxEvents = settings.maxEvents ?? Number.POSITIVE_INFINITY;
  const untilMs = world.scheduler.nowMs + (settings.durationMs ?? 8_000);
  const isOver = (): boolean => world.events >= maxEvents || cluster.isLost;
  const enough = await runFor(simulation, untilMs - world.scheduler.nowMs, isOver);
  const durationMs = enough && !cluster.isLost ? world.scheduler.nowMs : untilMs;
  const checksLiveness = settings.checksLiveness ?? true;
  // Skip the liveness phase for a custom state machine, because the machine does not affect Raft's liveness. In
  // addition, the phase injects its own faults, and this run should contain only the scheduled faults.
  const check = settings.machine === undefined ? checkLiveness : checkConvergence;
  if (history.violations.length === 0 && checksLiveness)
    await (cluster.isLost ? checkLoss : check)(simulation);
  const checkedOperations = history.violations.length === 0 ? (simulation.workload.checkHistory?.() ?? 0) : 0;
  const { seed, nodes, layer = settings.machine === undefined ? "store" : "raft" } = settings;
  if (history.violations.length === 0 && checksLiveness && layer === "store")
    await checkReplacements(simulation);
  const version: typeof scheduleVersion = scheduleVersion;
  const faults = simulation.nemesis.injected;
  const schedule = { version, seed, nodes, layer, profile, durationMs, checksLiveness, faults, operations };
  return { ...resultOf(simulation, schedule), checkedOperations };
}

/** Throws `INVARIANT_VIOLATED` with the last lines of the trace if the run has a violation. */
export function assertNoViolation(result: Pick<SimulationResult, "seed" | "violations" | "lastLines">): void {
  if (!Array.isArray(result?.violations))
    throw invalidArgument(`Expected the result of simulate(), but got ${showValue(result)}.`);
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
    `Seed ${seed} violates "${violation.invariant}" at ${violation.atMs} ms: ${violation.message}\n\n` +
      lastLines.slice(-shownLines).join("\n"),
  );
}

const shownLines = 20;

function settingsOf(options: SimulationOptions | ReplayOptions): SimulationOptions {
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
  return { ...rest, seed, nodes, layer, profile, durationMs, checksLiveness };
}

/** Returns the error for a custom state machine that has no commands. Such a run would test nothing. */
function withoutCommands(): QuorateError {
  return invalidArgument(
    "simulate cannot generate commands for a custom state machine. Pass a schedule that contains commands, " +
      "or use checkSafety from @quorate/sim/property.",
  );
}

function arrangeFaults({ world, cluster, nemesis, profile }: Simulation, schedule: Schedule): void {
  for (const { atMs, ...event } of [...schedule.faults, ...(schedule.randomFaults ?? [])]) {
    world.scheduler.script(0, atMs - world.scheduler.nowMs, () => {
      const fault =
        "fault" in event
          ? event.fault
          : generateFault(cluster, profile, createRandom(event.seed, "fault"), event.kind);
      if (fault !== undefined && !cluster.isLost) nemesis.inject(fault);
    });
  }
}

function arrangeOperations(
  { world, cluster, workload, nemesis }: Simulation,
  given: readonly ScheduledOperation[],
  performed: ScheduledOperation[],
): void {
  for (const scheduled of given) {
    world.scheduler.script(1, scheduled.atMs - world.scheduler.nowMs, () => {
      if (nemesis.isOver || cluster.isLost) return;
      performed.push(scheduled);
      workload.perform(scheduled.operation);
    });
  }
}

function generateWorkload(simulation: Simulation, performed: ScheduledOperation[]): void {
  const { profile, workload } = simulation;
  const main = {
    name: "workload",
    meanGapMs: profile.meanOperationGapMs,
    generate: () => workload.generate(),
  };
  for (const stream of [main, ...(workload.streams ?? [])]) generateOperations(simulation, stream, performed);
}

function generateOperations(
  { world, cluster, workload, nemesis }: Simulation,
  { name, meanGapMs, generate }: OperationStream,
  performed: ScheduledOperation[],
): void {
  const random = world.random(`${name} pace`);
  const next = (): void => {
    world.scheduler.script(1, random.exponential(meanGapMs), () => {
      if (nemesis.isOver || cluster.isLost) return;
      const operation = generate();
      if (operation !== undefined) {
        performed.push({ atMs: world.scheduler.nowMs, operation });
        workload.perform(operation);
      }
      next();
    });
  };
  next();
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
