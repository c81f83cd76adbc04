/**
 * Property testing for a custom state machine.
 *
 * A failing schedule is shrunk twice: first by fast-check, which knows how the commands were generated, then
 * by `minimize`, which also tries other seeds. Both preserve the violated invariant. Both are limited by runs
 * instead of time, so a seed gives the same counterexample on every machine.
 */
import { QuorateError, type StateMachine } from "@quorate/raft";
import fc, { type Arbitrary, type RunDetails } from "fast-check";
import type { Violation } from "../invariants/history.ts";
import type { AnyMachineUnderTest } from "../machine/machineUnderTest.ts";
import { minimize } from "../schedule/minimize.ts";
import type { Schedule } from "../schedule/schedule.ts";
import { cutAfter } from "../schedule/smaller.ts";
import { type SimulationResult, simulate } from "../simulate.ts";
import { schedules } from "./arbitraries.ts";
import { CounterexampleError } from "./counterexample.ts";
import { type ResolvedSafetyOptions, resolveSafetyOptions, type SafetyOptions } from "./safetyOptions.ts";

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
 * Throws `CounterexampleError` with the smallest failing case. Throws `INVALID_OPTIONS` if an option is
 * invalid or no command ever succeeded. Errors from `encode` and `model` are rethrown.
 */
export async function checkSafety<Command, M extends StateMachine<unknown>>(
  options: SafetyOptions<Command, M>,
): Promise<SafetyReport> {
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

/** Lets fast-check generate runs and shrink the first failure, or replay `path`. */
async function shrunk(
  generated: Arbitrary<Schedule>,
  search: Search,
  { path, runs, seed }: Pick<ResolvedSafetyOptions, "path" | "runs" | "seed">,
): Promise<Shrunk> {
  const property = fc.asyncProperty(generated, (schedule) => search.passes(schedule));
  if (path === undefined) return fc.check(property, { seed, numRuns: runs });
  const lost = (cause?: unknown): QuorateError =>
    new QuorateError(
      "INVALID_OPTIONS",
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

/** Few seeds are needed, because fast-check has already tried most reductions with the original seed. */
const seedsForEach = 3;

class Search {
  /** An error from user code outside the simulation's checks. It is not a violation, so it is not shrunk. */
  thrown: { readonly error: unknown } | undefined;
  found: { readonly schedule: Schedule; readonly violation: Violation } | undefined;
  runsUntilFound = 0;
  attempts = 0;
  wasStopped = false;
  private events = 0;
  private acknowledged = 0;
  private readonly machine: AnyMachineUnderTest;
  private readonly maxAttempts: number;
  private readonly signal: AbortSignal | undefined;

  private readonly nodes: readonly number[];

  // biome-ignore lint/suspicious/noExplicitAny: each machine receives only its own command type.
  constructor(options: SafetyOptions<any, any>, nodes: readonly number[]) {
    this.nodes = nodes;
    this.machine = options;
    this.maxAttempts = options.maxAttempts ?? 500;
    this.signal = options.signal;
  }

  /** The property. After a stop it always returns true, which lets fast-check finish. */
  async passes(schedule: Schedule): Promise<boolean> {
    if (this.thrown !== undefined) return true;
    if (this.signal?.aborted === true || (this.found !== undefined && this.attempts >= this.maxAttempts)) {
      this.wasStopped = true;
      return true;
    }
    if (this.found === undefined) this.runsUntilFound += 1;
    else this.attempts += 1;
    let violation: Violation | undefined;
    try {
      violation = await this.violationOf(schedule);
    } catch (error) {
      this.thrown = { error };
    }
    if (violation === undefined) return true;
    if (this.found !== undefined && this.found.violation.invariant !== violation.invariant) return true;
    this.found = { schedule: cutAfter(schedule, violation), violation };
    return false;
  }

  /** Shrinks the counterexample further with the remaining attempts. */
  async minimize(): Promise<void> {
    const left = this.maxAttempts - this.attempts;
    if (this.found === undefined || this.thrown !== undefined || this.wasStopped || left < 2) return;
    const fails = async (schedule: Schedule): Promise<Violation | undefined> => {
      if (this.thrown !== undefined || !this.nodes.includes(schedule.nodes)) return undefined;
      try {
        return await this.violationOf(schedule);
      } catch (error) {
        this.thrown = { error };
        return undefined;
      }
    };
    const small = await minimize(this.found.schedule, fails, {
      maxRuns: left,
      maxMs: Number.POSITIVE_INFINITY,
      maxSeeds: seedsForEach,
      ...(this.signal === undefined ? {} : { signal: this.signal }),
    });
    // Undefined means that the failure did not reproduce, which the error message reports.
    this.attempts += small?.runs ?? 1;
    if (small === undefined) return;
    this.found = { schedule: small.schedule, violation: small.violation };
    this.wasStopped = !small.isComplete;
  }

  async run(schedule: Schedule): Promise<SimulationResult> {
    const result = await simulate({ schedule, machine: this.machine, keptLines: 1 });
    this.events += result.events;
    this.acknowledged += result.stats.acknowledged;
    return result;
  }

  private async violationOf(schedule: Schedule): Promise<Violation | undefined> {
    return (await this.run(schedule)).violations[0];
  }

  report(): SafetyReport {
    const { acknowledged, events, runsUntilFound } = this;
    if (acknowledged === 0 && runsUntilFound > 1) {
      throw new QuorateError(
        "INVALID_OPTIONS",
        `No command succeeded in ${runsUntilFound} runs, so nothing was tested. ` +
          "Raise maxCommands or durationMs, or lower maxFaults.",
      );
    }
    return { runs: runsUntilFound, events, acknowledged };
  }
}
