/** Decides which occurrences and requests start a run, for as long as this process holds the schedule's lease. */
import { AbortScope, errorCode, onAbort, QuorateError, Timer, Wakeup } from "@quorate/base";
import type { KeyValue } from "@quorate/client-base";
import {
  cancelKey,
  cancelledTrigger,
  type Expression,
  expressionKey,
  isAhead,
  isSameExpression,
  isStoredNumber,
  pauseKey,
  requestPrefix,
  retryKey,
  rewindKey,
  type StoredRun,
  triggerKey,
} from "@quorate/protocol";
import type { RunProgress } from "../api/schedule.ts";
import { lastUntil } from "./cron.ts";
import { type Replica, type RunnerContext, Runs } from "./runs.ts";
import {
  expressionIn,
  manualRunId,
  newRun,
  type ParsedExpression,
  readState,
  type StoredExpression,
  scheduledRunId,
} from "./state.ts";
import { StateWriter } from "./stateWriter.ts";

const maxConcurrentRuns = 16;
const maxSleepMs = 3_600_000;
/** How often a runner looks at a problem again while the problem lasts. */
const recheckMs = 1_000;
/** A run without a timeout is reported once it has blocked later runs for this long. */
const reportBlockedAfterMs = 10_000;
/** How long the application has to make a change on the runner too, after another replica has made it. */
const warnOfChangeAfterMs = 3_000;

/**
 * Runs the schedule until the replica stops, or gives up or loses the lease. Before it settles, every attempt has ended
 * or was abandoned.
 */
export async function runSchedule(
  base: Replica & Pick<RunnerContext, "lease" | "abandoned">,
  recovered: () => void,
): Promise<void> {
  const { ports, plan, task, lease } = base;
  using interrupt = new AbortScope(lease.signal, lease.handoverSignal, task.interrupted);
  using stop = new AbortScope(interrupt.signal, task.stopping);
  const { signal } = stop;
  try {
    const stored = await ports.requests.run(signal, () => readState(ports, plan.name, { signal }));
    const requests = await readRequests(base, plan, signal);
    if (requests === undefined) return;
    const writer = new StateWriter(ports, plan, task, lease, stored, requests.expression);
    const changed = new Wakeup();
    await new Runner({ ...base, writer, interrupt, stop, changed }, requests).run(recovered);
  } catch (error) {
    if (!(signal.aborted && errorCode(error) === "ABORTED")) throw error;
  }
}

/** The keys below `requestPrefix`, as of `revision`. */
interface Requests {
  readonly entries: readonly KeyValue[];
  readonly expression: StoredExpression;
  readonly revision: number;
}

/**
 * Stops the replica and returns undefined if the schedule was removed. Standbys learn of a removal in the same way,
 * because each of them gets the lease in turn.
 */
async function readRequests(
  { ports, plan, task, registration }: Replica,
  known: ParsedExpression,
  signal: AbortSignal,
): Promise<Requests | undefined> {
  const list = () => ports.kv.list({ prefix: requestPrefix(plan.name) }, { signal });
  const { entries, revision } = await ports.requests.run(signal, list);
  const entry = entries.find(({ key }) => key === expressionKey(plan.name));
  if (!registration.isRemoved(entry) && entry !== undefined) {
    return { entries, expression: expressionIn(plan.name, entry, entries, known), revision };
  }
  ports.logger.info({}, `The ${task.subject} was removed.`);
  registration.removed.abort();
  return undefined;
}

class Runner {
  readonly #context: RunnerContext;
  readonly #runs: Runs;
  /** They can be out of date, so the writer checks them again. */
  #requests: Requests;
  /** The latest trigger. `#requests` may still contain it after it was handled. */
  #trigger: { readonly id: string; readonly seenMs: number; isHandled: boolean } | undefined;
  /** Since when the next retry has waited for its turn. */
  #retrySeenMs: number | undefined;
  readonly #startRevision: number;
  /** The runs that have kept another run from starting. */
  #blocking = "";
  readonly #warningTimer: Timer;

  constructor(context: RunnerContext, requests: Requests) {
    this.#requests = requests;
    this.#startRevision = requests.revision;
    this.#context = context;
    this.#warningTimer = new Timer(context.ports.clock);
    this.#runs = new Runs(context);
  }

  async run(recovered: () => void): Promise<void> {
    const { ports, plan, task, writer, interrupt, stop, changed } = this.#context;
    await this.#adoptExpression();
    recovered();
    this.#followRequests().catch((error: unknown) => this.#runs.fail(error));
    void plan.health?.until("unhealthy", interrupt.signal).then((isUnhealthy) => {
      if (isUnhealthy) interrupt.abort(new QuorateError("UNHEALTHY", "The runner failed its health check."));
    });
    onAbort(stop.signal, () => changed.wake());
    const unsubscribe = ports.clockChanges.subscribe(() => changed.wake());
    for (const run of writer.state.active) this.#runs.launch(run, "resumed", this.#isCancelled(run.id));
    while (!stop.ended || this.#runs.size > 0) {
      try {
        await (stop.ended ? this.#drain() : this.#step());
      } catch (error) {
        this.#runs.fail(error);
      }
    }
    unsubscribe();
    task.clearProblem("blocked");
    task.clearProblem("stalled");
    if (this.#runs.errors.length > 0) throw this.#runs.errors[0];
  }

  async #readRequests(): Promise<void> {
    const { interrupt, changed } = this.#context;
    const requests = await readRequests(this.#context, this.#requests.expression, interrupt.signal);
    // Two reads can overlap.
    if (requests === undefined || requests.revision < this.#requests.revision) return;
    this.#requests = requests;
    this.#runs.cancel((id) => this.#isCancelled(id));
    changed.wake();
  }

  /** Each schedule has its own watch, because the client may have no access to the keys of other schedules. */
  #followRequests(): Promise<void> {
    const { ports, plan, task, interrupt } = this.#context;
    const { signal } = interrupt;
    let tries = 0;
    return task.repeat(async (recovered) => {
      if (tries++ > 0) await this.#readRequests();
      const options = { from: this.#requests.revision + 1, signal };
      await using watch = ports.kv.watch({ prefix: requestPrefix(plan.name) }, options);
      task.follow(watch);
      // Without this call, a watch that the node refuses would keep trying in silence.
      await ports.requests.run(signal, () => watch.started());
      recovered();
      for await (const { revision } of watch) {
        if (revision > this.#requests.revision) await this.#readRequests();
      }
    }, signal);
  }

  #request(key: string): KeyValue | undefined {
    return this.#requests.entries.find((entry) => entry.key === key);
  }

  get #isPaused(): boolean {
    return this.#request(pauseKey(this.#context.plan.name)) !== undefined;
  }

  #adoptExpression(): Promise<void> {
    const { plan, writer } = this.#context;
    const { expression } = this.#requests;
    this.#warningTimer.clear();
    if (!isSameExpression(expression, plan)) {
      this.#warningTimer.set(warnOfChangeAfterMs, () => this.#warnOfChange(expression));
    }
    return writer.adoptExpression(expression, this.#isPaused);
  }

  #isCancelled(id: string): boolean {
    return this.#request(cancelKey(this.#context.plan.name, id)) !== undefined;
  }

  /** Starts or drops the next run, or waits until that may be possible. */
  #step(): Promise<unknown> {
    const { ports, plan, writer } = this.#context;
    const { overlap } = plan;
    const nowMs = ports.clock.wallMs();
    const dueMs = writer.state.nextMs ?? Infinity;
    if (!writer.follows(this.#requests.expression)) return this.#adoptExpression();
    const rewind = this.#request(rewindKey(plan.name));
    if (rewind !== undefined) return this.#rewind(rewind, nowMs);
    // After a rewind, an occurrence can become due while its early run is still active.
    const isActive = writer.state.active.some(({ scheduledMs }) => scheduledMs === dueMs);
    const hasRoom = !isActive && this.#runs.size < (overlap === "allow" ? maxConcurrentRuns : 1);
    const trigger = this.#waitingTrigger(nowMs);
    const hasProblem = [this.#checkClock(nowMs), this.#checkBlocked(!hasRoom, nowMs)].includes(true);
    if (trigger !== undefined) {
      const run = newRun(trigger.id, trigger.seenMs, nowMs);
      if (this.#request(triggerKey(plan.name))?.value === cancelledTrigger) {
        return this.#handleTrigger(writer.dropTrigger(run));
      }
      if (hasRoom && Math.min(trigger.seenMs, nowMs) < dueMs) {
        return this.#handleTrigger(this.#start(run, true));
      }
    }
    const retrying = this.#startRetry(hasRoom, nowMs, dueMs);
    if (retrying !== undefined) return retrying;
    if (nowMs < dueMs) return this.#sleep(Math.min(dueMs - nowMs, hasProblem ? recheckMs : maxSleepMs));
    const run = newRun(scheduledRunId(plan.name, dueMs), dueMs, nowMs);
    const lastDue = (untilMs: number): number => lastUntil(writer.nextAfter, dueMs, untilMs);
    if (this.#isPaused) return this.#orReread(writer.dropPaused(run, lastDue(nowMs)));
    if (hasRoom) {
      const oldestAllowedMs = Math.max(
        nowMs - plan.maxDelayMs,
        plan.missed === "all" ? dueMs : lastDue(nowMs),
      );
      return this.#orReread(
        dueMs < oldestAllowedMs
          ? writer.drop(run, "missed", lastDue(oldestAllowedMs - 1))
          : this.#start(run, false),
      );
    }
    // Apply the "skip" or "cancel" overlap policy only if this occurrence became due during an active run. An
    // occurrence that was already overdue when the run started waits for the run to finish.
    if (writer.state.active.some(({ startedMs }) => startedMs < dueMs)) {
      if (overlap === "skip") return this.#orReread(writer.drop(run, "skipped", lastDue(nowMs)));
      if (overlap === "cancel") this.#runs.cancel(() => true);
    }
    return this.#sleep(recheckMs);
  }

  /** The caller's clock may be behind. It decides alone only if the call came before this runner started. */
  async #rewind({ value, modRevision }: KeyValue, nowMs: number): Promise<void> {
    const calledMs = Number(value) || nowMs;
    await this.#context.writer.rewind(
      modRevision > this.#startRevision ? Math.max(calledMs, nowMs) : calledMs,
    );
    await this.#readRequests();
  }

  /** Waits for the attempts that were running when the runner began to stop. */
  #drain(): Promise<unknown> {
    this.#checkBlocked(true, this.#context.ports.clock.wallMs());
    return this.#sleep(recheckMs);
  }

  #sleep(ms: number): Promise<unknown> {
    return this.#context.changed.sleep(this.#context.ports.clock, ms);
  }

  /** A write is not applied if the requests have changed. */
  async #orReread(write: Promise<boolean>): Promise<boolean> {
    const isWritten = await write;
    if (!isWritten) await this.#readRequests();
    return isWritten;
  }

  async #handleTrigger(write: Promise<boolean>): Promise<void> {
    const trigger = this.#trigger;
    if ((await this.#orReread(write)) && trigger !== undefined) trigger.isHandled = true;
  }

  #waitingTrigger(nowMs: number): { readonly id: string; readonly seenMs: number } | undefined {
    const { name } = this.#context.plan;
    const entry = this.#request(triggerKey(name));
    if (entry === undefined) return undefined;
    const id = manualRunId(name, entry.createRevision);
    if (id !== this.#trigger?.id) this.#trigger = { id, seenMs: nowMs, isHandled: false };
    return this.#trigger.isHandled ? undefined : this.#trigger;
  }

  #firstAttempt(run: RunProgress, mayRun: boolean): StoredRun {
    // After a crash, a new run waits like a resumed one.
    const isRunning = mayRun && this.#context.writer.state.crashesInRow === 0;
    return { ...run, attempts: Number(isRunning), isRunning, crashesIfHit: 1, retryAtMs: null };
  }

  async #start(occurrence: RunProgress, isManual: boolean): Promise<boolean> {
    const run = this.#firstAttempt(occurrence, true);
    const isStarted = await this.#context.writer.start(run, isManual);
    if (isStarted) this.#runs.launch(run, "started", this.#isCancelled(run.id));
    return isStarted;
  }

  /** Skips a run that has not quite ended, and values that no client would write. */
  #waitingRetries(): { readonly id: string; readonly entry: KeyValue }[] {
    const prefix = retryKey(this.#context.plan.name, "");
    return this.#requests.entries
      .filter(({ key, value }) => key.startsWith(prefix) && isStoredNumber(value))
      .map((entry) => ({ id: entry.key.slice(prefix.length), entry }))
      .filter(({ id }) => !this.#runs.has(id));
  }

  /**
   * Retries take turns with the occurrences that are due, so that a long backfill does not hold them up. A
   * cancelled retry needs no turn, because it starts only to get its record. Returns undefined if none can start.
   */
  #startRetry(hasRoom: boolean, nowMs: number, dueMs: number): Promise<unknown> | undefined {
    const waiting = this.#waitingRetries();
    this.#retrySeenMs = waiting.length === 0 ? undefined : Math.min(nowMs, this.#retrySeenMs ?? nowMs);
    const isTurn = hasRoom && (this.#retrySeenMs ?? Infinity) < dueMs;
    const next = waiting.find(({ id }) => isTurn || this.#isCancelled(id));
    if (next === undefined) return undefined;
    const { id, entry } = next;
    const isCancelled = this.#isCancelled(id);
    const run = {
      ...this.#firstAttempt(newRun(id, Number(entry.value), nowMs), !isCancelled),
      isRetry: true,
    };
    return this.#orReread(this.#context.writer.startRetry(run, entry, isCancelled)).then((isStarted) => {
      if (!isStarted) return;
      this.#retrySeenMs = undefined;
      this.#runs.launch(run, "started", this.#isCancelled(id));
    });
  }

  /** The job may be out of date too, or the expression may be left from a deploy that was rolled back. */
  #warnOfChange(expression: Expression): void {
    const { ports, plan, task, stop } = this.#context;
    if (stop.ended) return;
    const show = ({ cron, timeZone }: Expression): string => `${JSON.stringify(cron)} (${timeZone})`;
    ports.warn(
      "QUORATE_SCHEDULE_CHANGED",
      `The ${task.subject} runs at ${show(expression)}, because another replica has changed it. This ` +
        `replica runs the job that it was given with ${show(plan)}. Make the same call on every replica.`,
    );
  }

  /**
   * Reports if the cursor (the time up to which occurrences have been handled) is far ahead of the clock. Moving the
   * cursor back could repeat occurrences, so an operator must make that decision.
   */
  #checkClock(nowMs: number): boolean {
    const { task, writer } = this.#context;
    const { cursorMs } = writer.state;
    const isStalled = isAhead(writer.state, nowMs);
    if (!isStalled) task.clearProblem("stalled");
    else {
      const message =
        `Occurrences up to ${new Date(cursorMs).toJSON()} are already recorded as handled, but the local clock ` +
        "shows an earlier time. Correct the clocks. If a clock was ahead, call rewind() on the schedule.";
      task.setWarning("stalled", new QuorateError("INVALID_STATE", message));
    }
    return isStalled;
  }

  /** Reports runs that keep later runs from starting, unless a timeout will end them. */
  #checkBlocked(isFull: boolean, nowMs: number): boolean {
    const { plan, task, writer } = this.#context;
    const { active, nextMs } = writer.state;
    const ids = active.flatMap(({ id, isRunning }) => (isRunning ? [id] : [])).join(", ");
    if (ids !== this.#blocking) {
      task.clearProblem("blocked");
      this.#blocking = "";
    }
    const isDue = nextMs !== null && nextMs <= nowMs && !this.#isPaused;
    const isAwaited = isDue || this.#waitingTrigger(nowMs) || this.#waitingRetries().length > 0;
    if (isFull && !Number.isFinite(plan.runTimeoutMs) && isAwaited) {
      this.#blocking = ids;
    }
    if (this.#blocking === "") return false;
    const message = `Later runs cannot start until ${ids} has ended. Cancel that run, or set runTimeoutMs.`;
    task.setWarning("blocked", new QuorateError("TIMED_OUT", message), reportBlockedAfterMs);
    return true;
  }
}
