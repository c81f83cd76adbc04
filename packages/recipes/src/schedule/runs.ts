/** Takes the active runs of a schedule through their attempts, until each has a result or the runner stops. */

import { AbortScope, onAbort, QuorateError, sleep, type Wakeup } from "@quorate/base";
import type { Lease } from "@quorate/client-base";
import { losslessJson } from "@quorate/client-base/internal";
import type { StoredRun } from "@quorate/protocol";
import type { ScheduleRun } from "../api/schedule.ts";
import { checkOptions } from "../options.ts";
import { failureText, retryWaitMs, runAttempt } from "../supervision/attempt.ts";
import { crashesInRowAfter, innocentAfterMs, maxCrashes, waitAfterCrash } from "../supervision/crashRule.ts";
import type { SupervisedTask } from "../supervision/task.ts";
import type { SchedulePlan } from "./plan.ts";
import type { Registration } from "./registration.ts";
import type { SchedulePorts } from "./shared.ts";
import type { RunResult, StateWriter } from "./stateWriter.ts";

const maxResultBytes = 1_024;
/** After this many failed attempts in a row, a runner moves the schedule even if it must wait for other attempts. */
const maxFailuresInRow = 3;

/** One call of `schedule()`, whether it is the runner or a standby. */
export interface Replica {
  readonly ports: SchedulePorts;
  readonly plan: SchedulePlan;
  readonly task: SupervisedTask<ScheduleRun>;
  readonly registration: Registration;
}

/** What the parts of a runner share while it holds the schedule's lease. */
export interface RunnerContext extends Replica {
  readonly lease: Lease;
  readonly writer: StateWriter;
  /** Aborts the signals of all attempts, and also ends `stop`. */
  readonly interrupt: AbortScope;
  /** Ends when no further attempt may start. */
  readonly stop: AbortScope;
  /** Wakes the runner's loop. */
  readonly changed: Wakeup;
  /** Receives the jobs that did not stop. */
  readonly abandoned: unknown[];
}

export class Runs {
  /** The errors that have stopped the runner. */
  readonly errors: unknown[] = [];
  readonly #context: RunnerContext;
  readonly #cancels: Map<string, AbortScope> = new Map();
  #attempting = 0;
  #failuresInRow = 0;
  #cancelsInRow = 0;

  constructor(context: RunnerContext) {
    this.#context = context;
  }

  get size(): number {
    return this.#cancels.size;
  }

  has(id: string): boolean {
    return this.#cancels.has(id);
  }

  cancel(isCancelled: (id: string) => boolean): void {
    for (const [id, scope] of this.#cancels) if (isCancelled(id)) scope.abort();
  }

  /** Starts a run that was just stored, or resumes a run of an earlier runner. */
  launch(run: StoredRun, how: "started" | "resumed", isCancelled: boolean): void {
    const { task, changed } = this.#context;
    const cancel = new AbortScope();
    if (isCancelled) cancel.abort();
    this.#cancels.set(run.id, cancel);
    task.meter.count(how);
    const untrack = task.meter.track("running");
    void this.#complete(run, how === "resumed", cancel.signal)
      .catch((error: unknown) => this.fail(error))
      .then(() => {
        untrack();
        this.#cancels.delete(run.id);
        changed.wake();
      });
  }

  fail(error: unknown): void {
    this.errors.push(error);
    this.#context.interrupt.abort(error);
  }

  async #complete(stored: StoredRun, isResumed: boolean, cancelled: AbortSignal): Promise<void> {
    const { writer, stop } = this.#context;
    let run: StoredRun | undefined = stored;
    if (stored.isRunning && !isResumed) run = await this.#attempt(stored, cancelled);
    else if (stored.isRunning) {
      const message =
        `Attempt ${stored.attempts} of run ${stored.id} did not end. Its process crashed, blocked its event loop ` +
        "or lost the lease.";
      const error = new QuorateError("LEASE_LOST", message, { outcome: "unknown" });
      run = await this.#interrupted(stored, error, cancelled, undefined);
    }
    while (run !== undefined) {
      await this.#untilDue(run, cancelled);
      if (cancelled.aborted) return this.#cancelled(run);
      if (stop.ended) return;
      const crashesIfHit = crashesInRowAfter(writer.state.crashesInRow, "crashed");
      run = { ...run, attempts: run.failures + 1, crashesIfHit, isRunning: true, retryAtMs: null };
      await writer.update(run);
      run = await this.#attempt(run, cancelled);
    }
  }

  async #untilDue(run: StoredRun, cancelled: AbortSignal): Promise<void> {
    const { ports, plan, task, lease, stop, writer } = this.#context;
    using waiting = new AbortScope(stop.signal, cancelled);
    // The limit applies if another clock has set `retryAtMs`.
    const limitMs = retryWaitMs(undefined, plan, run.failures);
    const delayMs = Math.min((run.retryAtMs ?? 0) - ports.clock.wallMs(), limitMs);
    if (delayMs > 0) await sleep(ports.clock, delayMs, waiting);
    // The count is that of the schedule, because an earlier or overlapping run may have crashed the voter.
    const work = { job: lease.name, id: run.id, crashesInRow: writer.state.crashesInRow };
    await waitAfterCrash(ports, task, work, waiting.signal);
  }

  /** Calls the job and records how the attempt ended. Returns the run if it needs another attempt. */
  async #attempt(run: StoredRun, cancelled: AbortSignal): Promise<StoredRun | undefined> {
    const { task, lease, writer, interrupt } = this.#context;
    const { end, jobRun, isHandedOver } = await this.#callJob(run, cancelled);
    if (end.kind === "done") {
      this.#failuresInRow = 0;
      this.#cancelsInRow = 0;
      return void (await writer.finish(run, resultOf(end.result), "healthy"));
    }
    if (end.kind === "failed") {
      // An error is expected after the deadline of the lease, which can pass before its signal aborts.
      lease.check();
      task.reportFailure(end.error, jobRun);
      return this.#failed(run, end.error);
    }
    lease.check();
    const stopped = uncounted(run);
    if (isHandedOver) return stopped;
    if ("error" in end && task.crash === undefined) {
      task.reportFailure(end.error, jobRun);
      await writer.update(stopped, "shutDown");
      return stopped;
    }
    return this.#interrupted(run, task.crash?.error ?? interrupt.signal.reason, cancelled, jobRun);
  }

  async #callJob(run: StoredRun, cancelled: AbortSignal) {
    const { ports, plan, task, lease, writer, interrupt, abandoned } = this.#context;
    using unsettled = new AbortScope();
    using handover = new AbortScope(task.interrupted, lease.handoverSignal);
    let isHandedOver = false;
    // Record a graceful stop at once, because the process may exit before the job has stopped.
    const recordHandover = (): void => {
      if (lease.remainingMs() === 0 || task.crash !== undefined) return;
      isHandedOver = true;
      const fate = task.stopping.aborted ? "shutDown" : "excused";
      writer.update(uncounted(run), fate).catch((error: unknown) => this.fail(error));
    };
    if (handover.ended) recordHandover();
    const removeListener = onAbort(handover.signal, recordHandover);
    const clearBackoff = (): void => {
      if (lease.remainingMs() > 0) writer.clearBackoff(run.id).catch((error: unknown) => this.fail(error));
    };
    unsettled.onEnd(ports.clock.after(innocentAfterMs, clearBackoff));
    let jobRun: ScheduleRun | undefined;
    let running: unknown;
    const { runTimeoutMs, job } = plan;
    this.#attempting += 1;
    const enclosed = ports.lease.enclose(lease, false);
    const options = {
      signals: [interrupt.signal, cancelled],
      runTimeoutMs,
      isLastChance: run.crashes + 1 >= maxCrashes,
      revoke: (why: string) => enclosed.revoke(why),
    };
    const end = await runAttempt(task, options, (signal) => {
      const started = this.#runOf(run, signal, unsettled.signal);
      jobRun = started;
      started.check();
      running = enclosed.run(() => job(started));
      return running;
    });
    this.#attempting -= 1;
    removeListener();
    if (end.isAbandoned) {
      abandoned.push(running);
      interrupt.abort(
        new QuorateError("ABORTED", `The runner gave up its lease, because run ${run.id} did not stop.`),
      );
    }
    return { end, jobRun, isHandedOver };
  }

  async #failed(before: StoredRun, error: unknown): Promise<StoredRun | undefined> {
    const { ports, plan, task, writer } = this.#context;
    const failed = { ...before, failures: before.failures + 1, isRunning: false };
    const run = {
      ...failed,
      retryAtMs: ports.clock.wallMs() + retryWaitMs(ports.random, plan, failed.failures),
    };
    const isFinal = run.failures >= plan.maxAttempts;
    await (isFinal
      ? writer.finish(run, { status: "failed", error: failureText(error) }, "failed")
      : writer.update(run, "failed"));
    if (!isFinal) task.meter.count("retried");
    await this.#moveAfterFailure(run);
    return isFinal ? undefined : run;
  }

  /** With the overlap policy `cancel`, a job that always hangs never fails, because each run cancels the one before. */
  async #cancelled(run: StoredRun): Promise<void> {
    const { plan, task, writer } = this.#context;
    await writer.finish(run, { status: "cancelled" });
    if (plan.overlap !== "cancel" || ++this.#cancelsInRow < maxFailuresInRow) return;
    const message = `${this.#cancelsInRow} runs were cancelled, and none completed. The job may hang or be too slow.`;
    task.reportFailure(new QuorateError("TIMED_OUT", message, { outcome: "unknown" }));
    await this.#moveAfterFailure(run);
  }

  /** Lets a standby take over, because the cause of a failure may be local to this replica. */
  async #moveAfterFailure({ id }: StoredRun): Promise<void> {
    const { ports, task, lease, stop } = this.#context;
    const { signal } = stop;
    this.#failuresInRow += 1;
    try {
      const info = await ports.requests.run(signal, () => ports.lease.get(lease.name, { signal }));
      // No run starts during a move, so it must not wait for an older run, which may be long and healthy.
      const isUrgent = this.#failuresInRow >= maxFailuresInRow && [...this.#cancels.keys()][0] === id;
      if (!info?.waiting || (this.#attempting > 0 && !isUrgent)) return;
      task.meter.count("moved");
      stop.abort();
    } catch (error) {
      if (!signal.aborted) ports.logger.warn({ err: error }, `Cannot move the ${task.subject}.`);
    }
  }

  async #interrupted(
    before: StoredRun,
    error: unknown,
    cancelled: AbortSignal,
    jobRun: ScheduleRun | undefined,
  ): Promise<StoredRun | undefined> {
    const { task, writer } = this.#context;
    if (cancelled.aborted) return { ...before, isRunning: false };
    const run = { ...uncounted(before), crashes: before.crashes + 1 };
    const isFinal = run.crashes >= maxCrashes;
    const text = `The job crashed ${run.crashes} times. ${failureText(error)}`;
    await (isFinal
      ? writer.finish(run, { status: "failed", error: failureText(text) }, "crashed")
      : writer.update(run, "crashed"));
    task.meter.count("crashed");
    task.reportFailure(error, jobRun);
    return isFinal ? undefined : run;
  }

  #runOf({ id, scheduledMs, attempts }: StoredRun, signal: AbortSignal, settled: AbortSignal): ScheduleRun {
    const { lease, writer } = this.#context;
    const check = ({ aborted, reason }: AbortSignal): void => {
      lease.check();
      if (aborted) {
        throw new QuorateError("ABORTED", `The run ${id} was stopped or has ended.`, { cause: reason });
      }
    };
    return {
      id,
      scheduledMs,
      attempt: attempts,
      term: lease.term,
      lease,
      signal,
      check: () => check(signal),
      async checkpoint(data, options = {}) {
        // Check `settled` instead of `signal`, so that an interrupted job can still save a checkpoint.
        check(settled);
        await writer.checkpoint(id, data, checkOptions("run.checkpoint", options));
      },
      lastCheckpoint: async (options = {}) =>
        writer.lastCheckpoint(id, checkOptions("run.lastCheckpoint", options)),
    };
  }
}

/** Ends an attempt that does not count towards `maxAttempts`. The next one has the same number. */
function uncounted(run: StoredRun): StoredRun {
  return { ...run, attempts: run.failures, isRunning: false };
}

/** A run completes even if its value cannot be stored, because many jobs return a value by accident. */
function resultOf(value: unknown): RunResult {
  if (value === undefined) return { status: "completed" };
  try {
    const text = losslessJson(value, { name: "result", maxBytes: maxResultBytes });
    return { status: "completed", result: JSON.parse(text) };
  } catch (error) {
    return { status: "completed", reason: `The result was not stored. ${failureText(error)}` };
  }
}
