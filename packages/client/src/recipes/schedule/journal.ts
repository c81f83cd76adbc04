/**
 * Writes the state of a schedule for its runner, which is the application process that runs the job. The writes are
 * fenced and run one at a time, so the state in memory equals the stored state. After a write with an unknown outcome,
 * the two states may differ, so the runner must give up its lease. The next runner then starts from the stored state.
 */

import { AbortScope, type Backoff, QuorateError, retry } from "@quorate/base";
import { maxLeaseDataBytes, maxRequestTimeoutMs } from "@quorate/protocol";
import type { TxnOp } from "../../api/kv.ts";
import type { Lease } from "../../api/lease.ts";
import type { ActiveRun, RunRecord } from "../../api/schedule.ts";
import type { RequestOptions, Value } from "../../api/types.ts";
import { copyValue, encodeValue } from "../../encoding.ts";
import { LeaseLostError } from "../../errors.ts";
import type { RecipePorts } from "../recipe.ts";
import type { SchedulePlan } from "./plan.ts";
import { runKey, type ScheduleState, scheduleKey } from "./state.ts";

export type RunResult = Pick<RunRecord, "status" | "error" | "throughMs">;
type Change = Partial<ScheduleState> & { readonly ops?: readonly TxnOp[] };

/**
 * The maximum number of history records that one write deletes. This keeps transactions small after `historyLimit` was
 * lowered.
 */
const maxTrimmed = 100;
const backoff: Backoff = { firstMs: 1_000, capMs: 1_000 };

export class Journal {
  state: ScheduleState;
  readonly #ports: RecipePorts;
  readonly #plan: SchedulePlan;
  readonly #lease: Lease;
  readonly #stopping: AbortSignal;
  /**
   * The promise of the latest write. It stays rejected after a failed write, so that no later write builds on an
   * uncertain state.
   */
  #writes: Promise<unknown> = Promise.resolve();
  #revision = 0;

  constructor(
    ports: RecipePorts,
    plan: SchedulePlan,
    lease: Lease,
    stopping: AbortSignal,
    stored: ScheduleState | undefined,
  ) {
    this.#ports = ports;
    this.#plan = plan;
    this.#lease = lease;
    this.#stopping = stopping;
    this.state = stored ?? {
      cron: plan.cron,
      timeZone: plan.timeZone,
      ...this.#cursorAt(ports.clock.wallMs()),
      lastCompletedMs: null,
      active: [],
      totals: { completed: 0, failed: 0, cancelled: 0, missed: 0, skipped: 0 },
      firstRecord: 0,
      nextRecord: 0,
    };
  }

  /**
   * Stores this runner's cron expression. If the expression has changed, the new expression applies from the time of
   * the first overdue occurrence. If no occurrence is overdue, the new expression applies from now.
   */
  takeOver(): Promise<void> {
    const { cron, timeZone } = this.#plan;
    const nowMs = this.#ports.clock.wallMs();
    return this.#write(({ cursorMs, nextMs }) => ({
      cron,
      timeZone,
      ...this.#cursorAt(Math.max(cursorMs, Math.min(nowMs, nextMs ?? nowMs) - 1)),
    }));
  }

  start(run: ActiveRun, isManual: boolean): Promise<void> {
    return this.#write(({ active }) => ({
      active: [...active, run],
      ...(isManual ? { ops: [{ delete: this.#key("trigger") }] } : this.#cursorAt(run.scheduledMs)),
    }));
  }

  update(run: ActiveRun): Promise<void> {
    return this.#write(({ active }) => ({
      active: active.map((other) => (other.id === run.id ? run : other)),
    }));
  }

  /** Records the result of an active run, or of occurrences that will not run. */
  async finish(run: ActiveRun, result: RunResult): Promise<void> {
    const { name, holder, historyLimit } = this.#plan;
    const { status } = result;
    const record: RunRecord = {
      ...run,
      ...result,
      finishedMs: this.#ports.clock.wallMs(),
      term: this.#lease.term,
      holder,
    };
    const keyOf = (number: number): string => this.#key(`history/${String(number).padStart(16, "0")}`);
    await this.#write(({ active, totals, firstRecord, nextRecord }) => {
      const trimmed = Math.min(maxTrimmed, Math.max(0, nextRecord + 1 - firstRecord - historyLimit));
      return {
        active: active.filter(({ id }) => id !== run.id),
        totals: { ...totals, [status]: totals[status] + 1 },
        firstRecord: firstRecord + trimmed,
        nextRecord: nextRecord + 1,
        ...(status === "completed" && { lastCompletedMs: record.finishedMs }),
        ...(run.attempts === 0 && this.#cursorAt(result.throughMs ?? run.scheduledMs)),
        ops: [
          { put: keyOf(nextRecord), value: record },
          { delete: this.#key(`checkpoint/${run.id}`) },
          ...Array.from({ length: trimmed }, (_, at) => ({ delete: keyOf(firstRecord + at) })),
        ],
      };
    });
    this.#ports.meters.of("schedule", name).count(status);
  }

  /** If a checkpoint fails, the job receives the error. Other writes are not affected. */
  async checkpoint(id: string, data: Value, options: RequestOptions): Promise<void> {
    const { length } = encodeValue(data, "checkpoint").bytes;
    if (length > maxLeaseDataBytes) {
      throw new QuorateError(
        "TOO_LARGE",
        `The checkpoint has ${length} bytes; at most ${maxLeaseDataBytes} are allowed.`,
      );
    }
    const put = { put: this.#key(`checkpoint/${id}`), value: copyValue(data, "checkpoint") as Value };
    const earlier = this.#writes;
    const written = earlier.then(() => this.#commit([put], options));
    this.#writes = Promise.allSettled([written]).then(() => earlier);
    await Promise.all([written, this.#writes]);
  }

  /** Reads the last checkpoint of a run. Like a fenced write, the read is retried for as long as the lease is valid. */
  async lastCheckpoint(id: string, options: RequestOptions): Promise<unknown> {
    using scope = new AbortScope(this.#lease.signal, options.signal);
    const request = { timeoutMs: maxRequestTimeoutMs, ...options, signal: scope.signal };
    return (await this.#ports.kv.get(this.#key(`checkpoint/${id}`), request))?.value;
  }

  #write(change: (state: ScheduleState) => Change): Promise<void> {
    const written = this.#writes.then(async () => {
      const { ops = [], ...fields } = change(this.state);
      const state = { ...this.state, ...fields };
      this.#revision = await this.#commitEventually([
        { put: scheduleKey(this.#plan.name), value: state },
        ...ops,
      ]);
      this.state = state;
    });
    this.#writes = written;
    return written;
  }

  /**
   * Retries while the store is full or overloaded. If the write that records a run's result were abandoned, the run
   * would still be stored as active, and the next runner would repeat it.
   */
  #commitEventually(ops: readonly TxnOp[]): Promise<number> {
    const { clock, random, logger } = this.#ports;
    const shouldRetry = (error: unknown): boolean => {
      if (!(error instanceof QuorateError) || error.outcome !== "none" || this.#stopping.aborted)
        return false;
      if (!error.retryable && error.code !== "QUOTA_EXCEEDED") return false;
      logger.warn({ schedule: this.#plan.name, error: error.message }, "Cannot write the schedule's state.");
      return true;
    };
    const policy = { backoff, signal: this.#stopping, shouldRetry };
    return retry({ clock, random }, policy, () => this.#commit(ops, {}));
  }

  async #commit(ops: readonly TxnOp[], options: RequestOptions): Promise<number> {
    const lease = this.#lease;
    lease.check();
    // Finishing a run changes the revision of the schedule's state. This comparison therefore rejects a delayed
    // checkpoint that arrives after its run has finished.
    const unchanged = this.#revision === 0 ? [] : [{ key: lease.name, modRevision: this.#revision }];
    const transaction = this.#ports.kv.txn().if({ holds: lease }, ...unchanged);
    const { succeeded, revision } = await transaction.then(...ops).commit(options);
    if (!succeeded) throw new LeaseLostError(lease.name, lease.term, "revoked");
    return revision;
  }

  #cursorAt(cursorMs: number): Pick<ScheduleState, "cursorMs" | "nextMs"> {
    return { cursorMs, nextMs: this.#plan.nextAfter(cursorMs) };
  }

  #key(part: string): string {
    return runKey(this.#plan.name, part);
  }
}
