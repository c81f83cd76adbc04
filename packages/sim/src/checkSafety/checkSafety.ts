/**
 * Property testing for a custom state machine.
 *
 * Commands that fail on their own are shrunk without a cluster. Any other failing schedule is shrunk by fast-check,
 * which knows how the commands were generated, and then by `minimize`, which also tries other seeds. A smaller case
 * must violate the same invariant. Attempts are limited instead of time, so a seed gives one result on every computer.
 */

import { emitWarning, invalidArgument, QuorateError, timers } from "@quorate/base";
import {
  abortSignal,
  callback,
  integer,
  listOf,
  type OptionSet,
  oneOf,
  optionSet,
  parseOptions,
  required,
  satisfying,
  unchecked,
  withDefault,
} from "@quorate/base/options";
import type { StateMachine } from "@quorate/node/raftAdapter";
import {
  cutAfter,
  type DefinitionUnderTest,
  type FaultKind,
  healthyProfile,
  type MachineUnderTest,
  minimize,
  type Schedule,
  seed,
  type Violation,
} from "@quorate/sim-cluster";
import type { Arbitrary, RunDetails } from "fast-check";
import { counted } from "../story/story.ts";
import { arbitrary, machineFaultKinds, nodeCounts, schedules } from "./arbitraries.ts";
import { CommandShrinker, violatedBy } from "./commandShrinker.ts";
import { CounterexampleError } from "./counterexample.ts";
import { underTest } from "./definitionUnderTest.ts";
import { fc } from "./fastCheck.ts";
import { stateChangedProbe } from "./instances.ts";
import { type MachineRun, simulateMachine } from "./simulate.ts";

/** Statistics of a successful check. */
export interface SafetyReport {
  readonly runs: number;
  readonly events: number;
  /** The number of commands that returned a result. */
  readonly acknowledged: number;
  /** The number of snapshots that were restored. If it is 0, `restore` was not tested. */
  readonly restores: number;
  /** The number of injected faults of each kind that occurred. */
  readonly faultsByKind: Readonly<Partial<Record<FaultKind, number>>>;
  /** The queries of a definition that lack `queryArguments`, or that threw at every call. */
  readonly untestedQueries: readonly string[];
}

/**
 * Runs a state machine under random faults and commands, and checks all invariants after each event.
 *
 * Throws `CounterexampleError` with the smallest failing case. Throws `INVALID_ARGUMENT` if an option is
 * invalid, if no command ever succeeded or changed the state, or if a kind in `faults` never occurred. Errors from
 * `encode` and `model` are rethrown. Throws `TIMED_OUT` if a call of the machine takes more than 10 seconds. Emits a
 * process warning if a query could not be tested.
 */
export function checkSafety<State, Command, Result>(
  options: DefinitionUnderTest<State, Command, Result> & SearchOptions<NoInfer<Command>>,
): Promise<SafetyReport>;
/** Checks a `StateMachine` for `quorate/raft`. */
export function checkSafety<Command, M extends StateMachine<unknown>>(
  options: SafetyOptions<Command, M>,
): Promise<SafetyReport>;
export async function checkSafety(
  given: Parameters<typeof underTest>[0] & SearchOptions<unknown>,
): Promise<SafetyReport> {
  const untested = new Set<string>();
  const options = underTest(given, untested) as AnySafetyOptions;
  const parsed = parseOptions(safetyOptions, options, "this call");
  const { durationMs, faults, maxCommands: maxOperations, maxFaults, nodes, path, runs, seed } = parsed;
  const search = new Search(options, [nodes].flat());
  const limits = { commands: search.commands, durationMs, faults, maxFaults, maxOperations, nodes };
  const details = await shrunk(schedules(limits), search, parsed);
  await search.minimize();
  const { found, thrown } = search;
  if (thrown !== undefined) throw thrown.error;
  if (found === undefined) {
    if (search.wasStopped) {
      throw new QuorateError(
        "ABORTED",
        `The search was aborted after ${search.runsUntilFound} of ${runs} runs.`,
      );
    }
    const report = { ...search.report(), untestedQueries: [...untested] };
    if (path === undefined) requireFaults(report, given.faults ?? []);
    if (untested.size > 0) warnOfQueries(report);
    return report;
  }
  const { instances, retries } = search.runOf.get(found.violation) as MachineRun;
  const again = await search.run(found.schedule);
  throw new CounterexampleError({
    ...found,
    applied: instances.entries,
    restores: instances.restores,
    retries,
    seed,
    path: details.counterexamplePath ?? "",
    isReplay: path !== undefined,
    runs: search.runsUntilFound,
    attempts: search.attempts,
    isSmallest: !search.wasStopped,
    isRepeatable: again.violations[0]?.message === found.violation.message,
  });
}

/** The simulator skips these faults in smaller clusters, which would lose data. */
const minNodes: Partial<Record<FaultKind, number>> = { rot: 2, olderDisk: 3, wipe: 4 };

function requireFaults({ faultsByKind, runs }: SafetyReport, requested: readonly FaultKind[]): void {
  const missing = [...new Set(requested)].filter((kind) => faultsByKind[kind] === undefined);
  if (missing.length === 0) return;
  const names = missing.map((kind) => (minNodes[kind] ? `${kind} (needs ${minNodes[kind]} nodes)` : kind));
  throw invalidArgument(
    `These faults never occurred in ${counted(runs, "run")}, so they were not tested: ${names.join(", ")}. ` +
      "Raise runs, maxFaults or nodes, or remove them from faults.",
  );
}

function warnOfQueries({ untestedQueries }: SafetyReport): void {
  emitWarning(
    "QUORATE_UNTESTED_QUERIES",
    `These queries lack an argument or always threw, so they were not tested: ${untestedQueries.join(", ")}. ` +
      `List values for their arguments, as in queryArguments: { ${untestedQueries[0]}: [1, 2] }.`,
  );
}

type AnySafetyOptions = SafetyOptions<unknown, StateMachine<unknown>>;

/**
 * Lets fast-check generate runs and shrink the first failure. If `path` is set, replays the case that `path` identifies
 * instead.
 */
async function shrunk(
  generated: Arbitrary<Schedule>,
  search: Search,
  { path, runs, seed }: { path?: string; runs: number; seed: number },
): Promise<RunDetails<[Schedule]>> {
  const property = fc.asyncProperty(generated, (schedule) => search.passes(schedule));
  if (path === undefined) return fc.check(property, { seed, numRuns: runs });
  const lost = (cause?: unknown): QuorateError =>
    new QuorateError(
      "INVALID_ARGUMENT",
      `The path ${path} matches no run. Use it with the seed and options that produced it.`,
      { cause },
    );
  let details: RunDetails<[Schedule]>;
  try {
    details = await fc.check(property, { seed, numRuns: runs, path, endOnFailure: true });
  } catch (error) {
    throw String(error).includes("Unable to replay") ? lost(error) : error;
  }
  if (search.runsUntilFound === 0 && !search.wasStopped) throw lost();
  return details;
}

/**
 * The maximum number of seeds with which `minimize` runs each reduced schedule. A few are enough, because fast-check
 * has already tried most reductions with the original seed.
 */
const seedsForEach = 3;
/** This many attempts without a cluster count as one run. */
const attemptsPerRun = 20;

class Search {
  /**
   * An error from user code that the simulation's checks did not catch. It is not a violation, so the schedule that
   * caused it is not shrunk.
   */
  thrown: { readonly error: unknown } | undefined;
  found: { readonly schedule: Schedule; readonly violation: Violation } | undefined;
  runsUntilFound = 0;
  attempts = 0;
  wasStopped = false;
  readonly commands: CommandShrinker;
  readonly runOf: WeakMap<Violation, MachineRun> = new WeakMap();
  #isShrunk = false;
  readonly #faultsByKind: Partial<Record<FaultKind, number>> = {};
  #events = 0;
  #acknowledged = 0;
  #restores = 0;
  #hasChangedState = false;
  #usesDirectory = false;
  readonly #options: AnySafetyOptions;
  readonly #nodes: readonly number[];

  constructor(options: AnySafetyOptions, nodes: readonly number[]) {
    this.#nodes = nodes;
    this.commands = new CommandShrinker(options.commands);
    this.#options = options;
  }

  /** Runs on real files are so slow that a test would time out while a failure is shrunk. */
  get #maxAttempts(): number {
    return this.#options.maxAttempts ?? (this.#usesDirectory ? 50 : 500);
  }

  /**
   * The property that fast-check tests. After the search has stopped, this method returns true without running the
   * schedule, so that fast-check finishes quickly.
   */
  async passes(schedule: Schedule): Promise<boolean> {
    if (this.thrown !== undefined || this.#isShrunk) return true;
    const isFirst = this.found === undefined;
    if (this.#options.signal?.aborted || (!isFirst && this.attempts >= this.#maxAttempts)) {
      this.wasStopped = true;
      return true;
    }
    if (isFirst) this.runsUntilFound += 1;
    else this.attempts += 1;
    const isFailing = await this.#keeps(schedule);
    if (isFirst && isFailing) await this.#shrinkCommands();
    this.commands.contexts.clear();
    return !isFailing;
  }

  /** Runs the schedule, and keeps it if it fails like the earlier ones. */
  async #keeps(schedule: Schedule): Promise<boolean> {
    const result = await this.#attempt(schedule);
    const violation = result?.violations[0];
    if (result === undefined || violation === undefined) return false;
    if (this.found !== undefined && this.found.violation.invariant !== violation.invariant) return false;
    this.found = { schedule: cutAfter(result.schedule, violation), violation };
    return true;
  }

  /** Shrinks the applied commands, if they fail alone. A healthy cluster must confirm the result. */
  async #shrinkCommands(): Promise<void> {
    const { schedule, violation } = this.found as NonNullable<Search["found"]>;
    const { entries, needsRun, usesDirectory } = (this.runOf.get(violation) as MachineRun).instances;
    let attempts = 0;
    const { signal } = this.#options;
    const mayGoOn = (): boolean => attempts < attemptsPerRun * this.#maxAttempts && !signal?.aborted;
    const fails = async (list: readonly unknown[]): Promise<boolean> => {
      if (!mayGoOn()) return false;
      // The signal can abort only between turns of the event loop.
      if (++attempts % attemptsPerRun === 0) await new Promise((resolve) => timers.setImmediate(resolve));
      return violatedBy(this.#options, list) === violation.invariant;
    };
    const applied = entries.map(({ command }) => command);
    if (needsRun || usesDirectory || !(await fails(applied))) return;
    // The commands begin after the first election, so that no retry reorders them.
    const operations = (await this.commands.smallest(applied, fails)).map((command, at) => ({
      atMs: 1_000 + 10 * at,
      operation: { kind: "command", client: 0, command, timeoutMs: 1_000 } as const,
    }));
    const calm = { nodes: Math.min(...this.#nodes), profile: healthyProfile, faults: [], operations };
    this.#isShrunk = await this.#keeps({ ...schedule, ...calm, durationMs: 2_000 + 10 * operations.length });
    this.attempts += this.#isShrunk ? attempts : 1;
    this.wasStopped = this.#isShrunk && !mayGoOn();
  }

  /** Shrinks the counterexample further with the remaining attempts. */
  async minimize(): Promise<void> {
    const left = this.#maxAttempts - this.attempts;
    if (!this.found || this.thrown || this.wasStopped || this.#isShrunk || left < 2) return;
    const fails = async (schedule: Schedule): Promise<Violation | undefined> => {
      if (this.thrown !== undefined || !this.#nodes.includes(schedule.nodes)) return undefined;
      return (await this.#attempt(schedule))?.violations[0];
    };
    const small = await minimize(this.found.schedule, fails, {
      maxRuns: left,
      maxMs: Infinity,
      maxSeeds: seedsForEach,
      signal: this.#options.signal,
    });
    // `small` is undefined if the failure did not occur again. `CounterexampleError` reports such unrepeatable cases.
    this.attempts += small?.runs ?? 1;
    if (small === undefined) return;
    this.found = { schedule: small.schedule, violation: small.violation };
    this.wasStopped = !small.isComplete;
  }

  async run(schedule: Schedule): Promise<MachineRun> {
    const result = await simulateMachine({ schedule, keptLines: 1 }, this.#options);
    if (result.violations[0] !== undefined) this.runOf.set(result.violations[0], result);
    for (const { fault } of result.schedule.faults) {
      this.#faultsByKind[fault.kind] = (this.#faultsByKind[fault.kind] ?? 0) + 1;
    }
    this.#usesDirectory ||= result.instances.usesDirectory;
    this.#events += result.events;
    this.#restores += result.instances.restores.length;
    this.#acknowledged += result.stats.acknowledged;
    this.#hasChangedState ||= result.probes.has(stateChangedProbe);
    return result;
  }

  #attempt(schedule: Schedule): Promise<MachineRun | undefined> {
    return this.run(schedule).catch((error: unknown) => {
      this.thrown = { error };
      return undefined;
    });
  }

  report(): Omit<SafetyReport, "untestedQueries"> {
    const { runsUntilFound } = this;
    const acknowledged = this.#acknowledged;
    if (acknowledged === 0 && runsUntilFound > 1) {
      throw invalidArgument(
        `No command succeeded in ${runsUntilFound} runs, so nothing was tested. ` +
          "Raise maxCommands or durationMs, or lower maxFaults.",
      );
    }
    if (!this.#hasChangedState && acknowledged > 0) {
      throw invalidArgument(
        `None of ${acknowledged} commands changed the state, so only the initial state was tested. ` +
          "apply() must change the state in place, not return or assign a new one, and a state option must return it. " +
          "Also check that commands generates single valid commands, not arrays of them.",
      );
    }
    return {
      runs: runsUntilFound,
      events: this.#events,
      acknowledged,
      restores: this.#restores,
      faultsByKind: this.#faultsByKind,
    };
  }
}

/** The options of `checkSafety`. */
export interface SafetyOptions<Command, M extends StateMachine<unknown>>
  extends MachineUnderTest<Command, M>,
    SearchOptions<Command> {}

export interface SearchOptions<Command> {
  /** Generates the commands that clients send. The commands must be plain data unless `encode` is set. */
  readonly commands: Arbitrary<Command>;
  /** The number of nodes (1 to 7), or a list of choices. Default: 3. */
  readonly nodes?: number | readonly number[];
  /** The number of random schedules to run. Default: 100. */
  readonly runs?: number;
  /** The seed that determines all runs. Default: 1. */
  readonly seed?: number;
  /**
   * The fast-check replay path from a counterexample. If set, the case that this path identifies is run and shrunk, and
   * no new cases are generated.
   */
  readonly path?: string;
  /** The length of the period in which faults and commands occur, in virtual milliseconds. Default: 2,000. */
  readonly durationMs?: number;
  /** The maximum number of commands per run. Default: 100. */
  readonly maxCommands?: number;
  /** The maximum number of faults per run. Default: 6. */
  readonly maxFaults?: number;
  /** The fault kinds to inject. Each must occur. Default: any that need no autopilot or client connections. */
  readonly faults?: readonly FaultKind[];
  /** The maximum number of runs spent shrinking. Default: 500, or 50 if the machine uses `directory`. */
  readonly maxAttempts?: number;
  /**
   * Stops the search after the current run. `checkSafety` then rejects with the smallest counterexample so far. If no
   * counterexample has been found, `checkSafety` rejects with `ABORTED`.
   */
  readonly signal?: AbortSignal;
}

type Defaulted = "nodes" | "runs" | "seed" | "durationMs" | "maxCommands" | "maxFaults" | "faults";

const safetyOptions: OptionSet<AnySafetyOptions, Defaulted> = optionSet({
  machine: required(callback),
  state: required(callback),
  commands: required(arbitrary),
  encode: unchecked,
  invariant: unchecked,
  model: unchecked,
  retries: integer(0, 1_000),
  nodes: withDefault(nodeCounts, 3),
  runs: withDefault(integer(1, 1_000_000), 100),
  seed: withDefault(seed, 1),
  path: satisfying(
    'colon-separated numbers from a counterexample, such as "8:1:2"',
    (value) => typeof value === "string" && /^\d+(:\d+)*$/.test(value),
  ),
  durationMs: withDefault(integer(10, 600_000), 2_000),
  maxCommands: withDefault(integer(0, 10_000), 100),
  maxFaults: withDefault(integer(0, 1_000), 6),
  // A repeated kind is chosen more often. Most bugs of a state machine need a crash.
  faults: withDefault(listOf(oneOf(machineFaultKinds)), [...machineFaultKinds, "crash", "crash", "crash"]),
  maxAttempts: integer(0, 1_000_000),
  signal: abortSignal,
});
