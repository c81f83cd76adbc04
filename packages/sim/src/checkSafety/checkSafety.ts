/**
 * Property testing for a custom state machine.
 *
 * A failing schedule is shrunk twice: first by fast-check, which knows how the commands were generated, then by
 * `minimize`, which also tries other seeds. Both steps keep only schedules that violate the same invariant. Shrinking
 * is limited by the number of runs instead of by time. It therefore does not depend on the computer's speed, and a seed
 * gives the same counterexample on every computer.
 */

import { invalidArgument, QuorateError } from "@quorate/base";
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
import type { StateMachine } from "@quorate/node/raftMachine";
import {
  type AnyMachineUnderTest,
  cutAfter,
  type DefinitionUnderTest,
  type FaultKind,
  type MachineStart,
  type MachineUnderTest,
  minimize,
  type Schedule,
  type SimulationResult,
  seed,
  type Violation,
} from "@quorate/sim-cluster";
import type { Arbitrary, RunDetails } from "fast-check";
import {
  arbitrary,
  machineFaultKinds,
  nodeCounts,
  type ScheduleConstraints,
  schedules,
} from "./arbitraries.ts";
import { CounterexampleError } from "./counterexample.ts";
import { underTest } from "./definitionUnderTest.ts";
import { fc } from "./fastCheck.ts";
import { stateChangedProbe } from "./instances.ts";
import { simulate } from "./simulate.ts";

/** Statistics of a successful check. */
export interface SafetyReport {
  readonly runs: number;
  readonly events: number;
  /** The number of commands that returned a result. */
  readonly acknowledged: number;
}

/**
 * Runs a state machine under random faults and commands, and checks all invariants after each event.
 *
 * Throws `CounterexampleError` with the smallest failing case. Throws `INVALID_ARGUMENT` if an option is
 * invalid, or if no command ever succeeded or changed the state. Errors from `encode` and `model` are rethrown. Throws
 * `TIMED_OUT` if a call of the machine takes more than 10 seconds.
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
  const options = underTest(given) as SafetyOptions<unknown, StateMachine<unknown>>;
  const { path, runs, seed, ...constraints } = resolveSafetyOptions(options);
  const counts = typeof constraints.nodes === "object" ? constraints.nodes : [constraints.nodes ?? 3];
  const search = new Search(options, counts);
  const details = await shrunk(schedules(constraints), search, { path, runs, seed });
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
    return search.report();
  }
  const again = await search.run(found.schedule);
  throw new CounterexampleError({
    ...found,
    retries: again.retries,
    seed,
    path: details.counterexamplePath ?? "",
    isReplay: path !== undefined,
    runs: search.runsUntilFound,
    attempts: search.attempts,
    isSmallest: !search.wasStopped,
    isRepeatable: again.violations[0]?.message === found.violation.message,
  });
}

type Shrunk = RunDetails<[Schedule]>;

/**
 * Lets fast-check generate runs and shrink the first failure. If `path` is set, replays the case that `path` identifies
 * instead.
 */
async function shrunk(
  generated: Arbitrary<Schedule>,
  search: Search,
  { path, runs, seed }: Pick<ResolvedSafetyOptions, "path" | "runs" | "seed">,
): Promise<Shrunk> {
  const property = fc.asyncProperty(generated, (schedule) => search.passes(schedule));
  if (path === undefined) return fc.check(property, { seed, numRuns: runs });
  const lost = (cause?: unknown): QuorateError =>
    new QuorateError(
      "INVALID_ARGUMENT",
      `The path ${path} matches no run. Use it with the seed and options that produced it.`,
      { cause },
    );
  let details: Shrunk;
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
  #events = 0;
  #acknowledged = 0;
  #hasChangedState = false;
  readonly #machine: AnyMachineUnderTest;
  #maxAttempts: number;
  readonly #signal: AbortSignal | undefined;

  readonly #nodes: readonly number[];

  // biome-ignore lint/suspicious/noExplicitAny: each machine receives only its own command type.
  constructor(options: SafetyOptions<any, any>, nodes: readonly number[]) {
    this.#nodes = nodes;
    // Runs on real files are so slow that a test would time out while a failure is shrunk.
    const get = (start: object, key: string | symbol): unknown => {
      if (key === "directory") this.#maxAttempts = options.maxAttempts ?? 50;
      return Reflect.get(start, key);
    };
    this.#machine = Object.create(options, {
      machine: { value: (start: MachineStart) => options.machine(new Proxy<MachineStart>(start, { get })) },
    });
    this.#maxAttempts = options.maxAttempts ?? 500;
    this.#signal = options.signal;
  }

  /**
   * The property that fast-check tests. After the search has stopped, this method returns true without running the
   * schedule, so that fast-check finishes quickly.
   */
  async passes(schedule: Schedule): Promise<boolean> {
    if (this.thrown !== undefined) return true;
    if (this.#signal?.aborted === true || (this.found !== undefined && this.attempts >= this.#maxAttempts)) {
      this.wasStopped = true;
      return true;
    }
    if (this.found === undefined) this.runsUntilFound += 1;
    else this.attempts += 1;
    const result = await this.#attempt(schedule);
    const violation = result?.violations[0];
    if (result === undefined || violation === undefined) return true;
    if (this.found !== undefined && this.found.violation.invariant !== violation.invariant) return true;
    this.found = { schedule: cutAfter(result.schedule, violation), violation };
    return false;
  }

  /** Shrinks the counterexample further with the remaining attempts. */
  async minimize(): Promise<void> {
    const left = this.#maxAttempts - this.attempts;
    if (this.found === undefined || this.thrown !== undefined || this.wasStopped || left < 2) return;
    const fails = async (schedule: Schedule): Promise<Violation | undefined> => {
      if (this.thrown !== undefined || !this.#nodes.includes(schedule.nodes)) return undefined;
      return (await this.#attempt(schedule))?.violations[0];
    };
    const small = await minimize(this.found.schedule, fails, {
      maxRuns: left,
      maxMs: Infinity,
      maxSeeds: seedsForEach,
      signal: this.#signal,
    });
    // `small` is undefined if the failure did not occur again. `CounterexampleError` reports such unrepeatable cases.
    this.attempts += small?.runs ?? 1;
    if (small === undefined) return;
    this.found = { schedule: small.schedule, violation: small.violation };
    this.wasStopped = !small.isComplete;
  }

  async run(schedule: Schedule): Promise<SimulationResult> {
    const result = await simulate({ schedule, machine: this.#machine, keptLines: 1 });
    this.#events += result.events;
    this.#acknowledged += result.stats.acknowledged;
    this.#hasChangedState ||= result.probes.has(stateChangedProbe);
    return result;
  }

  #attempt(schedule: Schedule): Promise<SimulationResult | undefined> {
    return this.run(schedule).catch((error: unknown) => {
      this.thrown = { error };
      return undefined;
    });
  }

  report(): SafetyReport {
    const { runsUntilFound } = this;
    const acknowledged = this.#acknowledged;
    const events = this.#events;
    if (acknowledged === 0 && runsUntilFound > 1) {
      throw invalidArgument(
        `No command succeeded in ${runsUntilFound} runs, so nothing was tested. ` +
          "Raise maxCommands or durationMs, or lower maxFaults.",
      );
    }
    if (!this.#hasChangedState && acknowledged > 0) {
      throw invalidArgument(
        `None of ${acknowledged} commands changed the state, so only the initial state was tested. ` +
          "apply() must change the state in place, not return or assign a new one. " +
          "Also check that commands generates single valid commands, not arrays of them.",
      );
    }
    return { runs: runsUntilFound, events, acknowledged };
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
  /** The fault kinds to inject. Default: all that need no autopilot or client connections. */
  readonly faults?: readonly FaultKind[];
  /** The maximum number of runs spent shrinking. Default: 500, or 50 if the machine uses `directory`. */
  readonly maxAttempts?: number;
  /**
   * Stops the search after the current run. `checkSafety` then rejects with the smallest counterexample so far. If no
   * counterexample has been found, `checkSafety` rejects with `ABORTED`.
   */
  readonly signal?: AbortSignal;
}

export interface ResolvedSafetyOptions extends ScheduleConstraints {
  readonly runs: number;
  readonly seed: number;
  readonly path: string | undefined;
}

type Defaulted = "nodes" | "runs" | "seed" | "durationMs" | "maxCommands" | "maxFaults" | "faults";

const safetyOptions: OptionSet<SafetyOptions<unknown, StateMachine<unknown>>, Defaulted> = optionSet({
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

/** Applies defaults. Throws `INVALID_ARGUMENT` if an option is invalid. */
function resolveSafetyOptions(options: object): ResolvedSafetyOptions {
  const parsed = parseOptions(safetyOptions, options, "this call");
  const {
    commands,
    durationMs,
    faults,
    maxFaults,
    maxCommands: maxOperations,
    nodes,
    path,
    runs,
    seed,
  } = parsed;
  return Object.freeze({ commands, durationMs, faults, maxFaults, maxOperations, nodes, path, runs, seed });
}
