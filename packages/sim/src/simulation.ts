import { invalidArgument, invalidOptions, requireFunction, showValue } from "@quorate/base";
import { requireArgument, satisfying } from "@quorate/base/options";
import type { StateMachine } from "@quorate/raft";
import { SimulatedCluster } from "./cluster/cluster.ts";
import { deployAutopilot } from "./cluster/deployment.ts";
import { machineNodeFactory, raftNodeFactory, storeNodeFactory } from "./cluster/nodeFactory.ts";
import { Nemesis } from "./faults/nemesis.ts";
import {
  generateAutopilot,
  generateLeaseClients,
  generateProfile,
  generateReplacements,
  generateSnapshotOptions,
  manualProfile,
  type Profile,
} from "./faults/profile.ts";
import { Checks } from "./invariants/checks.ts";
import { History } from "./invariants/history.ts";
import { underTest } from "./machine/definitionUnderTest.ts";
import type { AnyMachineUnderTest, MachineUnderTest } from "./machine/machineUnderTest.ts";
import { Replicas } from "./machine/replicas.ts";
import { healthyLink } from "./network/paths.ts";
import type { WorldOptions } from "./options.ts";
import { requireWorldOptions } from "./options.ts";
import { ClientHistory } from "./workload/kv/clientHistory.ts";
import { StoreWorkload } from "./workload/kv/clients.ts";
import { CommandWorkload } from "./workload/raft/commands.ts";
import { SerialWorkload } from "./workload/raft/serials.ts";
import type { Workload } from "./workload/workload.ts";
import { World } from "./world.ts";

/** A run in progress, driven by `simulate` or by a scripted scenario. */
export interface Simulation {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly history: History;
  readonly nemesis: Nemesis;
  readonly workload: Workload;
  readonly profile: Profile;
}

/** A simulation of a custom state machine. Use `send` to submit commands and `stateOf` to inspect a replica. */
export interface MachineSimulation<Command, M extends StateMachine<unknown>> extends Simulation {
  readonly machine: MachineUnderTest<Command, M>;
}

/** Creates a simulation without starting its nodes. Throws `INVALID_OPTIONS` if an option is invalid. */
export function openSimulation<Command, M extends StateMachine<unknown>>(
  options: Omit<WorldOptions, "machine"> & { readonly machine: MachineUnderTest<Command, M> },
): MachineSimulation<Command, M>;
export function openSimulation(options: WorldOptions): Simulation;
export function openSimulation(options: WorldOptions): Simulation {
  requireWorldOptions(options);
  const { seed, layer, keptLines = 200, onLine } = options;
  const world = new World(seed, { keptLines, onLine });
  const leaseClients = generateLeaseClients(world.random("lease clients"));
  const replacements =
    options.profile?.faults === undefined ? generateReplacements(world.random("replacements")) : [];
  const chosen: Profile = {
    leaseClients,
    replacements,
    autopilot: generateAutopilot(world.random("autopilot profile")),
    ...generateProfile(world.random("profile")),
    ...Object.fromEntries(Object.entries(options.profile ?? {}).filter(([, value]) => value !== undefined)),
  };
  const given = {
    ...chosen,
    options: { ...generateSnapshotOptions(world.random("snapshots"), chosen), ...chosen.options },
  };
  // Only membership faults use spares.
  const spares = given.faults.member === undefined ? (options.profile?.spares ?? 0) : given.spares;
  const hasAutopilot = given.autopilot && (layer ?? "store") === "store" && options.machine === undefined;
  const profile = hasAutopilot ? { ...given, spares } : manualProfile({ ...given, spares });
  const history = new History(world.scheduler, world.trace);
  const checks = new Checks(history);
  const machine = options.machine && underTest(options.machine);
  const { cluster, workload } =
    machine === undefined
      ? populate(world, checks, options, profile)
      : populateWith(machine, world, checks, options, profile);
  world.paths.link = { ...healthyLink, ...profile.link };
  const clocks = world.random("clock rates");
  for (const host of cluster.hosts) host.clockRate += (profile.clockDrift ?? 0) * (2 * clocks.fraction() - 1);
  for (const host of cluster.hosts) host.diskProfile.meanLatencyMs = profile.meanDiskLatencyMs;
  const nemesis = new Nemesis(cluster, profile.meanDiskLatencyMs);
  const bare = { world, cluster, history, nemesis, workload, profile };
  const simulation = machine === undefined ? bare : { ...bare, machine };
  options.recorder?.attach(simulation);
  return simulation;
}

type Population = Pick<Simulation, "cluster" | "workload">;

/** Creates the cluster and workload for a layer. */
function populate(
  world: World,
  checks: Checks,
  given: WorldOptions,
  { autopilot, leaseClients, options, readShare, smallRevisions, spares }: Profile,
): Population {
  const { nodes, layer = "store" } = given;
  if (layer === "raft") {
    const cluster = new SimulatedCluster(world, checks, nodes, raftNodeFactory(options), spares);
    return { cluster, workload: new SerialWorkload(cluster, readShare) };
  }
  const factory = storeNodeFactory(options, !smallRevisions);
  const cluster = new SimulatedCluster(world, checks, nodes, factory, spares);
  if (autopilot) deployAutopilot(cluster, autopilot);
  const workload = new StoreWorkload(cluster, readShare, recordedOf(given, cluster), leaseClients);
  return { cluster, workload };
}

/** Creates the cluster and workload for a custom state machine. */
function populateWith(
  machine: AnyMachineUnderTest,
  world: World,
  checks: Checks,
  { nodes, layer }: WorldOptions,
  { options, spares }: Profile,
): Population {
  if (layer === "store") {
    throw invalidOptions(
      `A custom state machine requires the layer "raft", not "${layer}". Omit layer, or set it to "raft".`,
    );
  }
  const replicas = new Replicas(machine, checks.history);
  const cluster = new SimulatedCluster(world, checks, nodes, machineNodeFactory(options, replicas), spares);
  return { cluster, workload: new CommandWorkload(cluster, machine, replicas) };
}

/** Returns a `ClientHistory` to record client operations in, if this run will be checked for linearizability. */
function recordedOf(
  { linearizability = "sample" }: WorldOptions,
  { world }: SimulatedCluster,
): ClientHistory | undefined {
  const isSample = world.random("linearizability").below(checkedOneIn) === 0;
  const isChecked = linearizability === "sample" ? isSample : linearizability === "always";
  return isChecked ? new ClientHistory() : undefined;
}

export function requireSimulation(simulation: Pick<Simulation, "world">): void {
  if (typeof simulation?.world?.run === "function") return;
  throw invalidArgument(`Expected the result of openSimulation(), but got ${showValue(simulation)}.`);
}

const anyMs = satisfying("a number", (ms) => typeof ms === "number" && !Number.isNaN(ms));
const checkedOneIn = 4;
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
  requireSimulation(simulation);
  requireArgument(anyMs, durationMs, "durationMs");
  requireFunction(isDone, "isDone");
  const { world, history, workload } = simulation;
  const { scheduler } = world;
  let atMs = scheduler.nowMs;
  let eventsAt = 0;
  await world.run(scheduler.nowMs + durationMs, () => {
    if (scheduler.nowMs === atMs) {
      eventsAt += 1;
      if (eventsAt > maxEventsAtOnce) {
        history.fail("L14 no busy loop", `more than ${maxEventsAtOnce} events ran without time advancing`);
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
