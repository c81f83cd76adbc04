/** One supervised recipe: its loop, its problems and its drain. */

import {
  AbortScope,
  type Backoff,
  backoffMs,
  type Cancel,
  type Clock,
  callListener,
  errorCode,
  errorText,
  QuorateError,
  sleep,
  whenAborted,
  within,
} from "@quorate/base";
import {
  abandonAfterMs,
  defaultCloseTimeoutMs,
  type HealthMonitor,
  recordWaitMs,
  stallOf,
} from "@quorate/client-base/internal";
import type { RecipeHost, RecipeStore } from "../host.ts";
import type { RecipeMeter, RecipeMeters } from "./meters.ts";

/** A condition that can pass by itself, such as an election, is reported only if it lasts this long. */
export const reportAfterMs = 3_000;
/** A loop has recovered if a step runs this long without an error. */
const recoveredAfterMs = 10_000;
/** How often a lasting problem is reported again, and how long `health()` mentions a failed attempt. */
const remindAfterMs = 60_000;
/** A stop that follows an uncaught exception within this time is not graceful. */
const crashWindowMs = 30_000;

/** How long a module may take to end after it has started a job, for example while it starts a server. */
const newForMs = 1_000;

/** The code of the process warning for a job without `onError`. The default logger is silent. */
export const failingCode = "QUORATE_RECIPE_FAILING";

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

export interface Problem {
  readonly error: unknown;
  readonly sinceMs: number;
  readonly reportedMs: number | undefined;
  /** The job is at fault, so the replica stays healthy. */
  readonly isWarning?: boolean;
}

export function isDue({ sinceMs, reportedMs }: Problem, nowMs: number, afterMs: number): boolean {
  return reportedMs === undefined ? nowMs - sinceMs >= afterMs : nowMs - reportedMs >= remindAfterMs;
}

/** An uncaught exception of the process. */
export interface Crash {
  readonly error: unknown;
  readonly atMs: number;
}

/** What a supervisor and its tasks need. */
export interface SupervisorPorts extends Omit<RecipeHost, "kv" | "lease" | "shutdown"> {
  readonly kv: Pick<RecipeStore, "ping">;
  readonly meters: RecipeMeters;
}

/** What the tasks of one client share. `Supervisor` implements it. */
export interface TaskOwner {
  readonly ports: SupervisorPorts;
  readonly lastCrash: Crash | undefined;
  /**
   * True if a closing task has waited for the cluster in vain, until the cluster answers again. Other closing tasks
   * then wait only for their attempts, so that the waits of several `close()` calls do not add up.
   */
  readonly isCutOff: boolean;
  markCutOff(): void;
  /** Counts an attempt as a last chance until the returned function is called. */
  trackLastChance(): Cancel;
  /** Stops listing the problems of a task that has ended. */
  forget(task: SupervisedTask<never>): void;
}

/** One running recipe. Its three scopes end in the order `stopping`, `interrupted`, `ended`. */
export class SupervisedTask<Context = never> {
  readonly options: TaskOptions<Context>;
  readonly clock: Clock;
  readonly meter: RecipeMeter;
  /** Names the task in messages, as in `schedule "billing"`. */
  readonly subject: string;
  readonly #supervisor: TaskOwner;
  readonly #ended: AbortScope = new AbortScope();
  readonly #interrupted: AbortScope;
  readonly #stopping: AbortScope;
  readonly #problems: Map<unknown, Problem> = new Map();
  #failure: { readonly error: unknown; readonly text: string; readonly atMs: number } | undefined;
  /** When each kind of event was last logged, so that a failure does not hide the wait that follows it. */
  readonly #warnedMs: Map<string, number> = new Map();
  #attempts = 0;
  readonly #startedMs: number;
  #isClosing = false;
  #attemptEndMs = -Infinity;
  #watch: object | undefined;

  constructor(supervisor: TaskOwner, options: TaskOptions<Context>) {
    this.options = options;
    this.clock = supervisor.ports.clock;
    this.meter = supervisor.ports.meters.open(options.recipe, options.name, this.#ended);
    this.subject = `${options.recipe} ${JSON.stringify(options.name)}`;
    this.#supervisor = supervisor;
    this.#interrupted = new AbortScope(options.signal);
    this.#stopping = new AbortScope(this.#interrupted.signal, options.stopSignal);
    this.#startedMs = this.clock.nowMs();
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

  /** Ends when the task has settled, or when `close` has given up on it. A scope is much smaller than its signal. */
  get ended(): AbortScope {
    return this.#ended;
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

  /** Makes a stall of `watch` a problem of the task. The watch replaces an earlier one. */
  follow(watch: object): void {
    this.#watch = watch;
  }

  checkStall(): void {
    const stall = this.#watch && stallOf(this.#watch);
    if (stall === undefined) this.clearProblem("watch");
    else this.setProblem("watch", new QuorateError("UNAVAILABLE", stall, { retryable: true }), reportAfterMs);
  }

  problems(): readonly Problem[] {
    return [...this.#problems.values()].filter(({ reportedMs }) => reportedMs !== undefined);
  }

  /** Waits until `health` passes or `signal` aborts. A wait of more than a few seconds is reported. */
  async untilHealthy(health: HealthMonitor, signal: AbortSignal): Promise<void> {
    using waiting = new AbortScope();
    // Racing the check against each timer would add a reaction to its promise each time, and so leak memory.
    const report = async (): Promise<void> => {
      while ((await sleep(this.clock, reportAfterMs, waiting)) && !waiting.ended) {
        this.setWarning(waiting, new QuorateError("UNHEALTHY", "Its health check does not pass."));
      }
    };
    void report();
    await health.until("healthy", signal);
    this.clearProblem(waiting);
  }

  /** Reports that an attempt of the application's work has failed. */
  reportFailure(
    error: unknown,
    context?: Context,
    summary: string = `An attempt of the ${this.subject} failed`,
  ): void {
    this.#failure = { error, text: `${summary}: ${errorText(error)}`, atMs: this.clock.nowMs() };
    this.#report("attempt_failed", summary, error, context);
  }

  /** Reports that work has stopped for good. */
  reportStop(error: unknown, context?: Context): void {
    this.#warnedMs.delete("stopped");
    if (this.options.onError === undefined || error !== this.#failure?.error) {
      this.#report("stopped", `Work of the ${this.subject} has stopped`, error, context);
    }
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
    const untrack = isLastChance ? this.#supervisor.trackLastChance() : undefined;
    return {
      [Symbol.dispose]: () => {
        this.#attempts -= 1;
        untrack?.();
        this.#attemptEndMs = this.clock.nowMs();
        if (this.#isClosing) {
          void sleep(this.clock, recordWaitMs, this.#ended).then(() => this.#endIfCutOff());
        }
      },
    };
  }

  interrupt(): void {
    this.#interrupted.abort();
  }

  end(): void {
    this.interrupt();
    this.#ended.abort();
  }

  /**
   * Call this before a disposal closes the task. If the scope has ended before the task could do any work, it is
   * probably the main module of a service, which would exit in silence. Returns true if it has warned.
   */
  warnIfNew(): boolean {
    const hasWorked = this.#attempts > 0 || this.#attemptEndMs >= this.#startedMs;
    const isNew = !hasWorked && this.clock.nowMs() - this.#startedMs < newForMs;
    if (!isNew || this.options.isPassive || this.stopping.aborted) return false;
    const message =
      `The ${this.subject} was closed as soon as it had started, because the scope of an "await using" ended. ` +
      'To keep it running, declare the cluster and the job with "const", and call cluster.close() on SIGTERM.';
    this.#supervisor.ports.warn("QUORATE_CLOSED_AT_START", message);
    return true;
  }

  /** Implements the disposal of a job. */
  dispose(): Promise<void> {
    this.warnIfNew();
    return this.close();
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
    if (await sleep(this.clock, abandonAfterMs, this.#ended)) {
      this.#supervisor.ports.logger.warn({}, `The ${this.subject} did not stop in time.`);
    }
    if (
      this.#attempts === 0 &&
      this.clock.nowMs() - Math.max(startMs, this.#attemptEndMs) >= abandonAfterMs
    ) {
      this.#supervisor.markCutOff();
    }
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
    if (nowMs - (this.#warnedMs.get(event) ?? -Infinity) < remindAfterMs) return;
    this.#warnedMs.set(event, nowMs);
    this.#supervisor.ports.logger.warn({ err: error }, `${summary}.`);
    if (!isHeard) this.#supervisor.ports.warn(failingCode, `${summary}: ${errorText(error)}`);
  }
}
