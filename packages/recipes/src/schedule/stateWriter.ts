/**
 * Writes the state of a schedule for its runner, which is the application process that runs the job. The writes are
 * fenced and run one at a time, so the state in memory equals the stored state. After a write with an unknown outcome,
 * the two states may differ, so the runner must give up its lease. The next runner then starts from the stored state.
 */

import { AbortScope, type Backoff, QuorateError, retry } from "@quorate/base";
import type { KeyValue, Lease, RequestOptions, Txn, TxnCompare, TxnOp, Value } from "@quorate/client-base";
import { copyValue, LeaseLostError } from "@quorate/client-base/internal";
import {
  cancelKey,
  cancelledTrigger,
  checkpointKey,
  expressionKey,
  isAhead,
  isSameExpression,
  keptCheckpointKey,
  maxLeaseDataBytes,
  maxRequestTimeoutMs,
  pauseKey,
  recordKey,
  rewindKey,
  type ScheduleState,
  type StoredRun,
  scheduleKey,
  triggerKey,
} from "@quorate/protocol";
import type { RunProgress, RunRecord, ScheduleRun } from "../api/schedule.ts";
import { crashesInRowAfter, type Fate } from "../supervision/crashRule.ts";
import { withStartLimit } from "../supervision/startLimit.ts";
import type { SupervisedTask } from "../supervision/task.ts";
import { checkCounters, checkedStep } from "./counters.ts";
import type { NextAfter } from "./cron.ts";
import { deletedRecords, failuresAfter } from "./history.ts";
import type { SchedulePlan } from "./plan.ts";
import type { SchedulePorts } from "./shared.ts";
import {
  changedTo,
  cursorAt,
  initialState,
  newRun,
  type StoredExpression,
  type StoredState,
  scheduledRunId,
} from "./state.ts";

export type RunResult = Pick<
  RunRecord,
  "status" | "error" | "result" | "reason" | "throughMs" | "hasCheckpoint"
>;
/** A change is not applied if its `conditions` are false. They check requests that the runner may not have seen yet. */
type Change = Partial<ScheduleState> & {
  readonly ops?: readonly TxnOp[];
  readonly conditions?: readonly TxnCompare[];
};

/**
 * The maximum number of history records that one write deletes. This keeps transactions small after `historyLimit` was
 * lowered. Each record takes two operations.
 */
const maxTrimmed = 40;
/** If the store is full, a write makes room by deleting this many more records. It keeps the latest record. */
const trimmedIfFull = 8;
const backoff: Backoff = { firstMs: 1_000, capMs: 1_000 };
const reportAfterMs = 3_000;

export class StateWriter {
  state: ScheduleState;
  readonly #ports: SchedulePorts;
  readonly #plan: SchedulePlan;
  readonly #task: SupervisedTask<ScheduleRun>;
  readonly #lease: Lease;
  /** The runs that the previous runner left as running. */
  readonly #interrupted: readonly StoredRun[];
  /**
   * The promise of the latest write. It stays rejected after a failed write, so that no later write builds on an
   * uncertain state.
   */
  #writes: Promise<unknown> = Promise.resolve();
  #revision: number;
  #expression: StoredExpression;
  /** The latest record that covers a pause, and its sequence number. */
  #pause: { readonly record: RunRecord; readonly number: number } | undefined;

  constructor(
    ports: SchedulePorts,
    plan: SchedulePlan,
    task: SupervisedTask<ScheduleRun>,
    lease: Lease,
    stored: StoredState | undefined,
    expression: StoredExpression,
  ) {
    this.#ports = ports;
    this.#plan = plan;
    this.#task = task;
    this.#lease = lease;
    this.#revision = stored?.revision ?? 0;
    this.#expression = expression;
    this.state = stored?.state ?? initialState(expression, ports.clock.wallMs());
    this.#interrupted = this.state.active.filter(({ isRunning }) => isRunning);
    const crashesInRow = this.#interrupted.reduce(
      (count, run) => crashesInRowAfter(count, "crashed", run.crashesIfHit),
      this.state.crashesInRow,
    );
    this.state = { ...this.state, crashesInRow };
  }

  get nextAfter(): NextAfter {
    return this.#expression.nextAfter;
  }

  follows({ entry }: StoredExpression): boolean {
    return entry.modRevision === this.#expression.entry.modRevision;
  }

  /**
   * Applies an expression, and drops the overdue occurrences of another expression. Writes only if
   * something changes, because thousands of schedules can move at once.
   */
  async adoptExpression(expression: StoredExpression, isPaused: boolean): Promise<void> {
    this.#expression = expression;
    const { cursorMs, nextMs } = this.state;
    const nowMs = this.#ports.clock.wallMs();
    if (isSameExpression(this.state, expression)) {
      // The rules of the time zone may have changed since `nextMs` was computed.
      const cursor = cursorAt(this.nextAfter, Math.max(cursorMs, Math.min(nowMs, nextMs ?? nowMs) - 1));
      if (this.#revision === 0 || cursor.nextMs !== nextMs) await this.#write(() => cursor);
      return;
    }
    const change = changedTo(expression, this.state, nowMs);
    if (nextMs === null || nextMs > change.cursorMs) return void (await this.#write(() => change));
    const record = this.#recordOf(newRun(scheduledRunId(this.#plan.name, nextMs), nextMs, nowMs), {
      status: isPaused ? "skipped" : "missed",
      reason: "The expression was changed.",
      throughMs: change.cursorMs,
    });
    await this.#append(record, () => change);
  }

  /** Returns false if the schedule was just paused or changed, or the requested run was just cancelled. */
  start(run: StoredRun, isManual: boolean): Promise<boolean> {
    const { name } = this.#plan;
    checkCounters(run);
    const trigger = { key: triggerKey(name), is: "!=", value: cancelledTrigger } as const;
    return this.#write(({ active }) => ({
      active: [...active, run],
      ...(isManual
        ? { conditions: [trigger], ops: [{ delete: trigger.key }] }
        : this.#advance(run.scheduledMs, { key: pauseKey(name), version: 0 })),
    }));
  }

  /** Returns false if the request is out of date, or if `isCancelled` is. */
  startRetry(run: StoredRun, request: KeyValue, isCancelled: boolean): Promise<boolean> {
    const { key, createRevision } = request;
    checkCounters(run);
    return this.#write(({ active, failedRuns = [] }) => ({
      active: [...active, run],
      // The old record must not outlast the one that the retry will get.
      failedRuns: failedRuns.map((each) => (each.id === run.id ? { ...each, record: null } : each)),
      conditions: [
        { key, createRevision },
        { key: cancelKey(this.#plan.name, run.id), is: isCancelled ? ">" : "=", version: 0 },
      ],
      ops: [{ delete: key }],
    }));
  }

  async update(run: StoredRun, fate: Fate = "excused"): Promise<void> {
    checkCounters(run);
    await this.#write((state) => ({
      active: state.active.map((other) => (other.id === run.id ? checkedStep(other, run) : other)),
      crashesInRow: crashesInRowAfter(state.crashesInRow, fate, crashesIfHitOf(state, run.id)),
    }));
  }

  /** Records that the running attempt of a run is innocent. */
  async clearBackoff(id: string): Promise<void> {
    await this.#write(({ active }) => ({
      active: active.map((run) => ({
        ...run,
        crashesIfHit: run.id === id ? 0 : Math.min(1, run.crashesIfHit),
      })),
      crashesInRow: 0,
    }));
  }

  /** Records the result of an active run. Unless it has completed, its checkpoint stays for a retry. */
  async finish(ended: StoredRun, result: RunResult, fate: Fate = "excused"): Promise<void> {
    if (result.status !== "cancelled") checkCounters(ended);
    const { name } = this.#plan;
    const { crashesIfHit, isRunning, retryAtMs, isRetry = false, ...run } = ended;
    const isCompleted = result.status === "completed";
    const saved = isCompleted ? undefined : await this.#writes.then(() => this.lastCheckpoint(run.id, {}));
    const record = this.#recordOf(
      run,
      isCompleted ? result : { ...result, hasCheckpoint: saved !== undefined },
    );
    await this.#append(record, (state) => ({
      active: state.active.filter(({ id }) => id !== run.id),
      crashesInRow: crashesInRowAfter(state.crashesInRow, fate, crashesIfHitOf(state, run.id)),
      ...failuresAfter(state, record, isRetry),
      ...(result.status !== "cancelled" && { lastRun: record }),
      ...(isCompleted && { lastCompletedMs: record.finishedMs }),
      ops: [
        { delete: checkpointKey(name, run.id) },
        { delete: cancelKey(name, run.id) },
        ...(saved === undefined
          ? []
          : [{ put: keptCheckpointKey(name, state.nextRecord), value: saved as Value }]),
      ],
    }));
  }

  /** Records occurrences that will not run, unless the expression has just changed. */
  drop(run: RunProgress, status: "missed" | "skipped", throughMs: number): Promise<boolean> {
    return this.#append(this.#recordOf(run, { status, throughMs }), () => this.#advance(throughMs));
  }

  /**
   * Records occurrences as skipped, unless the pause has just ended. Extends the latest record if possible, so that a
   * long pause does not displace the history.
   */
  async dropPaused(run: RunProgress, throughMs: number): Promise<boolean> {
    const change = this.#advance(throughMs, { key: pauseKey(this.#plan.name), is: ">", version: 0 });
    const record = this.#recordOf(run, { status: "skipped", reason: "The schedule was paused.", throughMs });
    const latest = this.#pause;
    if (latest?.number === this.state.nextRecord - 1) {
      const value = { ...latest.record, throughMs, finishedMs: record.finishedMs };
      return this.#write(({ firstRecord }) => ({
        ...change,
        // A run that finishes meanwhile can trim the record.
        ops: latest.number < firstRecord ? [] : [{ put: recordKey(this.#plan.name, latest.number), value }],
      }));
    }
    let number = 0;
    const isWritten = await this.#append(record, ({ nextRecord }) => {
      number = nextRecord;
      return change;
    });
    if (isWritten) this.#pause = { record, number };
    return isWritten;
  }

  /** Records a requested run that was cancelled before it started, unless it was just requested again. */
  dropTrigger(run: RunProgress): Promise<boolean> {
    const key = triggerKey(this.#plan.name);
    return this.#append(this.#recordOf(run, { status: "cancelled", hasCheckpoint: false }), () => ({
      conditions: [{ key, value: cancelledTrigger }],
      ops: [{ delete: key }],
    }));
  }

  /** Moves the cursor back to the time of the request. Either clock may be behind, so both must agree. */
  rewind(toMs: number): Promise<boolean> {
    return this.#write((state) => ({
      ...(isAhead(state, Math.max(toMs, this.#ports.clock.wallMs())) && {
        ...cursorAt(this.nextAfter, toMs),
        // A time in the future would hide from an alert that no run completes.
        lastCompletedMs: state.lastCompletedMs && Math.min(state.lastCompletedMs, toMs),
      }),
      ops: [{ delete: rewindKey(this.#plan.name) }],
    }));
  }

  /** If a checkpoint fails, the job receives the error. Other writes are not affected. */
  async checkpoint(id: string, data: Value, options: RequestOptions): Promise<void> {
    const put = {
      put: checkpointKey(this.#plan.name, id),
      value: copyValue(data, "checkpoint", maxLeaseDataBytes) as Value,
    };
    const earlier = this.#writes;
    const written = earlier.then(() => this.#commit(put, options));
    this.#writes = Promise.allSettled([written]).then(() => earlier);
    await Promise.all([written, this.#writes]);
  }

  /** Reads the last checkpoint of a run. Like a fenced write, the read is retried for as long as the lease is valid. */
  async lastCheckpoint(id: string, options: RequestOptions): Promise<unknown> {
    using scope = new AbortScope(this.#lease.signal, options.signal);
    const request = { timeoutMs: maxRequestTimeoutMs, ...options, signal: scope.signal };
    return (await this.#ports.kv.get(checkpointKey(this.#plan.name, id), request))?.value;
  }

  #recordOf(run: RunProgress, result: RunResult): RunRecord {
    const { term } = this.#lease;
    return { ...run, ...result, finishedMs: this.#ports.clock.wallMs(), term, holder: this.#plan.holder };
  }

  async #append(record: RunRecord, change: (state: ScheduleState) => Change): Promise<boolean> {
    const { status } = record;
    const isWritten = await this.#write((state) => {
      const { totals, firstRecord, nextRecord } = state;
      const excess = nextRecord + 1 - firstRecord - this.#plan.historyLimit;
      const trimmed = Math.min(maxTrimmed, Math.max(0, excess));
      const { ops = [], ...fields } = change(state);
      return {
        ...fields,
        totals: { ...totals, [status]: totals[status] + 1 },
        firstRecord: firstRecord + trimmed,
        nextRecord: nextRecord + 1,
        ops: [{ put: recordKey(this.#plan.name, nextRecord), value: record }, ...ops],
      };
    });
    if (isWritten) this.#task.meter.count(status);
    return isWritten;
  }

  #write(change: (state: ScheduleState) => Change): Promise<boolean> {
    const written = this.#writes.then(async () => {
      const { ops = [], conditions = [], ...fields } = change(this.state);
      const planned = { ...this.state, ...fields };
      let state = planned;
      const { revision, results } = await this.#commitEventually((isFull) => {
        const { name } = this.#plan;
        const { firstRecord } = planned;
        const more = isFull ? Math.min(trimmedIfFull, this.state.nextRecord - 1 - firstRecord) : 0;
        state = { ...planned, firstRecord: firstRecord + Math.max(0, more) };
        const trims = deletedRecords(this.state, state).flatMap((number) => [
          { delete: recordKey(name, number) },
          { delete: keptCheckpointKey(name, number) },
        ]);
        const then = [{ put: scheduleKey(name), value: state }, ...ops, ...trims];
        return { if: conditions, then };
      });
      if (!results[0].succeeded) return false;
      this.#revision = revision;
      this.state = state;
      return true;
    });
    this.#writes = written;
    return written;
  }

  /**
   * Retries while the cluster refuses the write. If the write that records a run's result were abandoned, the run
   * would still be stored as active, and the next runner would repeat it.
   */
  async #commitEventually(opOf: (isFull: boolean) => Txn) {
    let isFull = false;
    const task = this.#task;
    const { signal } = this.#lease;
    const shouldRetry = (error: unknown): boolean => {
      if (!(error instanceof QuorateError) || error.outcome !== "none" || signal.aborted) return false;
      if (error instanceof LeaseLostError || error.code === "CLOSED" || error.code === "TIMED_OUT") {
        return false;
      }
      isFull ||= error.code === "QUOTA_EXCEEDED";
      task.setProblem(this, error, reportAfterMs);
      return true;
    };
    const { clock, random, requests } = this.#ports;
    return await retry({ clock, random }, { backoff, signal: task.interrupted, shouldRetry }, () =>
      requests.run(signal, () => this.#commitInTime(opOf(isFull))),
    ).finally(() => task.clearProblem(this));
  }

  /** There is no limit while an attempt runs or records its result, because giving up the lease would repeat it. */
  #commitInTime(op: Txn) {
    const isWorking = this.state.active.some((run) => run.isRunning && !this.#interrupted.includes(run));
    if (isWorking) return this.#commit(op, {});
    const report = (error: unknown): void => this.#task.reportFailure(error);
    return withStartLimit(this.#ports.clock, this.#lease, { report }, (signal) =>
      this.#commit(op, { signal }),
    );
  }

  async #commit<Op extends TxnOp>(op: Op, options: RequestOptions) {
    const lease = this.#lease;
    lease.check();
    // Finishing a run changes the revision of the schedule's state. This comparison therefore rejects a delayed
    // checkpoint that arrives after its run has finished.
    const isCurrent = [
      { holds: lease },
      { key: lease.name, modRevision: this.#revision },
      // No write may bring back a part of a removed schedule.
      { key: expressionKey(this.#plan.name), createRevision: this.#expression.entry.createRevision },
    ];
    const result = await this.#ports.kv.txn({ if: isCurrent, then: [op] }, options);
    if (!result.succeeded) throw new LeaseLostError(lease.name, lease.term, "revoked");
    return result;
  }

  /** Moves the cursor past occurrences. That is right only while their expression is the current one. */
  #advance(cursorMs: number, ...conditions: readonly TxnCompare[]): Change {
    const isUnchanged = {
      key: expressionKey(this.#plan.name),
      modRevision: this.#expression.entry.modRevision,
    };
    return { ...cursorAt(this.nextAfter, cursorMs), conditions: [isUnchanged, ...conditions] };
  }
}

/** Reads the stored run, because `clearBackoff` lowers the number while an attempt runs. */
function crashesIfHitOf({ active }: ScheduleState, id: string): number {
  return active.find((run) => run.id === id)?.crashesIfHit ?? 0;
}
