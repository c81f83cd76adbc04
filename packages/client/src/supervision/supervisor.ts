/**
 * Supervises the long-running work of one client: elections, schedules, shards, queue workers, groups and caches. It
 * restarts their loops, reports what keeps them from working, and stops them before the client closes.
 */

import {
  AbortScope,
  type Backoff,
  backoffMs,
  type Cancel,
  type Clock,
  callListener,
  errorCode,
  errorText,
  type Logger,
  type Outcome,
  onAbort,
  QuorateError,
  type Random,
  sleep,
  whenAborted,
  within,
  withTimeout,
} from "@quorate/base";
import { type JobState, maxIncidentalCrashes, voterWaitMs } from "@quorate/protocol";
import type { RecipeProblem } from "../api/metrics.ts";
import type { StopOptions } from "../api/recipes.ts";
import type { HealthMonitor } from "../healthCheck.ts";
import type { RecipeMeter, RecipeMeters } from "./meters.ts";

/** A condition that can pass by itself, such as an election, is reported only if it lasts this long. */
const reportAfterMs = 3_000;
/** A loop has recovered if a step runs this long without an error. */
const recoveredAfterMs = 10_000;
/** How often a lasting problem is reported again, and how long `health()` mentions a failed attempt. */
const remindAfterMs = 60_000;
const maxWarningsPerReminder = 10;
const probeIntervalMs = 2_000;
/** How often work that waits for a voter checks again. */
export const voterPollMs = 250;
/** The number of problems and of failures that `health()` and `metrics()` list. */
const maxListed = 100;
/** By default, `close()` lets running attempts finish for this long before it aborts their signals. */
export const defaultCloseTimeoutMs = 5_000;
/** How long closing waits for work whose signal has aborted. Both waits and a node's shutdown fit into 10 s. */
export const abandonAfterMs = 2_000;
/** How long the end of an attempt waits for its record, even if the client seems cut off. */
export const recordWaitMs = 1_000;

const restartBackoff: Backoff = { firstMs: 200, capMs: 2_000 };
/** Like retryable errors, these are expected during an outage or a takeover. */
const transientCodes: readonly unknown[] = [
  "ABORTED",
  "CLUSTER_CHANGED",
  "COMPACTED",
  "LEASE_LOST",
  "OVERFLOW",
  "SESSION_ENDED",
  "STALE_TERM",
  "TIMED_OUT",
];
/** Only a change of the application's code can fix these. */
const permanentCodes: readonly unknown[] = ["CLOSED", "INVALID_ARGUMENT", "TOO_LARGE"];

/** The node that ends if the client's process ends. */
export interface EmbeddedNode {
  /** Lets the other members see the state of the client's jobs. */
  onJobState(state: JobState): void;
  /** Resolves with true if a voter is down, and the quorum would be lost with this node. Never rejects. */
  isQuorumAtRisk(): Promise<boolean>;
  /** Resolves when the `close()` that is in progress, if any, has stopped the node. Never rejects. */
  whenClosed(): Promise<unknown>;
}

export interface SupervisorPorts {
  readonly node?: EmbeddedNode | undefined;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly random: Random;
  readonly meters: RecipeMeters;
  /** Keeps the process alive until the returned function is called. */
  readonly hold: () => Cancel;
  /** Sends a linearizable read. */
  readonly probe: (options: { readonly timeoutMs: number; readonly signal: AbortSignal }) => Promise<unknown>;
}

/** `Context` is the second argument of `onError`, such as the run or the message whose attempt failed. */
export interface TaskOptions<Context> {
  /** The kind of recipe, as in its metrics. */
  readonly recipe: string;
  readonly name: string;
  /** Interrupts the task. */
  readonly signal?: AbortSignal | undefined;
  /** Begins the drain of the task. */
  readonly stopSignal?: AbortSignal | undefined;
  /** Replaces the process warning. */
  readonly onError?: ((error: unknown, context: Context | undefined) => unknown) | undefined;
  /** The application gets the task's result, so a rejection need not be reported. */
  readonly isAwaited?: boolean;
  /** The task does not keep the process alive. It outlasts the other tasks of a closing client, which may use it. */
  readonly isPassive?: boolean;
}

interface Problem {
  readonly error: unknown;
  readonly sinceMs: number;
  readonly reportedMs: number | undefined;
  /** The job is at fault, so the replica stays healthy. */
  readonly isWarning?: boolean;
}

/** A stop that follows an uncaught exception within this time is not graceful. */
const crashWindowMs = 30_000;
/** The supervisors that each listener of `uncaughtExceptionMonitor` informs. Each simulated process has its own. */
const crashObservers = new WeakMap<object, Set<Supervisor>>();

/** The supervisors of a process share one listener, which does not affect how Node.js handles an exception. */
function observeCrashes(supervisor: Supervisor): Cancel {
  const event = "uncaughtExceptionMonitor";
  const inform = (error: unknown): void => {
    for (const each of observers) each.lastCrash = { error, atMs: each.ports.clock.nowMs() };
  };
  const listener = process.listeners(event).find((each) => crashObservers.has(each)) ?? inform;
  const observers = crashObservers.get(listener) ?? new Set();
  crashObservers.set(listener, observers.add(supervisor));
  if (listener === inform) process.on(event, listener);
  return () => {
    if (observers.delete(supervisor) && observers.size === 0) process.off(event, listener);
  };
}

export class Supervisor {
  lastCrash: { readonly error: unknown; readonly atMs: number } | undefined;
  readonly ports: SupervisorPorts;
  /**
   * True if a closing task has waited for the cluster in vain, until the cluster answers again. Other closing tasks
   * then wait only for their attempts, so that the waits of several `close()` calls do not add up.
   */
  isCutOff = false;
  /** The number of running attempts whose run or message would fail with one more crash. */
  lastChances = 0;
  /** The client ends this when it has closed. */
  readonly closed: AbortScope = new AbortScope();
  readonly #tasks: Set<SupervisedTask<never>> = new Set();
  /** Tasks that ended with an error that nobody awaits. */
  readonly #stopped: Set<SupervisedTask<never>> = new Set();
  #outage: Problem | undefined;
  #watching: AbortScope | undefined;
  #closeReason: string | undefined;
  #isCloseRequested = false;
  /** The tasks that are not passive, and those of them that are stopping. */
  readonly #counts = { active: 0, stopping: 0 };
  #jobState: JobState = "none";
  #warnings = { count: 0, endMs: Number.NEGATIVE_INFINITY };

  constructor(ports: SupervisorPorts) {
    this.ports = ports;
  }

  /** Runs `body` as a supervised task. The caller need not handle a rejection of `task.done`. */
  start<Context = never, Result = void>(
    options: TaskOptions<Context>,
    body: (task: SupervisedTask<Context>) => Promise<Result>,
  ): { readonly task: SupervisedTask<Context>; readonly done: Promise<Result> } {
    const task = new SupervisedTask(this, options);
    const known = task as SupervisedTask<never>;
    const release = options.isPassive ? undefined : this.ports.hold();
    this.#tasks.add(known);
    if (!options.isPassive) this.#trackJob(known);
    onAbort(task.ended, () => {
      release?.();
      this.#tasks.delete(known);
      if (this.#tasks.size === 0) this.#stopWatching();
    });
    if (this.#closeReason !== undefined && !options.isPassive) task.interrupt();
    if (this.#closeReason === undefined && this.#watching === undefined) void this.#watch();
    const done = (async () => body(task))();
    done.then(
      () => task.end(),
      (error: unknown) => {
        if (!options.isAwaited && !task.stopping.aborted) {
          task.setProblem(task, error);
          if (this.#stopped.size < maxListed) this.#stopped.add(known);
        }
        task.end();
      },
    );
    return { task, done };
  }

  /**
   * Like `start`, for a job whose result the application awaits. If a requested `close` ends the job, resolves with
   * undefined when the client has closed, even if the work ignores its signal.
   */
  async run<Result>(
    options: TaskOptions<string>,
    body: (task: SupervisedTask<string>) => Promise<Result>,
  ): Promise<Result | undefined> {
    // A loop around the call would otherwise never yield.
    if (this.closed.ended) this.requireOpen();
    const { task, done } = this.start({ ...options, isAwaited: true }, body);
    const isStopRequested = (): boolean => this.#isCloseRequested && task.crash === undefined;
    try {
      const result = await within(done, this.closed);
      return isStopRequested() ? result : await done;
    } catch (error) {
      const isAborted = errorCode(error) === "ABORTED" || Object(error).name === "AbortError";
      if (this.#closeReason === undefined && !isAborted) task.reportStop(error);
      if (isStopRequested()) return undefined;
      throw error;
    } finally {
      // The caller may end the process, so the other jobs, the client and its node must stop first.
      if (this.#closeReason !== undefined) {
        await whenAborted(this.closed);
        await this.ports.node?.whenClosed();
      }
    }
  }

  /** Drains all tasks, or interrupts them if the client `hasFailed`. Returns undefined if there are none. */
  close(
    reason: string,
    { timeoutMs, signal }: StopOptions,
    hasFailed: boolean = false,
  ): Promise<unknown> | undefined {
    if (this.#closeReason === undefined) this.#isCloseRequested = !hasFailed;
    this.#closeReason = reason;
    this.#count(0, 0);
    this.#stopWatching();
    const active = [...this.#tasks].filter(({ options }) => !options.isPassive);
    if (active.length === 0) return undefined;
    if (hasFailed) for (const task of active) task.reportStop(new QuorateError("CLOSED", reason));
    return Promise.all(active.map((task) => task.close(hasFailed ? 0 : timeoutMs, signal)));
  }

  /** Throws `CLOSED` if the client has started to close. */
  requireOpen(outcome: Outcome = "none"): void {
    if (this.#closeReason !== undefined) throw new QuorateError("CLOSED", this.#closeReason, { outcome });
  }

  /** Stops listing the problems of a task that has ended. */
  forget(task: SupervisedTask<never>): void {
    this.#stopped.delete(task);
  }

  /** What keeps recipes from working now. `isWarning` selects the faults of the jobs, or those of this replica. */
  problems(isWarning?: boolean): readonly RecipeProblem[] {
    const outage = this.#outage?.reportedMs === undefined ? [] : [this.#outage];
    const nowMs = this.ports.clock.nowMs();
    const found: RecipeProblem[] = [];
    for (const task of [...this.#stopped, ...this.#tasks]) {
      const all = [...task.problems(), ...(this.#tasks.has(task) ? outage : [])];
      const problem = all.find((each) => isWarning === undefined || isWarning === (each.isWarning ?? false));
      if (problem === undefined) continue;
      const { recipe, name } = task.options;
      found.push({ recipe, name, message: errorText(problem.error), forMs: nowMs - problem.sinceMs });
      if (found.length === maxListed) break;
    }
    return found;
  }

  /** Describes the attempts that failed in the last minute, one per task. */
  failures(): readonly string[] {
    return [...this.#tasks].flatMap((task) => task.recentFailure() ?? []).slice(0, maxListed);
  }

  /** Emits a process warning, unless there have been too many. The default logger is silent. */
  warn(message: string): void {
    const nowMs = this.ports.clock.nowMs();
    if (nowMs >= this.#warnings.endMs) this.#warnings = { count: 0, endMs: nowMs + remindAfterMs };
    if (++this.#warnings.count > maxWarningsPerReminder) return;
    const isLast = this.#warnings.count === maxWarningsPerReminder;
    const detail = isLast
      ? { detail: "Further warnings are omitted for a minute. See cluster.health()." }
      : {};
    process.emitWarning(message, { code: "QUORATE_RECIPE_FAILING", ...detail });
  }

  #trackJob({ stopping, ended }: SupervisedTask<never>): void {
    this.#count(1, Number(stopping.aborted));
    onAbort(stopping, () => this.#count(0, 1));
    onAbort(ended, () => this.#count(-1, -1));
  }

  #count(active: number, stopping: number): void {
    this.#counts.active += active;
    this.#counts.stopping += stopping;
    const state = jobStateOf(this.#counts, this.#closeReason !== undefined);
    if (state !== this.#jobState) this.ports.node?.onJobState(state);
    this.#jobState = state;
  }

  #stopWatching(): void {
    this.#watching?.abort();
    this.#watching = undefined;
    this.#outage = undefined;
  }

  /** Probes the cluster, because a call that waits for a lease, a message or an event outlasts an outage in silence. */
  async #watch(): Promise<void> {
    const { clock, probe } = this.ports;
    this.#watching = new AbortScope();
    this.#watching.onEnd(observeCrashes(this));
    this.isCutOff = false;
    const { signal } = this.#watching;
    while (await sleep(clock, probeIntervalMs, signal)) {
      const startMs = clock.nowMs();
      try {
        await probe({ timeoutMs: reportAfterMs, signal });
        this.isCutOff = false;
        if (!signal.aborted) this.#outage = undefined;
      } catch (error) {
        if (!signal.aborted) this.#probeFailed(error, startMs);
      }
    }
  }

  #probeFailed(error: unknown, startMs: number): void {
    const nowMs = this.ports.clock.nowMs();
    // A single failure proves little, because this process may have been paused during the probe.
    const isFirst = this.#outage === undefined;
    this.#outage = { sinceMs: startMs, reportedMs: undefined, ...this.#outage, error };
    if (isFirst || !isDue(this.#outage, nowMs, reportAfterMs)) return;
    this.#outage = { ...this.#outage, reportedMs: nowMs };
    const unheard = [...this.#tasks].filter((task) => !task.notify("blocked", error, undefined));
    const [first] = unheard;
    const others = unheard.length > 1 ? ` and ${unheard.length - 1} more` : "";
    this.ports.logger.warn({ error: errorText(error) }, "Recipes cannot use the cluster.");
    if (first !== undefined) this.warn(`The ${first.subject}${others} cannot work: ${errorText(error)}`);
  }
}

function jobStateOf(
  { active, stopping }: Record<"active" | "stopping", number>,
  isClosing: boolean,
): JobState {
  if (active === 0) return isClosing ? "closed" : "none";
  return isClosing || stopping > 0 ? "draining" : "running";
}

function isDue({ sinceMs, reportedMs }: Problem, nowMs: number, afterMs: number): boolean {
  return reportedMs === undefined ? nowMs - sinceMs >= afterMs : nowMs - reportedMs >= remindAfterMs;
}

/** One running recipe. Its three signals abort in the order `stopping`, `interrupted`, `ended`. */
export class SupervisedTask<Context = never> {
  readonly options: TaskOptions<Context>;
  readonly clock: Clock;
  readonly meter: RecipeMeter;
  /** Names the task in messages, as in `schedule "billing"`. */
  readonly subject: string;
  readonly #supervisor: Supervisor;
  readonly #ended: AbortScope = new AbortScope();
  readonly #interrupted: AbortScope;
  readonly #stopping: AbortScope;
  readonly #problems: Map<unknown, Problem> = new Map();
  #failure: { readonly error: unknown; readonly text: string; readonly atMs: number } | undefined;
  #warnedMs = Number.NEGATIVE_INFINITY;
  #attempts = 0;
  #isClosing = false;
  #attemptEndMs = Number.NEGATIVE_INFINITY;

  constructor(supervisor: Supervisor, options: TaskOptions<Context>) {
    this.options = options;
    this.clock = supervisor.ports.clock;
    this.meter = supervisor.ports.meters.of(options.recipe, options.name);
    this.subject = `${options.recipe} ${JSON.stringify(options.name)}`;
    this.#supervisor = supervisor;
    this.#interrupted = new AbortScope(options.signal, this.#ended.signal);
    this.#stopping = new AbortScope(this.#interrupted.signal, options.stopSignal);
  }

  /**
   * The uncaught exception that the process is probably shutting down for. An attempt that such a shutdown interrupts
   * must count, because it may have caused the exception.
   */
  get crash(): { readonly error: unknown } | undefined {
    const { lastCrash } = this.#supervisor;
    if (lastCrash === undefined || !this.stopping.aborted) return undefined;
    return this.clock.nowMs() - lastCrash.atMs < crashWindowMs ? lastCrash : undefined;
  }

  /** Aborts when no further attempt may start. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  /** Aborts when running attempts must stop. */
  get interrupted(): AbortSignal {
    return this.#interrupted.signal;
  }

  /** Aborts when the task has settled, or when `close` has given up on it. */
  get ended(): AbortSignal {
    return this.#ended.signal;
  }

  /**
   * Repeats `step` with backoff until `signal` aborts, and reports its errors. A step that runs for long calls
   * `recovered` once it works. Rejects only if the client is closed or the application passed an invalid argument.
   */
  async repeat(
    step: (recovered: () => void) => Promise<unknown>,
    signal: AbortSignal = this.stopping,
    context?: Context,
  ): Promise<void> {
    const { clock, random } = this.#supervisor.ports;
    let tries = 0;
    const recovered = (): void => {
      tries = 0;
      this.clearProblem(recovered);
    };
    try {
      while (!signal.aborted) {
        const cancel = tries > 0 ? clock.after(recoveredAfterMs, recovered) : undefined;
        try {
          await step(recovered).finally(cancel);
          recovered();
        } catch (error) {
          if (signal.aborted) return;
          const isRetryable = error instanceof QuorateError && error.retryable;
          if (!isRetryable && permanentCodes.includes(errorCode(error))) throw error;
          tries += 1;
          const isTransient = isRetryable || transientCodes.includes(errorCode(error));
          this.setProblem(recovered, error, isTransient ? reportAfterMs : 0, context);
        }
        await sleep(clock, backoffMs(random, restartBackoff, tries), signal);
      }
    } finally {
      recovered();
    }
  }

  /**
   * Records that `error` keeps the task from working, until `clearProblem(key)`. Call it each time the error occurs.
   * The problem is reported once it has lasted `afterMs`, and then once a minute.
   */
  setProblem(key: unknown, error: unknown, afterMs: number = 0, context?: Context): void {
    const nowMs = this.clock.nowMs();
    const problem = { sinceMs: nowMs, reportedMs: undefined, ...this.#problems.get(key), error };
    const shouldReport = isDue(problem, nowMs, afterMs);
    this.#problems.set(key, shouldReport ? { ...problem, reportedMs: nowMs } : problem);
    if (shouldReport) this.#report("blocked", `The ${this.subject} cannot work`, error, context);
  }

  /** Like `setProblem`, for a fault of the job, which must not fail a probe. */
  setWarning(key: unknown, error: unknown, afterMs: number = 0): void {
    const known = this.#problems.get(key) ?? { sinceMs: this.clock.nowMs(), reportedMs: undefined, error };
    this.#problems.set(key, { ...known, isWarning: true });
    this.setProblem(key, error, afterMs);
  }

  clearProblem(key: unknown): void {
    this.#problems.delete(key);
  }

  problems(): readonly Problem[] {
    return [...this.#problems.values()].filter(({ reportedMs }) => reportedMs !== undefined);
  }

  /** Waits until `health` passes or `signal` aborts. A wait of more than a few seconds is reported. */
  async untilHealthy(health: HealthMonitor, signal: AbortSignal): Promise<void> {
    const passing = health.until("healthy", signal);
    while ((await withTimeout(this.clock, reportAfterMs, passing)) === undefined)
      this.setWarning(passing, new QuorateError("UNHEALTHY", "Its health check does not pass."));
    this.clearProblem(passing);
  }

  /**
   * Waits while another crash of this process would cost the quorum (see `voterWaitMs`). `delayMs` follows such a wait,
   * because the work that has crashed together would otherwise start together.
   */
  async untilVoterIsBack(
    crashes: number,
    elapsedMs: number,
    delayMs: number,
    signal: AbortSignal,
  ): Promise<void> {
    // Work in a crash loop would crash the next voter, however long ago its own crash was.
    const limitMs = voterWaitMs(crashes, crashes > maxIncidentalCrashes ? 0 : elapsedMs);
    while ((await this.#awaitsVoter(limitMs, signal)) && delayMs > 0)
      await sleep(this.clock, delayMs, signal);
  }

  /** Returns true if a voter was down, and has come back within `limitMs`. Reports a lasting wait. */
  async #awaitsVoter(limitMs: number, signal: AbortSignal): Promise<boolean> {
    const { node } = this.#supervisor.ports;
    if (node === undefined || limitMs === 0) return false;
    using waiting = new AbortScope(signal);
    waiting.onEnd(this.clock.after(limitMs, () => waiting.abort()));
    const message = "The work may have crashed a voter, so it waits for that voter to come back.";
    let hasWaited = false;
    while (!waiting.ended && (await within(node.isQuorumAtRisk(), waiting))) {
      hasWaited = true;
      this.setWarning(waiting, new QuorateError("UNAVAILABLE", message, { retryable: true }), reportAfterMs);
      await sleep(this.clock, voterPollMs, waiting);
    }
    this.clearProblem(waiting);
    return hasWaited && !waiting.ended;
  }

  /** Reports that an attempt of the application's work has failed. */
  reportFailure(error: unknown, context?: Context): void {
    const summary = `An attempt of the ${this.subject} failed`;
    this.#failure = { error, text: `${summary}: ${errorText(error)}`, atMs: this.clock.nowMs() };
    this.#report("attempt_failed", summary, error, context);
  }

  /** Reports that work has stopped for good. */
  reportStop(error: unknown, context?: Context): void {
    this.#warnedMs = Number.NEGATIVE_INFINITY;
    if (this.options.onError === undefined || error !== this.#failure?.error)
      this.#report("stopped", `Work of the ${this.subject} has stopped`, error, context);
  }

  recentFailure(): string | undefined {
    const isRecent = this.#failure !== undefined && this.clock.nowMs() - this.#failure.atMs < remindAfterMs;
    return isRecent ? this.#failure?.text : undefined;
  }

  /** Counts `event` and calls `onError`. Returns false if there is no `onError`. */
  notify(event: string, error: unknown, context: Context | undefined): boolean {
    const { onError } = this.options;
    this.meter.count(event);
    if (onError !== undefined) callListener("onError", () => onError(error, context));
    return onError !== undefined;
  }

  /** Marks the application's work as running. */
  trackAttempt(isLastChance: boolean): Disposable {
    this.#attempts += 1;
    this.#supervisor.lastChances += Number(isLastChance);
    return {
      [Symbol.dispose]: () => {
        this.#attempts -= 1;
        this.#supervisor.lastChances -= Number(isLastChance);
        this.#attemptEndMs = this.clock.nowMs();
        if (this.#isClosing)
          void sleep(this.clock, recordWaitMs, this.#ended).then(() => this.#endIfCutOff());
      },
    };
  }

  interrupt(): void {
    this.#interrupted.abort();
  }

  end(): void {
    this.#ended.abort();
  }

  /**
   * Stops the task. Interrupts it after `timeoutMs` or when `signal` aborts, and gives up on it 2 s later. Idempotent;
   * never rejects.
   */
  async close(given?: number, signal?: AbortSignal): Promise<void> {
    // The default must not shorten the wait that an earlier call has chosen.
    const timeoutMs = given ?? (this.#isClosing ? Infinity : defaultCloseTimeoutMs);
    const release = this.#supervisor.ports.hold();
    this.#isClosing = true;
    const startMs = this.clock.nowMs();
    this.#stopping.abort();
    this.#endIfCutOff();
    if (timeoutMs === Infinity) await within(whenAborted(this.#interrupted), signal);
    else if (timeoutMs > 0) await within(sleep(this.clock, timeoutMs, this.#interrupted), signal);
    this.interrupt();
    if (await sleep(this.clock, abandonAfterMs, this.#ended))
      this.#supervisor.ports.logger.warn({}, `The ${this.subject} did not stop in time.`);
    this.#supervisor.isCutOff ||=
      this.#attempts === 0 && this.clock.nowMs() - Math.max(startMs, this.#attemptEndMs) >= abandonAfterMs;
    this.end();
    this.#supervisor.forget(this as SupervisedTask<never>);
    release();
  }

  #endIfCutOff(): void {
    const isIdle = this.#attempts === 0 && this.clock.nowMs() - this.#attemptEndMs >= recordWaitMs / 2;
    if (isIdle && this.#supervisor.isCutOff) this.end();
  }

  #report(event: string, summary: string, error: unknown, context: Context | undefined): void {
    const nowMs = this.clock.nowMs();
    const isHeard = this.notify(event, error, context);
    if (nowMs - this.#warnedMs < remindAfterMs) return;
    this.#warnedMs = nowMs;
    this.#supervisor.ports.logger.warn({ error: errorText(error) }, `${summary}.`);
    if (!isHeard) this.#supervisor.warn(`${summary}: ${errorText(error)}`);
  }
}
