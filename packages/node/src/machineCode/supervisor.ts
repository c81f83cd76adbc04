/** Limits the harm that one machine's code can do to this node. Unlike an instance, it lasts as long as the node. */

import { type Clock, emitWarning, type Logger, limitLogger, type Notice, type Steps } from "@quorate/base";
import type { ResolvedMachine } from "@quorate/client/internal";
import type { QueryRefusal, StoredCommand } from "@quorate/kv/machine";
import { type MachineResult, warningOf } from "@quorate/protocol";
import { isTimeout, messageOf, runWithin } from "./limitedRun.ts";
import { changeRefusal } from "./queryGuard.ts";
import { withStrayErrors } from "./strayErrors.ts";

/** Starting a time limit is expensive, so calls of a query that start within this time share one. */
export const sharedQueryMs = 1;
/** The time limit for queries after one has run out of time. Fast queries keep working under this limit. */
const reducedLimitMs = 20;
/** How much longer a restriction lasts than the time that was lost. */
const backoffFactor = 20;
const maxMessageLength = 200;
/** As long as the warning about repeated elections, which a pause may explain. */
const pauseWarningMs = 300_000;
/** The checks of commands may take `checkBurstMs` at once, and this share of the time. */
const checkShare = 0.02;
const checkBurstMs = 100;

const determinismRemedy =
  "Put times, random values and new ids in the command, and keep all data in the state.";

export class MachineSupervisor {
  readonly definition: ResolvedMachine;
  readonly logger: Logger;
  /** For failures that a client can repeat with each command. */
  readonly #commandLogger: Logger;
  readonly clock: Pick<Clock, "nowMs">;
  /** The failed commands, which a rebuild or a replay skips. */
  readonly skipped: WeakMap<StoredCommand, MachineResult> = new WeakMap();
  /** The query that last used up the full time limit, and the time until which the reduced limit applies. */
  #reduced: { readonly query: string; readonly untilMs: number } | undefined;
  /** By query name. */
  readonly #refusedUntilMs = new Map<string, number>();
  readonly #longPauseMs: number;
  #pause: { readonly warning: Notice; readonly untilMs: number } | undefined;
  readonly #uncheckedQueries = new Set<string>();
  /** The time at which past checks no longer count. */
  #checkedUntilMs = 0;
  #hasFailedCheck = false;
  /** The queries that were seen to change the state. */
  readonly #changingQueries = new Set<string>();
  #changeWarning: Notice | undefined;
  #strayErrors = 0;
  #strayWarning: Notice | undefined;

  constructor(definition: ResolvedMachine, logger: Logger, clock: Pick<Clock, "nowMs">, longPauseMs: number) {
    this.#longPauseMs = longPauseMs;
    this.definition = definition;
    this.logger = logger;
    this.#commandLogger = limitLogger(logger, clock);
    this.clock = clock;
  }

  warnings(): readonly Notice[] {
    const pause = this.clock.nowMs() < (this.#pause?.untilMs ?? 0) ? this.#pause?.warning : undefined;
    return [this.#strayWarning, this.#changeWarning, this.#queryWarning() ?? pause].filter(
      (each) => each !== undefined,
    );
  }

  /** Calls the machine's code. */
  run<T>(fn: () => T): T {
    return withStrayErrors((error) => this.#reportStray(error), fn);
  }

  runLimited<T>(activity: string, timeoutMs: number, fn: () => T): T {
    return this.#time(activity, () => this.run(() => runWithin(timeoutMs, fn)));
  }

  *timeSteps<T>(activity: string, steps: Steps<T>): Steps<T> {
    for (;;) {
      const step = this.#time(activity, () => steps.next());
      if (step.done) return step.value;
      yield;
    }
  }

  #time<T>(activity: string, fn: () => T): T {
    const startMs = this.clock.nowMs();
    try {
      return fn();
    } finally {
      const pauseMs = Math.round(this.clock.nowMs() - startMs);
      if (pauseMs >= this.#longPauseMs) this.#reportPause(activity, pauseMs);
    }
  }

  #reportPause(activity: string, pauseMs: number): void {
    const machine = this.definition.name;
    const warning = warningOf({ code: "MACHINE_SLOW", machine, pauseMs, activity });
    this.#pause = { warning, untilMs: this.clock.nowMs() + pauseWarningMs };
    this.#commandLogger.warn({ machine, activity, pauseMs }, "A machine blocked this node.");
  }

  commandFailed(err: unknown, index: number): void {
    this.#commandLogger.error(
      { err, index, machine: this.definition.name },
      "A machine failed to apply a command.",
    );
  }

  /** Returns false for a query that has changed the state, because each change makes the node rebuild the state. */
  trusts(query: string): boolean {
    return !this.#changingQueries.has(query);
  }

  ranUnchecked(query: string): void {
    this.#uncheckedQueries.add(query);
  }

  /** Returns true if the node has time to check a command. After a failed check, it checks every command. */
  mayCheck(): boolean {
    return this.#hasFailedCheck || this.#checkedUntilMs - this.clock.nowMs() < checkBurstMs / checkShare;
  }

  /** Runs a check, which returns whether it passed. Its cost is limited, because the process may pause. */
  check(passes: () => boolean): void {
    const startMs = this.clock.nowMs();
    if (!passes()) this.#hasFailedCheck = true;
    const costMs = Math.min(checkBurstMs, this.clock.nowMs() - startMs) / checkShare;
    this.#checkedUntilMs = Math.max(startMs, this.#checkedUntilMs) + costMs;
  }

  /** Reports a command that had two different effects on the same state. */
  reportRandomCommand(index: number): string {
    const problem = `apply() is not deterministic: two calls for entry ${index} gave different results or states.`;
    return this.#report(`${problem} ${determinismRemedy}`, { index });
  }

  reportChangingQuery(query: string): void {
    this.#changingQueries.add(query);
    this.#report(`The query "${query}" changed the state, which this node has rebuilt. ${changeRefusal}`, {
      query,
    });
  }

  /** Reports that a replay gave other results or another state. */
  reportChange(wasQueried: boolean): string {
    const cause = wasQueried
      ? `a query (${[...this.#uncheckedQueries].join(", ")}) changed the state. ${changeRefusal}`
      : `initial() or apply() is not deterministic. ${determinismRemedy}`;
    return this.#report(`A replay of its commands gave other results or another state, so ${cause}`);
  }

  /** Returns the problem and its remedy. */
  #report(problem: string, fields: object = {}): string {
    const machine = this.definition.name;
    const description = `${problem} Correct the code and restart the node.`;
    const warning = warningOf({ code: "MACHINE_STATE_CHANGED", machine, description });
    this.logger.error({ machine, ...fields }, warning.message);
    // The default logger is silent.
    if (this.#changeWarning === undefined) emitWarning("QUORATE_MACHINE_STATE_CHANGED", warning.message);
    this.#changeWarning ??= warning;
    return description;
  }

  /**
   * Runs calls of a query, unless queries that ran out of time have had their share of the node's time. Each call that
   * `fn` starts within `sharedQueryMs` has the full time limit.
   */
  query(query: string, fn: () => void): QueryRefusal | undefined {
    const { name: machine, timeoutMs } = this.definition;
    const warning = this.#queryWarning();
    const refusal = warning && ({ kind: "refused", message: warning.message } as const);
    if (refusal !== undefined && this.clock.nowMs() < (this.#refusedUntilMs.get(query) ?? 0)) return refusal;
    const shortMs = Math.min(timeoutMs, reducedLimitMs);
    const limitMs = refusal === undefined ? timeoutMs : shortMs;
    try {
      this.runLimited(`running the query "${query}"`, limitMs + sharedQueryMs, fn);
      return undefined;
    } catch (err) {
      if (!isTimeout(err)) throw err;
      const nowMs = this.clock.nowMs();
      // All queries that run out of time divide one share between them.
      const sharers = this.#refusedUntilMs.set(query, nowMs).size;
      this.#refusedUntilMs.set(query, nowMs + shortMs * backoffFactor * sharers);
      if (refusal !== undefined) return refusal;
      this.#reduced = { query, untilMs: nowMs + timeoutMs * backoffFactor };
      this.logger.warn({ machine, query, timeoutMs }, "A query of a machine ran out of time.");
      throw new Error(`Script execution timed out after ${timeoutMs}ms`, { cause: err });
    }
  }

  #queryWarning(): Notice | undefined {
    if (this.#reduced === undefined || this.clock.nowMs() >= this.#reduced.untilMs) return undefined;
    const { name: machine, timeoutMs } = this.definition;
    const facts = { machine, query: this.#reduced.query, timeoutMs, forMs: timeoutMs * backoffFactor };
    return warningOf({ code: "MACHINE_QUERIES_LIMITED", ...facts });
  }

  #reportStray(err: unknown): void {
    const machine = this.definition.name;
    this.#strayErrors += 1;
    const failure = messageOf(err).slice(0, maxMessageLength);
    this.#strayWarning = warningOf({ code: "MACHINE_ASYNC_FAILED", machine, failure });
    // Log ever more rarely, because every command may cause such an error.
    if (Number.isInteger(Math.log2(this.#strayErrors))) {
      this.logger.error({ err, machine, count: this.#strayErrors }, "Asynchronous work of a machine failed.");
    }
  }
}
