/** Adds custom state machines to `simulate`. Their code needs the simulated Node.js for its timers and its I/O. */
import { invalidArgument } from "@quorate/base";
import { MachineAdapter } from "@quorate/node/raftAdapter";
import type { RaftOptions } from "@quorate/raft";
import {
  type AnyMachineUnderTest,
  type NodeFactory,
  openStage,
  type ReplayOptions,
  resolveProfile,
  resolveSettings,
  runPhases,
  type Schedule,
  type SimulationOptions,
  type SimulationResult,
  settingsOf,
  simulate as simulateCluster,
  startBare,
  type Violation,
} from "@quorate/sim-cluster";
import { socketReplacements } from "../nodejs/net/socketReplacements.ts";
import { virtualizeGlobals } from "../nodejs/runtime/globals.ts";
import { underTest } from "./definitionUnderTest.ts";
import { CheckedInstance } from "./instance.ts";
import { CheckedInstances } from "./instances.ts";
import { CommandWorkload } from "./workload.ts";

/** Runs one simulation from a seed or a schedule. Throws `INVALID_ARGUMENT` if an option is invalid. */
export async function simulate(options: SimulationOptions | ReplayOptions): Promise<SimulationResult> {
  if (options?.machine === undefined) return simulateCluster(options);
  const { instances: _, ...result } = await simulateMachine(options, underTest(options.machine));
  return result;
}

export type MachineRun = SimulationResult & { readonly instances: CheckedInstances };

export async function simulateMachine(
  options: SimulationOptions | ReplayOptions,
  machine: AnyMachineUnderTest,
): Promise<MachineRun> {
  const settings = resolveSettings({ ...options, machine });
  if (settings.layer === "store") {
    throw invalidArgument(
      'A custom state machine requires the layer "raft", not "store". Omit layer, or set it to "raft".',
    );
  }
  const profile = resolveProfile(settings.seed, settingsOf(settings.profile), false);
  const factory = machineNodeFactory(profile.options, () => instances);
  const stage = openStage(settings, profile, factory);
  const { cluster, history, world } = stage;
  const instances: CheckedInstances = new CheckedInstances(machine, world, history);
  const simulation = { ...stage, workload: new CommandWorkload(cluster, machine, instances) };
  const restoreGlobals = virtualizeGlobals(socketReplacements, false);
  try {
    return { ...(await runPhases(simulation, settings)), instances };
  } finally {
    for (const dispose of instances.disposals) world.hold(dispose);
    for (const host of cluster.hosts) world.hold(() => host.machineStorage.wipe());
    await world.released().finally(() => {
      instances.run.isOver = true;
      restoreGlobals();
    });
  }
}

/** Runs a schedule and returns its first violation. Pass `machine` if the schedule contains custom commands. */
export async function firstViolation(
  schedule: Schedule,
  machine?: AnyMachineUnderTest,
): Promise<Violation | undefined> {
  const given = machine === undefined ? {} : { machine };
  return (await simulate({ schedule, keptLines: 1, ...given })).violations[0];
}

function machineNodeFactory(options: RaftOptions, instances: () => CheckedInstances): NodeFactory {
  return {
    async start(cluster, host, process) {
      if (host.directory.isEmpty) host.machineStorage.wipe();
      const instance = new CheckedInstance(instances(), process, host.machineStorage);
      const bare = await startBare(cluster, host, process, options, async ({ log, logger, member }) => {
        const warn = (message: string): void => logger.warn({}, message);
        const machine = await instance.open(host.starts, log.isRestoring);
        const adapter = new MachineAdapter(machine, { clock: process.clock, stallMs: 1_000, warn });
        await adapter.open(log);
        return cluster.checks.adapter(adapter.port, member, instance);
      });
      return { ...bare, instance, digest: () => instance.state };
    },
  };
}
