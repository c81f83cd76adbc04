/**
 * Runs application tests against the production nodes and client in virtual time. All pending promise callbacks finish
 * before the next event runs. A test waits in real time only inside `world.outside` and remote calls.
 */

import { types } from "node:util";
import {
  errorText,
  invalidArgument,
  QuorateError,
  requireFunction,
  requireRealTimers,
  timers,
} from "@quorate/base";
import {
  callback,
  converted,
  integer,
  listOf,
  type OptionSet,
  optionSet,
  parseOptions,
  satisfying,
  unchecked,
  withDefault,
  withMethods,
} from "@quorate/base/options";
import type { AnyMachineDefinition } from "@quorate/client";
import { type ClientOptions, resolveClientOptions, resolveMachine } from "@quorate/client/internal";
import {
  haveLeader,
  healthyLink,
  healthyProfile,
  type LinkProfile,
  nodeCount,
  openStage,
  type Profile,
  type ProfileName,
  partialLink,
  positive,
  profileOrName,
  Recorder,
  type RunRecorder,
  resolveProfile,
  runFor,
  type Stage,
  seed,
  settingsOf,
  type Violation,
  violationError,
  withoutKinds,
} from "@quorate/sim-cluster";
import { socketReplacements } from "../nodejs/net/socketReplacements.ts";
import { inRealTime } from "../nodejs/runtime/context.ts";
import { virtualizeGlobals } from "../nodejs/runtime/globals.ts";
import { Run } from "../nodejs/runtime/run.ts";
import { deathError, type FailureReport, reportFailure, timelineOption, withStory } from "./failure.ts";
import { VirtualWorld } from "./virtualWorld.ts";

export interface VirtualClusterOptions {
  /** The number of nodes, 1 to 7. Default: 3. */
  readonly nodes?: number;
  /** An unsigned 32-bit integer that determines all random choices. Default: 1. */
  readonly seed?: number;
  /** The date at which the run starts. Default: 2030-01-01T00:00:00Z. */
  readonly startsAt?: Date | undefined;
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
  /**
   * The HTML file to which a failed run writes its timeline, or false for none. Default: a file in
   * `node_modules/.cache/quorate`.
   */
  readonly timeline?: string | false;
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
 * - `INVALID_ARGUMENT` if code uses real I/O outside `world.outside` and remote calls.
 * - `INVARIANT_VIOLATED` if a Quorate invariant or a `world.always` condition fails, or if a process has died of an
 *   uncaught error and `main` has not read that exit.
 *
 * The message ends with the seed, the faults and calls that led to the failure, and the path of the timeline.
 */
export async function virtualCluster<T>(
  options: VirtualClusterOptions,
  main: (world: VirtualWorld) => Promise<T>,
): Promise<VirtualRun<T>> {
  const stage = openVirtualStage(options);
  requireFunction(main, "The second argument of virtualCluster()");
  stage.cluster.startAll();
  return runScript(stage, main, options ?? {});
}

/** Like `virtualCluster`, on a stage whose nodes the caller starts. */
export async function runScript<T>(
  stage: Stage,
  main: (world: VirtualWorld) => Promise<T>,
  { withinMs = defaultWithinMs, timeline, recorder: given }: VirtualClusterOptions,
): Promise<VirtualRun<T>> {
  const { world } = stage;
  const run = new Run(world);
  const recorder = (given as Recorder | undefined) ?? new Recorder({ messages: false });
  if (given === undefined) recorder.attach(stage);
  recorder.steps = run.story.steps;
  const value = (await play(stage, run, main, withinMs)) as T;
  if (stage.history.violations.length === 0) {
    return {
      value,
      traceHash: world.trace.hashText(),
      virtualMs: world.scheduler.nowMs,
      events: world.events,
    };
  }
  const replay = `run the same test with { seed: ${world.seed} }.`;
  throw failureOf(stage, run, { origin: `seed ${world.seed}`, replay, recorder, timeline });
}

/** Calls `main` once the started nodes, if any, have a leader. Any failure becomes a violation of the stage. */
export function play<T>(
  opened: Stage,
  run: Run,
  main: (world: VirtualWorld) => Promise<T>,
  withinMs: number,
): Promise<T | undefined> {
  const { cluster, history } = opened;
  const virtual = new VirtualWorld(opened, run);
  const stage = { ...opened, run, virtual };
  const isReady = (): boolean =>
    cluster.up().every(({ running }) => running) &&
    (cluster.up().length === 0 || haveLeader(stage, cluster.up()));
  return inRealTime(async () => {
    requireRealTimers();
    let end: { readonly value: T } | undefined;
    const restoreGlobals = virtualizeGlobals(socketReplacements);
    try {
      await advance(stage, startWithinMs, isReady);
      if (!isReady() && history.violations.length === 0) {
        run.fail(
          new QuorateError(
            "TIMED_OUT",
            `The cluster has no leader after ${startWithinMs} ms of virtual time.`,
          ),
        );
      }
      virtual.startFaults();
      const script = async (): Promise<void> => {
        end = { value: await main(virtual) };
      };
      virtual.clock.defer(() => void script().catch((error: unknown) => run.fail(error)));
      await advance(stage, withinMs, () => end !== undefined);
      if (history.violations.length === 0) {
        // A dead process comes first, because the callback may be waiting for it.
        const [death] = virtual.processes.unreadErrors.values();
        if (death) throw deathError(death, ` If that is expected, read world.exitOf("${death.process}").`);
        if (end === undefined) throw stillWaiting(stage, withinMs);
      }
    } catch (error) {
      run.fail(error);
    } finally {
      for (const each of virtual.network.connections) each.tellSilence(virtual.network.connections);
      run.isOver = true;
      virtual.processes.end();
      // The ended processes may still have promise callbacks, which must not get the real functions.
      await new Promise((resolve) => timers.setImmediate(resolve));
      for (const timer of run.realTimers) timers.clearTimeout(timer);
      virtual.network.close();
      restoreGlobals();
    }
    for (const cleanUp of run.cleanups) {
      await cleanUp(run.failure === undefined && history.violations.length === 0).catch((error: unknown) => {
        run.failure ??= { error };
      });
    }
    if (run.failure !== undefined && history.violations.length === 0) {
      history.fail("callback succeeds", errorText(run.failure.error), run.failure.error);
    }
    return end?.value;
  });
}

/** Returns the error with which a failed run rejects. */
export function failureOf(
  { history, world }: Stage,
  run: Run,
  report: Omit<FailureReport, "subject" | "isSudden">,
): unknown {
  const { cause, invariant, message } = history.violations[0] as Violation;
  const isCondition = invariant === "always" || invariant === "eventually";
  const subject = isCondition ? JSON.stringify(message) : "The run";
  const story = reportFailure(run, { ...report, subject, isSudden: invariant !== "eventually" });
  if (invariant === "callback succeeds" || (isCondition && cause !== undefined)) {
    return withStory(cause, story);
  }
  if (isCondition) return new QuorateError("INVARIANT_VIOLATED", story);
  return withStory(
    violationError(world.seed, history.violations[0] as Violation, world.trace.lastLines()),
    story,
  );
}

const defaultWithinMs = 120_000;

interface VirtualStage extends Stage {
  readonly run: Run;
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
  startsAt: satisfying("a Date after 1970", (value) => types.isDate(value) && value.getTime() > 0),
  timeline: timelineOption,
  withinMs: positive(1e9),
});

/** `client` has the options of the embedded clients. */
export function openVirtualStage(options: VirtualClusterOptions, client: Partial<ClientOptions> = {}): Stage {
  const parsed = parseOptions(clusterOptions, options, "this call");
  const { onLine } = parsed;
  const printer = onLine && { onLine: (line: string) => inRealTime(() => onLine(line)) };
  const stage = openStage({ ...parsed, ...printer }, profileOf(parsed));
  if (parsed.startsAt) stage.world.epochMs = parsed.startsAt.getTime();
  stage.world.paths.link = { ...healthyLink, ...parsed.link };
  for (const host of stage.cluster.hosts) {
    const { requestTimeoutMs, sessionTtlMs, session, failureDetector } = resolveClientOptions({
      endpoints: [host.address],
      ...client,
    });
    host.clientOptions = { requestTimeoutMs, sessionTtlMs, session, failureDetector };
    host.machines = parsed.machines ?? [];
  }
  return stage;
}

/** No guarantee survives the loss of the voters, and leases assume that clocks run at nearly the same rate. */
const untoleratedKinds = ["loseVoters", "clockRate", "clockBump"];

function profileOf(options: VirtualClusterOptions & { seed: number; heartbeatMs: number }): Profile {
  const { seed, heartbeatMs, profile } = options;
  const given = settingsOf(profile ?? { ...healthyProfile, noSnapshotShare: 1 });
  if (given.replacements?.length) {
    throw invalidArgument(
      "virtualCluster cannot replace the whole cluster. Choose a profile without replacements.",
    );
  }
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

/** Advances virtual time. Virtual time stops while real I/O is pending. */
async function advance(stage: VirtualStage, forMs: number, isDone: () => boolean): Promise<void> {
  const { history, run, virtual, world } = stage;
  const isOver = (): boolean => isDone() || run.failure !== undefined;
  const untilMs = world.scheduler.nowMs + forMs;
  while (!isOver() && history.violations.length === 0) {
    await run.released();
    const leftMs = untilMs - world.scheduler.nowMs;
    let hasStopped = false;
    await runFor(stage, leftMs, () => {
      virtual.afterEvent();
      hasStopped ||= isOver() || virtual.mustStop();
      return hasStopped;
    });
    if (!hasStopped) return;
  }
}

function stillWaiting({ run, virtual, world }: VirtualStage, withinMs: number): QuorateError {
  const { nowMs } = world.scheduler;
  const lines = [...run.waiting].map(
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
