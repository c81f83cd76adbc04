/**
 * Runs application tests against the production nodes and client in virtual time. All pending promise callbacks finish
 * before the next event runs. A test waits in real time only inside `world.outside`.
 */

import { QuorateError, requireFunction } from "@quorate/base";
import {
  callback,
  converted,
  integer,
  listOf,
  type OptionSet,
  optionSet,
  parseOptions,
  unchecked,
  withDefault,
} from "@quorate/base/options";
import type { AnyMachineDefinition } from "@quorate/client";
import { resolveMachine } from "@quorate/client/internal";
import { SimulatedCluster } from "../cluster/cluster.ts";
import { storeNodeFactory } from "../cluster/nodeFactory.ts";
import { healthyProfile } from "../faults/profile.ts";
import { Checks } from "../invariants/checks.ts";
import { History } from "../invariants/history.ts";
import { healthyLink, type LinkProfile } from "../network/paths.ts";
import { positive } from "../options.ts";
import { assertNoViolation, runUntilLeader } from "../scenario.ts";
import { partialLink } from "../schedule/json.ts";
import { nodeCount, seed } from "../schedule/schedule.ts";
import { runFor } from "../simulation.ts";
import { World } from "../world.ts";
import { PendingCalls } from "./pendingCalls.ts";
import { forbidRealTimers } from "./realTime.ts";
import { VirtualWorld } from "./virtualWorld.ts";

export interface VirtualClusterOptions {
  /** The number of nodes, 1 to 7. Default: 3. */
  readonly nodes?: number;
  /** An unsigned 32-bit integer that determines all random choices. Default: 1. */
  readonly seed?: number;
  /** The maximum virtual time that the callback may take. Default: 120,000 ms. */
  readonly withinMs?: number;
  /**
   * The interval between Raft heartbeats, 10 to 1,000 ms. Election timeouts are 3 to 6 times as long. A longer interval
   * makes a run cheaper, but a session's TTL must be at least 24 intervals. Default: 50.
   */
  readonly heartbeatMs?: number;
  /**
   * The network conditions. Delays affect all connections. Loss, duplication and reordering affect only connections
   * between nodes. Default: a healthy network.
   */
  readonly link?: Partial<LinkProfile>;
  /** The application-defined state machines that every node runs, as definitions. Default: none. */
  readonly machines?: readonly AnyMachineDefinition[];
  /** Called with every line of the trace. */
  readonly onLine?: (line: string) => void;
}

export interface VirtualRun<T> {
  /** The callback's return value. */
  readonly value: T;
  /** A hash of all events. The same seed, options and callback give the same hash. */
  readonly traceHash: string;
  /** The virtual time from the start of the nodes to the end of the callback. */
  readonly virtualMs: number;
  readonly events: number;
}

const startWithinMs = 20_000;

/**
 * Starts a cluster and calls `main` once the cluster is ready. Use the `world` argument to connect clients and inject
 * faults. When `main` settles, all simulated processes stop.
 *
 * Rejects with the error from `main`, or with one of these codes:
 * - `TIMED_OUT` if `main` takes longer than `withinMs`. The message lists the pending calls.
 * - `INVALID_OPTIONS` if `main` uses a real timer.
 * - `INVARIANT_VIOLATED` if a Quorate invariant or a `world.always` condition fails.
 */
export async function virtualCluster<T>(
  options: VirtualClusterOptions,
  main: (world: VirtualWorld) => Promise<T>,
): Promise<VirtualRun<T>> {
  let end: (() => T) | undefined;
  const failed = (error: unknown): void => {
    end ??= () => {
      throw error;
    };
  };
  const stage = openStage(options, failed);
  requireFunction(main, "The second argument of virtualCluster()");
  await forbidRealTimers(failed, async () => {
    const { cluster, virtual, world } = stage;
    cluster.startAll();
    await runUntilLeader(stage, { withinMs: startWithinMs });
    await advance(stage, startWithinMs, () => cluster.hosts.every((host) => host.running !== undefined));
    world.scheduler.schedule(0, undefined, () => {
      (async () => main(virtual))().then((value) => {
        end ??= () => value;
      }, failed);
    });
    await advance(stage, options?.withinMs ?? defaultWithinMs, () => end !== undefined);
    virtual.end();
  });
  assertNoViolation(stage);
  if (end === undefined) throw stillWaiting(stage, options?.withinMs ?? defaultWithinMs);
  const { world } = stage;
  const value = (end as () => T)();
  return { value, traceHash: world.trace.hashText(), virtualMs: world.scheduler.nowMs, events: world.events };
}

const defaultWithinMs = 120_000;

interface VirtualStage {
  readonly world: World;
  readonly history: History;
  readonly cluster: SimulatedCluster;
  readonly calls: PendingCalls;
  readonly virtual: VirtualWorld;
}

const clusterOptions: OptionSet<VirtualClusterOptions, "heartbeatMs" | "nodes" | "seed"> = optionSet({
  heartbeatMs: withDefault(integer(10, 1_000), 50),
  link: partialLink,
  machines: listOf(converted<AnyMachineDefinition>(unchecked, resolveMachine)),
  nodes: withDefault(nodeCount, 3),
  onLine: callback,
  seed: withDefault(seed, 1),
  withinMs: positive(1e9),
});

function openStage(options: VirtualClusterOptions, failed: (error: unknown) => void): VirtualStage {
  const { heartbeatMs, nodes, seed, link, machines, onLine } = parseOptions(
    clusterOptions,
    options,
    "this call",
  );
  const world = new World(seed, { keptLines: 200, onLine });
  world.paths.link = { ...healthyLink, ...link };
  const history = new History(world.scheduler, world.trace);
  const timing = {
    heartbeatMs,
    electionTimeoutMinMs: 3 * heartbeatMs,
    electionTimeoutMaxMs: 6 * heartbeatMs,
  };
  const factory = storeNodeFactory(timing, false, machines);
  const cluster = new SimulatedCluster(world, new Checks(history), nodes, factory, 0, (at) => `n${at + 1}`);
  for (const host of cluster.hosts) host.diskProfile.meanLatencyMs = healthyProfile.meanDiskLatencyMs;
  const calls = new PendingCalls(() => world.scheduler.nowMs);
  return { world, history, cluster, calls, virtual: new VirtualWorld(cluster, calls, failed) };
}

/** Advances virtual time. Virtual time stops while a `world.outside` call is pending. */
async function advance(stage: VirtualStage, forMs: number, isDone: () => boolean): Promise<void> {
  const { history, virtual, world } = stage;
  const untilMs = world.scheduler.nowMs + forMs;
  while (!isDone() && history.violations.length === 0) {
    await virtual.settled();
    const leftMs = untilMs - world.scheduler.nowMs;
    let hasStopped = false;
    await runFor(stage, leftMs, () => {
      virtual.afterEvent();
      hasStopped ||= isDone() || virtual.mustStop();
      return hasStopped;
    });
    if (!hasStopped) return;
  }
}

function stillWaiting({ calls, virtual, world }: VirtualStage, withinMs: number): QuorateError {
  const { nowMs } = world.scheduler;
  const lines = [...calls.waiting].map(
    ({ who, what, sinceMs }) =>
      `  ${who}${virtual.impairmentOf(who)}: ${what}, for ${Math.round(nowMs - sinceMs)} ms`,
  );
  const what =
    lines.length > 0
      ? `Pending calls:\n${lines.slice(0, shownCalls).join("\n")}`
      : "No cluster call is pending. The callback may be waiting for a killed or paused process, or for real I/O, " +
        "which belongs in world.outside(fn).";
  return new QuorateError(
    "TIMED_OUT",
    `The callback has not ended after ${withinMs} ms of virtual time (withinMs). ${what}`,
  );
}

const shownCalls = 20;
