/**
 * Paces the attempts of a leader or a shard. A failure delays only the process in which it happened, so that another
 * one can try. A crash must delay all of them, so each attempt is recorded in the store before it starts.
 */
import { type Cancel, errorCode, InvariantError, sleep, withTimeout } from "@quorate/base";
import type { Lease } from "@quorate/client-base";
import { recordWaitMs } from "@quorate/client-base/internal";
import { type Attempts, attemptsIn, attemptsPrefix, maxRequestTimeoutMs } from "@quorate/protocol";
import type { JobOptions } from "../api/recipes.ts";
import { retryWaitMs } from "./attempt.ts";
import { ended, started, type Verdict, withVerdict } from "./attemptRecord.ts";
import { innocentAfterMs, type WaitPorts, waitAfterCrash } from "./crashRule.ts";
import { withStartLimit } from "./startLimit.ts";
import type { SupervisedTask } from "./task.ts";

interface LogOptions extends JobOptions {
  readonly shard?: string;
  /** Runs before the wait that follows a crash. */
  readonly afterCrash?: (attempts: Attempts, signal: AbortSignal) => Promise<void>;
}

interface FoundAttempts {
  readonly attempts: Attempts;
  /** Undefined if there is no record. */
  readonly revision: number | undefined;
}

const maxRetryDelayMs = 30_000;
/** The record outlasts the waits after a crash. It raises the alarm, so it stays longer if no attempt may follow. */
const recordTtlMs = { retried: 1_200_000, exhausted: 86_400_000 };
const presumedCrash = "The process crashed, was killed or was blocked while the work was running.";

export class AttemptLog {
  /** The failures in a row in this process. */
  failures = 0;
  readonly options: LogOptions;
  readonly #ports: WaitPorts;
  readonly #task: SupervisedTask<string>;
  /** The store may not have this verdict yet. */
  #last: { readonly term: number; readonly verdict: Verdict } | undefined;
  #dueMs = -Infinity;
  #isWorking = false;
  #cancelTimer: Cancel | undefined;

  constructor(ports: WaitPorts, task: SupervisedTask<string>, options: LogOptions) {
    this.#ports = ports;
    this.#task = task;
    this.options = options;
  }

  get isExhausted(): boolean {
    return this.failures >= (this.options.maxAttempts ?? Infinity);
  }

  /** Waits until this process may ask for the lease again. */
  async untilDue(signal: AbortSignal): Promise<void> {
    const { clock } = this.#ports;
    if (this.#dueMs > clock.nowMs()) await sleep(clock, this.#dueMs - clock.nowMs(), signal);
  }

  /** Waits if the work has crashed, and records an attempt under `lease`. */
  async begin(lease: Lease, signal: AbortSignal): Promise<void> {
    const { name } = lease;
    const report = (error: unknown): void => this.#task.reportFailure(error, this.options.shard);
    const inTime = <Result>(calls: (limit: AbortSignal) => Promise<Result>): Promise<Result> =>
      withStartLimit(this.#ports.clock, lease, { signal, report }, calls);
    let found = await inTime((limit) => this.#read(lease, limit));
    const { crashes } = found.attempts;
    if (crashes > 0) await this.options.afterCrash?.(found.attempts, signal);
    await waitAfterCrash(this.#ports, this.#task, { job: name, id: name, crashesInRow: crashes }, signal);
    await inTime(async (limit) => {
      // A holder that was only disconnected may have excused its attempt meanwhile.
      while (!(await this.#recordStart(lease, found, limit))) found = await this.#read(lease, limit);
    });
    this.#cancelTimer = this.#ports.clock.after(innocentAfterMs, () => {
      this.#isWorking = lease.remainingMs() > 0;
      if (this.#isWorking) void this.#record(lease, { kind: "healthy" });
    });
  }

  /** Takes an attempt that has recorded no end for a crash. */
  async #read({ name }: Lease, signal: AbortSignal): Promise<FoundAttempts> {
    const entry = await this.#ports.kv.get(attemptsPrefix + name, { signal, timeoutMs: maxRequestTimeoutMs });
    const stored = attemptsIn(entry?.value);
    const verdict: Verdict =
      this.#last?.term === stored.term ? this.#last.verdict : { kind: "crashed", error: presumedCrash };
    return { attempts: stored.term === 0 ? stored : ended(stored, verdict), revision: entry?.modRevision };
  }

  /** Returns false if the record has changed. */
  async #recordStart(lease: Lease, found: FoundAttempts, signal: AbortSignal): Promise<boolean> {
    const { kv, logger } = this.#ports;
    const unchanged = found.revision === undefined ? { ifAbsent: true } : { ifRevision: found.revision };
    const options = { signal, timeoutMs: maxRequestTimeoutMs, fence: lease, ttlMs: recordTtlMs.retried };
    const value = started(found.attempts, lease.term);
    try {
      await kv.put(attemptsPrefix + lease.name, value, { ...options, ...unchanged });
    } catch (error) {
      if (errorCode(error) === "CONFLICT") return false;
      // A full store must not stop the work, because the work may be what frees space.
      if (errorCode(error) !== "QUOTA_EXCEEDED") throw error;
      this.#task.meter.count("uncounted");
      logger.warn({ lease: lease.name }, "The store is full, so this attempt is not counted.");
    }
    return true;
  }

  /** Records how an attempt ended. Waits at most a second, and then continues in the background. Never rejects. */
  async end(lease: Lease, verdict: Verdict, hasTimedOut: boolean = false): Promise<void> {
    const { clock, random } = this.#ports;
    this.#cancelTimer?.();
    this.#last = { term: lease.term, verdict };
    if (this.#isWorking && !hasTimedOut) this.failures = 0;
    this.#isWorking = false;
    if (verdict.kind === "failed") {
      this.#dueMs = clock.nowMs() + retryWaitMs(random, this.options, ++this.failures, maxRetryDelayMs);
    }
    await withTimeout(clock, recordWaitMs, this.#record(lease, verdict));
  }

  /** Records a resignation as a good end, before the work has returned. Waits at most a second. Never rejects. */
  async resign(lease: Lease): Promise<void> {
    await withTimeout(this.#ports.clock, recordWaitMs, this.#record(lease, { kind: "healthy" }));
  }

  async #record(lease: Lease, verdict: Verdict): Promise<void> {
    const { logger } = this.#ports;
    const ttlMs = recordTtlMs[this.isExhausted ? "exhausted" : "retried"];
    try {
      let isDone = false;
      while (!isDone) isDone = await this.#recordEnd(lease, verdict, ttlMs);
    } catch (error) {
      if (error instanceof InvariantError) {
        this.#task.reportFailure(error, this.options.shard);
      } else {
        logger.debug({ lease: lease.name, err: error }, "Failed to record the end of an attempt.");
      }
    }
  }

  /**
   * Returns false if the record has changed. The write is conditional instead of fenced, because a holder that was
   * disconnected must excuse its attempt.
   */
  async #recordEnd({ name, term }: Lease, verdict: Verdict, ttlMs: number): Promise<boolean> {
    const { kv } = this.#ports;
    const key = attemptsPrefix + name;
    const request = { signal: this.#task.ended.signal, timeoutMs: recordTtlMs.retried };
    const entry = await kv.get(key, request);
    const value = withVerdict(entry && attemptsIn(entry.value), term, verdict);
    if (value === undefined) return true;
    const isEmpty = value.term === 0 && value.failures === 0 && value.crashes === 0;
    const write = isEmpty ? { delete: key } : { put: key, value, ttlMs };
    const unchanged = { key, modRevision: entry?.modRevision ?? 0 };
    return (await kv.txn({ if: [unchanged], then: [write] }, request)).succeeded;
  }
}
