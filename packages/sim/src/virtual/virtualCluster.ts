/**
 * Runs application tests against the production nodes and client in virtual time. All pending promise callbacks finish
 * before the next event runs. A test waits in real time only inside `world.outside`.
 */

import { errorText, invalidOptions, QuorateError, requireFunction } from "@quorate/base";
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
  withMethods,
} from "@quorate/base/options";
import type { AnyMachineDefinition } from "@quorate/client";
import { resolveMachine } from "@quorate/client/internal";
import {
  healthyProfile,
  type Profile,
  type ProfileName,
  resolveProfile,
  settingsOf,
  withoutKinds,
} from "../faults/profile.ts";
import { haveLeader } from "../liveness/progress.ts";
import { healthyLink, type LinkProfile } from "../network/paths.ts";
import { positive, profileOrName } from "../options.ts";
import type { RunRecorder } from "../recording/recorder.ts";
import { partialLink } from "../schedule/json.ts";
import { nodeCount, seed } from "../schedule/schedule.ts";
import { assertNoViolation } from "../simulate.ts";
import { runFor } from "../simulation.ts";
import { openStage, type Stage } from "../stage.ts";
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
  /**
   * The random faults, which begin with the callback: the name of a profile, or its settings. Only the faults that the
   * profile lists occur. With `swarm`, the seed chooses among all faults that the guarantees tolerate. With a profile,
   * the nodes run autopilot, and the seed chooses small thresholds for snapshots and the store. Default: none.
   */
  readonly profile?: ProfileName | Partial<Profile>;
  /** Records the run for the viewer. Recording does not affect the run. */
  readonly recorder?: RunRecorder;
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
  const stage = openVirtualStage(options);
  requireFunction(main, "The second argument of virtualCluster()");
  stage.cluster.startAll();
  return runScript(stage, main, options?.withinMs);
}

/** Calls `main` once the started nodes of the stage, if there are any, have a leader. */
export async function runScript<T>(
  opened: Stage,
  main: (world: VirtualWorld) => Promise<T>,
  withinMs: number = defaultWithinMs,
): Promise<VirtualRun<T>> {
  let end: (() => T) | undefined;
  const failed = (error: unknown): void => {
    end ??= () => {
      throw error;
    };
  };
  const calls = new PendingCalls(opened.world);
  const stage = { ...opened, calls, virtual: new VirtualWorld(opened, calls, failed) };
  await forbidRealTimers(failed, async () => {
    const { cluster, virtual, world } = stage;
    const isReady = (): boolean =>
      cluster.up().every(({ running }) => running) &&
      (cluster.up().length === 0 || haveLeader(stage, cluster.up()));
    await advance(stage, startWithinMs, isReady);
    if (!isReady())
      failed(
        new QuorateError("TIMED_OUT", `The cluster has no leader after ${startWithinMs} ms of virtual time.`),
      );
    virtual.startFaults();
    world.scheduler.schedule(0, undefined, () => {
      (async () => main(virtual))().then((value) => {
        end ??= () => value;
      }, failed);
    });
    await advance(stage, withinMs, () => end !== undefined);
    virtual.end();
  });
  const { history, world } = stage;
  assertNoViolation({ seed: world.seed, violations: history.violations, lastLines: world.trace.lastLines() });
  try {
    if (end === undefined) throw stillWaiting(stage, withinMs);
    const value = (end as () => T)();
    return {
      value,
      traceHash: world.trace.hashText(),
      virtualMs: world.scheduler.nowMs,
      events: world.events,
    };
  } catch (error) {
    // A recording of the run must show that it failed.
    history.fail("callback succeeds", errorText(error));
    throw error;
  }
}

const defaultWithinMs = 120_000;

interface VirtualStage extends Stage {
  readonly calls: PendingCalls;
  readonly virtual: VirtualWorld;
}

const clusterOptions: OptionSet<VirtualClusterOptions, "heartbeatMs" | "nodes" | "seed"> = optionSet({
  heartbeatMs: withDefault(integer(10, 1_000), 50),
  link: partialLink,
  machines: listOf(converted<AnyMachineDefinition>(unchecked, resolveMachine)),
  nodes: withDefault(nodeCount, 3),
  onLine: callback,
  profile: profileOrName,
  recorder: withMethods("attach"),
  seed: withDefault(seed, 1),
  withinMs: positive(1e9),
});

function openVirtualStage(options: VirtualClusterOptions): Stage {
  const parsed = parseOptions(clusterOptions, options, "this call");
  const stage = openStage(parsed, profileOf(parsed));
  stage.world.paths.link = { ...healthyLink, ...parsed.link };
  for (const host of stage.cluster.hosts) host.machines = parsed.machines ?? [];
  return stage;
}

/** No guarantee survives the loss of the voters, and leases assume that clocks run at nearly the same rate. */
const untoleratedKinds = ["loseVoters", "clockRate", "clockBump"];

function profileOf(options: VirtualClusterOptions & { seed: number; heartbeatMs: number }): Profile {
  const { seed, heartbeatMs, profile } = options;
  const given = settingsOf(profile ?? { ...healthyProfile, noSnapshotShare: 1 });
  if (given.replacements?.length)
    throw invalidOptions(
      "virtualCluster cannot replace the whole cluster. Choose a profile without replacements.",
    );
  const base = profile === "swarm" ? resolveProfile(seed, { noSnapshotShare: 1 }, true) : healthyProfile;
  const timing = {
    heartbeatMs,
    electionTimeoutMinMs: 3 * heartbeatMs,
    electionTimeoutMaxMs: 6 * heartbeatMs,
  };
  const settings = {
    faults: withoutKinds(base.faults, untoleratedKinds),
    meanDiskLatencyMs: base.meanDiskLatencyMs,
    clockDrift: 0,
    smallRevisions: true,
    ...given,
    link: { ...base.link, ...given.link, ...options.link },
    options: { ...base.options, ...timing, ...given.options },
  };
  if (profile === "autopilot") settings.faults = withoutKinds(settings.faults, untoleratedKinds);
  const { autopilot = false, ...resolved } = resolveProfile(seed, settings, true);
  // All nodes list each other, so that the cluster is complete when the callback starts.
  return { ...resolved, autopilot: autopilot && { ...autopilot, listed: 7, aloneForMs: 0 } };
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
