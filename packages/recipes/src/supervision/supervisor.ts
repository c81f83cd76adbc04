/**
 * Supervises the long-running work of one client: elections, schedules, shards, queue workers, groups and caches. It
 * restarts their loops, reports what keeps them from working, and stops them before the client closes.
 */

import {
  AbortScope,
  type Cancel,
  errorCode,
  errorText,
  invariant,
  type Outcome,
  onAbort,
  propertiesOf,
  QuorateError,
  sleep,
  whenAborted,
  within,
} from "@quorate/base";
import type { RecipeProblem } from "@quorate/client-base";
import { abandonAfterMs } from "@quorate/client-base/internal";
import type { JobState } from "@quorate/protocol";
import type { StopOptions } from "../api/recipes.ts";
import { CloseLimit } from "./closeLimit.ts";
import {
  type Crash,
  failingCode,
  isDue,
  type Problem,
  reportAfterMs,
  SupervisedTask,
  type SupervisorPorts,
  type TaskOptions,
  type TaskOwner,
} from "./task.ts";

const probeIntervalMs = 2_000;
/** The number of problems and of failures that `health()` and `metrics()` list. */
const maxListed = 100;

type CrashObserver = (error: unknown) => void;

/** The observers that each listener of `uncaughtExceptionMonitor` informs. Each simulated process has its own. */
const crashObservers = new WeakMap<object, Set<CrashObserver>>();

/** The supervisors of a process share one listener, which does not affect how Node.js handles an exception. */
function observeCrashes(observer: CrashObserver): Cancel {
  const event = "uncaughtExceptionMonitor";
  const inform = (error: unknown): void => {
    for (const each of observers) each(error);
  };
  const listener = process.listeners(event).find((each) => crashObservers.has(each)) ?? inform;
  const observers = crashObservers.get(listener) ?? new Set();
  crashObservers.set(listener, observers.add(observer));
  if (listener === inform) process.on(event, listener);
  return () => {
    if (observers.delete(observer) && observers.size === 0) process.off(event, listener);
  };
}

export class Supervisor implements TaskOwner {
  readonly ports: SupervisorPorts;
  readonly #closed: AbortScope = new AbortScope();
  readonly #tasks: Set<SupervisedTask<never>> = new Set();
  /** Tasks that ended with an error that nobody awaits. */
  readonly #stopped: Set<SupervisedTask<never>> = new Set();
  #lastCrash: Crash | undefined;
  #isCutOff = false;
  #lastChances = 0;
  #outage: Problem | undefined;
  #watching: AbortScope | undefined;
  #closeReason: string | undefined;
  #isCloseRequested = false;
  /** The tasks that are not passive, and those of them that are stopping. */
  readonly #counts = { active: 0, stopping: 0 };
  /** The calls of `once()` and `lock.run()` that have their lease. */
  #calls = 0;
  readonly #limit: CloseLimit;
  /** Ends when a closing client has no job and no such call left. */
  readonly #idle: AbortScope = new AbortScope();
  /** True if a call has started during the drain, and is not known to be part of other work. */
  #hasLateCall = false;
  #callsDrained: Promise<void> | undefined;
  #jobState: JobState = "none";

  constructor(ports: SupervisorPorts) {
    this.ports = ports;
    this.#limit = new CloseLimit(ports.clock);
    this.#idle.onEnd(() => this.#limit.scope.abort());
  }

  get lastCrash(): Crash | undefined {
    return this.#lastCrash;
  }

  get isCutOff(): boolean {
    return this.#isCutOff;
  }

  markCutOff(): void {
    this.#isCutOff = true;
  }

  /** The number of running attempts whose run or message would fail with one more crash. */
  get lastChances(): number {
    return this.#lastChances;
  }

  trackLastChance(): Cancel {
    this.#lastChances += 1;
    return () => {
      this.#lastChances -= 1;
      invariant(this.#lastChances >= 0, "each last attempt ends once");
    };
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
    task.ended.onEnd(() => {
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
    if (this.#closed.ended) this.requireOpen();
    const { task, done } = this.start({ ...options, isAwaited: true }, body);
    const isStopRequested = (): boolean => this.#isCloseRequested && task.crash === undefined;
    try {
      const result = await within(done, this.#closed);
      return isStopRequested() ? result : await done;
    } catch (error) {
      const isAborted = errorCode(error) === "ABORTED" || propertiesOf(error).name === "AbortError";
      if (this.#closeReason === undefined && !isAborted) task.reportStop(error);
      if (isStopRequested()) return undefined;
      throw error;
    } finally {
      // The caller may end the process, so the other jobs, the client and its node must stop first.
      if (this.#closeReason !== undefined) {
        await whenAborted(this.#closed);
        await this.ports.node?.whenClosed();
      }
    }
  }

  /**
   * Throws `CLOSED` if a closing client must not start the work of `once()` or `lock.run()`. A steady flow of new calls
   * would keep the drain busy until its limit, which would then cut some of them off. Work that is draining may need
   * such a call, however. `isNested` tells that for another call, but any call may belong to a job.
   */
  admitCall(isNested: boolean): void {
    const mayBeNeeded = isNested || (this.#counts.active > 0 && !this.#limit.scope.ended);
    if (!mayBeNeeded || this.#idle.ended) this.requireOpen();
  }

  /** Makes a drain wait for a call whose work starts. Throws like `admitCall`. */
  trackCall(isNested: boolean): Disposable {
    this.admitCall(isNested);
    this.#hasLateCall ||= !isNested && this.#closeReason !== undefined;
    this.#calls += 1;
    this.#count(0, 0);
    return {
      [Symbol.dispose]: () => {
        this.#calls -= 1;
        this.#count(0, 0);
      },
    };
  }

  /** Drains all tasks and calls, or interrupts the tasks if the client `hasFailed`. Returns undefined if it is idle. */
  drain(reason: string, options: StopOptions, hasFailed: boolean = false): Promise<unknown> | undefined {
    const { timeoutMs, signal } = options;
    if (this.#closeReason === undefined) this.#isCloseRequested = !hasFailed;
    this.#closeReason = reason;
    this.#limit.apply(options);
    this.#count(0, 0);
    this.#stopWatching();
    const active = [...this.#tasks].filter(({ options }) => !options.isPassive);
    if (active.length === 0 && this.#idle.ended) return undefined;
    if (hasFailed) for (const task of active) task.reportStop(new QuorateError("CLOSED", reason));
    const closing = active.map((task) => task.close(hasFailed ? 0 : timeoutMs, signal));
    this.#callsDrained ??= this.#drainCalls().finally(this.ports.hold());
    return Promise.all([...closing, this.#callsDrained]);
  }

  /** Warns about the first task that has only just started. See `SupervisedTask.warnIfNew`. */
  warnIfNew(): void {
    for (const task of this.#tasks) if (task.warnIfNew()) return;
  }

  /** Lets the calls of `run` return, because the client has closed. */
  markClosed(): void {
    this.#closed.abort();
  }

  /** Throws `CLOSED` if the client has started to close. */
  requireOpen(outcome: Outcome = "none"): void {
    if (this.#closeReason !== undefined) throw new QuorateError("CLOSED", this.#closeReason, { outcome });
  }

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

  /** A call that starts just before the limit would be cut off, so it gets the time that a job has after its abort. */
  async #drainCalls(): Promise<void> {
    await whenAborted(this.#limit.scope);
    if (this.#hasLateCall) await sleep(this.ports.clock, abandonAfterMs, this.#idle);
  }

  #trackJob({ stopping, ended }: SupervisedTask<never>): void {
    this.#count(1, Number(stopping.aborted));
    onAbort(stopping, () => this.#count(0, 1));
    ended.onEnd(() => this.#count(-1, -1));
  }

  #count(active: number, stopping: number): void {
    this.#counts.active += active;
    this.#counts.stopping += stopping;
    const running = this.#counts.active + this.#calls;
    const state = jobStateOf(running, this.#counts.stopping, this.#closeReason !== undefined);
    if (state === "closed") this.#idle.abort();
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
    const { clock, kv } = this.ports;
    this.#watching = new AbortScope();
    this.#watching.onEnd(
      observeCrashes((error) => {
        this.#lastCrash = { error, atMs: clock.nowMs() };
      }),
    );
    this.#isCutOff = false;
    const { signal } = this.#watching;
    while (await sleep(clock, probeIntervalMs, signal)) {
      const startMs = clock.nowMs();
      try {
        await kv.ping({ timeoutMs: reportAfterMs, signal });
        this.#isCutOff = false;
        if (signal.aborted) return;
        this.#outage = undefined;
        // In an outage, a watch stalls too, but its description would name the wrong cause.
        for (const task of this.#tasks) task.checkStall();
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
    this.ports.logger.warn({ err: error }, "Recipes cannot use the cluster.");
    if (first !== undefined) {
      this.ports.warn(failingCode, `The ${first.subject}${others} cannot work: ${errorText(error)}`);
    }
  }
}

function jobStateOf(running: number, stopping: number, isClosing: boolean): JobState {
  if (running === 0) return isClosing ? "closed" : "none";
  return isClosing || stopping > 0 ? "draining" : "running";
}
