/** Assembles the parts of a run, and advances them in virtual time. */
import { type NodeFactory, SimulatedCluster } from "./cluster/cluster.ts";
import { deployAutopilot } from "./cluster/deployment.ts";
import { raftNodeFactory, storeNodeFactory } from "./cluster/nodeFactory.ts";
import { healthyLink } from "./environment/network/paths.ts";
import { World } from "./environment/world.ts";
import { Nemesis } from "./faults/nemesis.ts";
import { type Profile, resolveProfile, settingsOf } from "./faults/profile.ts";
import { Checks } from "./invariants/checks.ts";
import { History } from "./invariants/history.ts";
import type { WorldOptions } from "./options.ts";
import type { Recorder } from "./recorder.ts";
import { SerialWorkload } from "./workloads/raft/serials.ts";
import { StoreWorkload } from "./workloads/store.ts";
import type { Workload } from "./workloads/workload.ts";

/** The nodes, environment, faults and checks that `simulate`, `checkSafety` and `virtualCluster` share. */
export interface Stage {
  readonly world: World;
  readonly cluster: SimulatedCluster;
  readonly history: History;
  readonly nemesis: Nemesis;
  readonly profile: Profile;
}

/** Creates a stage without starting its nodes. By default, they are full nodes. */
export function openStage(
  { seed, nodes, keptLines = 200, onLine, recorder }: WorldOptions,
  profile: Profile,
  factory: NodeFactory = storeNodeFactory(profile.options, !profile.smallRevisions, profile.thresholds),
): Stage {
  const world = new World(seed, { keptLines, onLine });
  const history = new History(world.scheduler, world.trace);
  const cluster = new SimulatedCluster(world, new Checks(history), nodes, factory, profile.spares);
  if (profile.autopilot) deployAutopilot(cluster, profile.autopilot);
  world.paths.link = { ...healthyLink, ...profile.link };
  const clocks = world.random("clock rates");
  for (const host of cluster.hosts) {
    host.normalClockRate += (profile.clockDrift ?? 0) * (2 * clocks.fraction() - 1);
    host.setClockRate(host.normalClockRate);
    host.diskProfile.meanLatencyMs = profile.meanDiskLatencyMs;
  }
  const stage = { world, cluster, history, nemesis: new Nemesis(cluster, profile), profile };
  (recorder as Recorder | undefined)?.attach(stage);
  return stage;
}

/** A stage with the simulator's own clients. */
export interface Simulation extends Stage {
  readonly workload: Workload;
}

/** Creates a simulation without starting its nodes. */
export function openSimulation(options: WorldOptions): Simulation {
  const { seed, layer = "store" } = options;
  const profile = resolveProfile(seed, settingsOf(options.profile), layer === "store");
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
