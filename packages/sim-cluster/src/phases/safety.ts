/** The first phase of a run. Faults and client operations come from the seed or from a schedule. */

import { createRandom } from "../environment/random.ts";
import { generateFault } from "../faults/generate.ts";
import type { Settings } from "../options.ts";
import type { Schedule } from "../schedule/schedule.ts";
import { runFor, type Simulation } from "../setup.ts";
import type { ScheduledOperation } from "../workloads/operation.ts";
import type { OperationStream } from "../workloads/workload.ts";

/** Starts the nodes, and runs the phase. Returns what a schedule needs, besides the faults, to replay it. */
export async function runSafetyPhase(
  simulation: Simulation,
  settings: Settings,
): Promise<{ readonly durationMs: number; readonly operations: readonly ScheduledOperation[] }> {
  const { cluster, profile, world } = simulation;
  const given = settings.schedule;
  cluster.startAll();
  if (!profile.faultsDuringBootstrap && given === undefined) {
    await runFor(simulation, 20_000, () => cluster.leader() !== undefined);
  }
  const operations: ScheduledOperation[] = [];
  if (given === undefined) simulation.nemesis.generate();
  else arrangeFaults(simulation, given);
  if (given?.operations === undefined) generateWorkload(simulation, operations);
  else arrangeOperations(simulation, given.operations, operations);
  const maxEvents = settings.maxEvents ?? Infinity;
  const untilMs = world.scheduler.nowMs + (settings.durationMs ?? 8_000);
  const isOver = (): boolean => world.events >= maxEvents || cluster.isLost;
  const enough = await runFor(simulation, untilMs - world.scheduler.nowMs, isOver);
  const durationMs = enough && !cluster.isLost ? world.scheduler.nowMs : untilMs;
  return { durationMs, operations };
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
