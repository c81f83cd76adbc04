import { invalidArgument } from "@quorate/base";
import { machineNodeFactory, raftNodeFactory } from "./cluster/nodeFactory.ts";
import { resolveProfile, settingsOf } from "./faults/profile.ts";
import { underTest } from "./machine/definitionUnderTest.ts";
import { CheckedInstances } from "./machine/instances.ts";
import type { WorldOptions } from "./options.ts";
import { openStage, type Stage } from "./stage.ts";
import { StoreWorkload } from "./workload/kv/clients.ts";
import { CommandWorkload } from "./workload/raft/commands.ts";
import { SerialWorkload } from "./workload/raft/serials.ts";
import type { Workload } from "./workload/workload.ts";

/** A stage with the simulator's own clients. */
export interface Simulation extends Stage {
  readonly workload: Workload;
  /** Set if the nodes run a custom state machine. */
  readonly instances?: CheckedInstances;
}

/** Creates a simulation without starting its nodes. */
export function openSimulation(options: WorldOptions): Simulation {
  const machine = options.machine && underTest(options.machine);
  const { seed, layer = machine === undefined ? "store" : "raft" } = options;
  const profile = resolveProfile(seed, settingsOf(options.profile), layer === "store");
  if (machine !== undefined) {
    if (layer === "store") {
      throw invalidArgument(
        `A custom state machine requires the layer "raft", not "${layer}". Omit layer, or set it to "raft".`,
      );
    }
    const stage = openStage(
      options,
      profile,
      machineNodeFactory(profile.options, () => instances),
    );
    const instances: CheckedInstances = new CheckedInstances(machine, stage.world, stage.history);
    return { ...stage, instances, workload: new CommandWorkload(stage.cluster, machine, instances) };
  }
  if (layer === "raft") {
    const stage = openStage(options, profile, raftNodeFactory(profile.options));
    return { ...stage, workload: new SerialWorkload(stage.cluster, profile.readShare) };
  }
  const stage = openStage(options, profile);
  return { ...stage, workload: new StoreWorkload(stage.cluster, profile) };
}

const maxEventsAtOnce = 10_000;

/**
 * Runs the simulation until `isDone` returns true, until an invariant is violated, or until `durationMs` elapses.
 * Returns true if `isDone` returns true and there is no violation.
 */
export async function runFor(
  simulation: Pick<Simulation, "world" | "history"> & Partial<Simulation>,
  durationMs: number,
  isDone: () => boolean = () => false,
): Promise<boolean> {
  const { world, history, workload } = simulation;
  const { scheduler } = world;
  let atMs = scheduler.nowMs;
  let eventsAt = 0;
  await world.run(scheduler.nowMs + durationMs, () => {
    if (scheduler.nowMs === atMs) {
      eventsAt += 1;
      if (eventsAt > maxEventsAtOnce) {
        history.fail("quiescence", `more than ${maxEventsAtOnce} events ran without time advancing`);
      }
    } else {
      atMs = scheduler.nowMs;
      eventsAt = 0;
    }
    workload?.afterEvent?.();
    return history.violations.length > 0 || isDone();
  });
  return history.violations.length === 0 && isDone();
}
