/** Starts, resumes and retries the runs of a schedule for as long as this process holds the schedule's lease. */
import { AbortScope, backoffMs, callListener, onAbort, QuorateError, sleep, Wakeup } from "@quorate/base";
import type { KeyValueCache } from "../../api/cache.ts";
import type { Lease } from "../../api/lease.ts";
import type { ActiveRun, ScheduleRun } from "../../api/schedule.ts";
import { checkOptions } from "../../options.ts";
import type { RecipeMeter } from "../../supervision/meters.ts";
import type { RecipePorts } from "../recipe.ts";
import { Journal, type RunResult } from "./journal.ts";
import { lastMissed, lastUntil, type SchedulePlan } from "./plan.ts";
import { manualRunId, readState, runKey } from "./state.ts";

const maxConcurrentRuns = 16;
/** How often the runner reads the wall clock. Timers do not account for clock changes or a machine suspend. */
const clockCheckMs = 1_000;
const maxClockSkewMs = 60_000;
const maxErrorChars = 500;

interface Term {
  readonly lease: Lease;
  readonly journal: Journal;
  readonly triggers: KeyValueCache;
  /** Aborts the signals of all runs. */
  readonly interrupt: AbortController;
  /** Aborts when no further attempt may start. */
  readonly stopping: AbortSignal;
}

/**
 * Runs the schedule until `closing` aborts, the lease is lost, or a handover is requested. Waits for all running jobs
 * before it settles.
 */
export async function runTerm(
  ports: RecipePorts,
  plan: SchedulePlan,
  lease: Lease,
  closing: AbortSignal,
): Promise<void> {
  using interrupt = new AbortScope(lease.signal, plan.signal, ports.closing);
  using stop = new AbortScope(interrupt.signal, closing, lease.handoverSignal);
  const { signal } = stop;
  try {
    const journal = new Journal(ports, plan, lease, signal, await readState(ports, plan.name, { signal }));
    await journal.takeOver();
    await using triggers = await ports.kv.cache(runKey(plan.name, "trigger"), { signal });
    await new Runner(ports, plan, { lease, journal, triggers, interrupt, stopping: signal }).run();
  } catch (error) {
    if (!(signal.aborted && error instanceof QuorateError && error.code === "ABORTED")) throw error;
  }
}

class Runner {
  readonly #ports: RecipePorts;
  readonly #plan: SchedulePlan;
  readonly #term: Term;
  readonly #meter: RecipeMeter;
  /** The runs in progress. Aborting a controller cancels its run. */
  readonly #running: Map<AbortController, Promise<void>> = new Map();
  readonly #errors: unknown[] = [];
  /** The latest trigger. The `triggers` cache may still contain it after the triggered run has started. */
  #trigger: { readonly id: string; readonly seenMs: number; isStarted: boolean } | undefined;
  #isStalled = false;
  readonly #changed = new Wakeup();

  constructor(ports: RecipePorts, plan: SchedulePlan, term: Term) {
    this.#ports = ports;
    this.#plan = plan;
    this.#term = term;
    this.#meter = ports.meters.of("schedule", plan.name);
  }

  async run(): Promise<void> {
    const { journal, triggers, stopping } = this.#term;
    triggers.onChange(() => this.#changed.wake());
    onAbort(stopping, () => this.#changed.wake());
    for (const run of journal.state.active) {
      this.#meter.count("resumed");
      this.#launch(run, true);
    }
    try {
      while (!stopping.aborted) await this.#step();
    } catch (error) {
      this.#fail(error);
    }
    await Promise.all(this.#running.values());
    if (this.#errors.length > 0) throw this.#errors[0];
  }

  /** Starts or drops the next occurrence, or waits until that may be possible. */
  #step(): Promise<void> {
    const { journal } = this.#term;
    const { overlap } = this.#plan;
    const nowMs = this.#ports.clock.wallMs();
    const dueMs = journal.state.nextMs ?? Number.POSITIVE_INFINITY;
    const hasRoom = this.#running.size < (overlap === "allow" ? maxConcurrentRuns : 1);
    const fresh = { startedMs: nowMs, attempts: 0, failures: 0 };
    this.#checkClock(nowMs);
    this.#readTrigger(nowMs);
    const trigger = this.#trigger;
    if (hasRoom && trigger?.isStarted === false && Math.min(trigger.seenMs, nowMs) < dueMs) {
      trigger.isStarted = true;
      return this.#start({ id: trigger.id, scheduledMs: trigger.seenMs, ...fresh }, true);
    }
    if (nowMs < dueMs) return this.#sleep(dueMs - nowMs);
    const run = { id: new Date(dueMs).toISOString(), scheduledMs: dueMs, ...fresh };
    if (hasRoom) {
      const throughMs = lastMissed(this.#plan, dueMs, nowMs);
      return throughMs === undefined
        ? this.#start(run, false)
        : journal.finish(run, { status: "missed", throughMs });
    }
    // Apply the "skip" or "cancel" overlap policy only if this occurrence became due during an active run. An
    // occurrence that was already overdue when the run started waits for the run to finish.
    if (journal.state.active.some(({ startedMs }) => startedMs < dueMs)) {
      if (overlap === "skip")
        return journal.finish(run, { status: "skipped", throughMs: lastUntil(this.#plan, dueMs, nowMs) });
      if (overlap === "cancel") for (const cancel of this.#running.keys()) cancel.abort();
    }
    return this.#sleep(clockCheckMs);
  }

  /**
   * Warns if the cursor (the time up to which occurrences have been handled) is far ahead of the clock. Moving the
   * cursor back could repeat occurrences, so an operator must make that decision.
   */
  #checkClock(nowMs: number): void {
    const { cursorMs } = this.#term.journal.state;
    const wasStalled = this.#isStalled;
    this.#isStalled = cursorMs - nowMs > maxClockSkewMs;
    if (wasStalled || !this.#isStalled) return;
    const message =
      `Schedule ${JSON.stringify(this.#plan.name)} is stalled until ${new Date(cursorMs).toJSON()}. ` +
      "Occurrences up to that time are already recorded as handled, but the local clock shows an earlier time. " +
      "Correct the clocks. To reset the schedule, stop every process that runs it, and then remove it.";
    this.#meter.count("stalled");
    this.#ports.logger.warn({ schedule: this.#plan.name }, message);
    process.emitWarning(message, { code: "QUORATE_SCHEDULE_STALLED" });
  }

  #readTrigger(nowMs: number): void {
    const [entry] = this.#term.triggers.entries();
    const id = entry && manualRunId(entry.createRevision);
    if (id !== undefined && id !== this.#trigger?.id) this.#trigger = { id, seenMs: nowMs, isStarted: false };
  }

  async #sleep(ms: number): Promise<void> {
    await this.#changed.sleep(this.#ports.clock, Math.min(ms, clockCheckMs));
  }

  async #start(occurrence: ActiveRun, isManual: boolean): Promise<void> {
    const run = { ...occurrence, attempts: 1 };
    await this.#term.journal.start(run, isManual);
    this.#meter.count("started");
    this.#launch(run, false);
  }

  #launch(run: ActiveRun, isResumed: boolean): void {
    const cancel = new AbortController();
    const untrack = this.#meter.track("running");
    const done = this.#complete(run, isResumed, cancel.signal)
      .catch((error: unknown) => this.#fail(error))
      .then(() => {
        untrack();
        this.#running.delete(cancel);
        this.#changed.wake();
      });
    this.#running.set(cancel, done);
  }

  #fail(error: unknown): void {
    this.#errors.push(error);
    this.#term.interrupt.abort(error);
  }

  /** Calls the job until the run has a result. If this runner stops first, the next runner resumes the run. */
  async #complete(stored: ActiveRun, isResumed: boolean, cancelled: AbortSignal): Promise<void> {
    const { journal, stopping } = this.#term;
    const { retries, retryDelayMs } = this.#plan;
    let run = stored;
    for (let isRepeat = isResumed; !stopping.aborted; isRepeat = true) {
      if (cancelled.aborted) return journal.finish(run, { status: "cancelled" });
      if (isRepeat) {
        run = { ...run, attempts: run.attempts + 1 };
        await journal.update(run);
      }
      const result = await this.#attempt(run, cancelled);
      if (result === undefined) return;
      if (result.status === "failed") run = { ...run, failures: run.failures + 1 };
      if (result.status !== "failed" || run.failures > retries) return journal.finish(run, result);
      await journal.update(run);
      this.#meter.count("retried");
      using waiting = new AbortScope(stopping, cancelled);
      // Only the leader of a schedule runs its job, so the delay needs no jitter.
      const backoff = { firstMs: retryDelayMs, capMs: 64 * retryDelayMs };
      await sleep(this.#ports.clock, backoffMs(undefined, backoff, run.failures - 1), waiting);
    }
  }

  /** Returns undefined if the job was interrupted. */
  async #attempt(active: ActiveRun, cancelled: AbortSignal): Promise<RunResult | undefined> {
    const { lease, interrupt } = this.#term;
    const { job, onError = (error) => Promise.reject(error) } = this.#plan;
    using unsettled = new AbortScope();
    using scope = new AbortScope(interrupt.signal, cancelled);
    const run = this.#runOf(active, scope.signal, unsettled.signal);
    try {
      run.check();
      await job(run);
      return { status: "completed" };
    } catch (error) {
      if (interrupt.signal.aborted || lease.handoverSignal.aborted) return undefined;
      lease.check();
      if (cancelled.aborted) return { status: "cancelled" };
      callListener(`schedule ${JSON.stringify(this.#plan.name)}`, () => onError(error, run));
      return { status: "failed", error: describe(error) };
    }
  }

  #runOf({ id, scheduledMs, attempts }: ActiveRun, signal: AbortSignal, settled: AbortSignal): ScheduleRun {
    const { lease, journal } = this.#term;
    const check = ({ aborted, reason }: AbortSignal): void => {
      lease.check();
      if (aborted)
        throw new QuorateError("ABORTED", `The run ${id} was stopped or has ended.`, { cause: reason });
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
        await journal.checkpoint(id, data, checkOptions("run.checkpoint", options));
      },
      lastCheckpoint: async (options = {}) =>
        journal.lastCheckpoint(id, checkOptions("run.lastCheckpoint", options)),
    };
  }
}

/** Converts `error` to text that can be stored. The job may throw any kind of value. */
function describe(error: unknown): string {
  try {
    return String(error)
      .slice(0, maxErrorChars)
      .replace(/\p{Surrogate}/gu, "\ufffd");
  } catch {
    return "The job threw a value that cannot be converted to text.";
  }
}
