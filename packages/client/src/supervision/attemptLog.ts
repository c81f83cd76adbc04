/**
 * Paces the attempts of a leader or a shard. A failure delays only the process in which it happened, so that another
 * one can try. A crash must delay all of them, so each attempt is recorded in the store before it starts.
 */
import { type Cancel, errorCode, QuorateError, sleep, withTimeout } from "@quorate/base";
import {
  type Attempts,
  attemptsIn,
  attemptsPrefix,
  crashDelayMs,
  maxIncidentalCrashes,
  maxRequestTimeoutMs,
  maxRestartDelayMs,
} from "@quorate/protocol";
import type { KeyValueStore } from "../api/kv.ts";
import type { Lease } from "../api/lease.ts";
import type { JobOptions } from "../api/recipes.ts";
import { recordWaitMs } from "../shutdownTimeouts.ts";
import { failureText, retryWaitMs } from "./attempt.ts";
import type { SupervisorPorts } from "./ports.ts";
import type { Supervisor } from "./supervisor.ts";
import type { SupervisedTask } from "./task.ts";

export type Verdict =
  /**
   * After `working`, earlier failures no longer matter, and after `healthy`, neither do crashes. An `excused` attempt
   * did not end because of the work.
   */
  | { readonly kind: "working" | "healthy" | "excused" }
  | { readonly kind: "failed" | "crashed"; readonly error: unknown };

type LogPorts = Pick<SupervisorPorts, "clock" | "logger" | "random"> & {
  readonly kv: KeyValueStore;
  readonly supervisor: Pick<Supervisor, "lastChances">;
};
type LogOptions = JobOptions & { readonly shard?: string };

const maxRetryDelayMs = 30_000;
const crashBaseMs = 2_000;
/** A leader or shard that keeps crashing would fail every long run or message, so it lets a last attempt finish. */
const lastChanceWaitMs = 300_000;
const workingAfterMs = 60_000;
/** The record outlasts the waits after a crash. It raises the alarm, so it stays longer if no attempt may follow. */
const recordTtlMs = { retried: 1_200_000, exhausted: 86_400_000 };
const pollMs = 5_000;
const unrecorded = "The process crashed, was killed or was blocked while the work was running.";

export class AttemptLog {
  /** The failures in a row in this process. */
  failures = 0;
  /** The record at the start of the latest attempt. */
  stored: Attempts = attemptsIn(undefined);
  readonly options: LogOptions;
  readonly #ports: LogPorts;
  readonly #task: SupervisedTask<string>;
  /** The store may not have this verdict yet. */
  #last: { readonly term: number; readonly verdict: Verdict } | undefined;
  #dueMs = Number.NEGATIVE_INFINITY;
  #isWorking = false;
  #cancelTimer: Cancel | undefined;

  constructor(ports: LogPorts, task: SupervisedTask<string>, options: LogOptions) {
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

  /** Waits for the backoff after a crash, and records an attempt under `lease`. */
  async begin(lease: Lease, signal: AbortSignal, waitedMs: number = 0): Promise<void> {
    const { clock, kv, logger, supervisor } = this.#ports;
    const key = attemptsPrefix + lease.name;
    const request = { signal, timeoutMs: maxRequestTimeoutMs };
    const entry = await kv.get(key, request);
    const found = attemptsIn(entry?.value);
    const verdict: Verdict =
      this.#last?.term === found.term ? this.#last.verdict : { kind: "crashed", error: unrecorded };
    this.stored = found.term === 0 ? found : after(found, verdict);
    const { crashes, startedMs, reason } = this.stored;
    // `waitedMs` limits the waits if another clock has set `startedMs`.
    const elapsedMs = (): number => Math.max(clock.wallMs() - startedMs, waitedMs);
    const spreadMs = crashDelayMs(lease.name, crashes, crashBaseMs, maxRestartDelayMs);
    await this.#task.untilVoterIsBack(crashes, elapsedMs(), spreadMs, signal);
    const endangersOthers = crashes > 1 && supervisor.lastChances > 0;
    const delayMs = endangersOthers ? lastChanceWaitMs : crashDelayMs(lease.name, crashes, crashBaseMs);
    const leftMs = delayMs - elapsedMs();
    if (leftMs > 0) {
      const message = `The work waits ${Math.ceil(leftMs / 1_000)} s after ${crashes} crashes. ${reason}`;
      if (waitedMs === 0)
        this.#task.reportFailure(new QuorateError("LEASE_LOST", message), this.options.shard);
      // A holder that was only disconnected may still excuse its attempt.
      await sleep(clock, Math.min(leftMs, pollMs), signal);
      return this.begin(lease, signal, waitedMs + Math.min(leftMs, pollMs));
    }
    const next = { ...this.stored, term: lease.term, startedMs: clock.wallMs() };
    const unchanged = entry === undefined ? { ifAbsent: true } : { ifRevision: entry.modRevision };
    try {
      await kv.put(key, next, { ...request, ...unchanged, fence: lease, ttlMs: recordTtlMs.retried });
    } catch (error) {
      if (errorCode(error) === "CONFLICT") return this.begin(lease, signal, waitedMs);
      // A full store must not stop the work, because the work may be what frees space.
      if (errorCode(error) !== "QUOTA_EXCEEDED") throw error;
      this.#task.meter.count("uncounted");
      logger.warn({ lease: lease.name }, "The store is full, so this attempt is not counted.");
    }
    this.#cancelTimer = clock.after(workingAfterMs, () => {
      this.#isWorking = lease.remainingMs() > 0;
      if (!this.#isWorking) return;
      if (reason !== "") void this.#record(lease, { kind: "working" });
      // Until then, a voter that an earlier attempt has crashed may still be down.
      this.#cancelTimer = clock.after(maxRestartDelayMs - workingAfterMs, () => {
        if (lease.remainingMs() > 0) void this.#record(lease, { kind: "healthy" });
      });
    });
  }

  /** Records how an attempt ended. Waits at most a second, and then continues in the background. Never rejects. */
  async end(lease: Lease, verdict: Verdict, hasTimedOut: boolean = false): Promise<void> {
    const { clock, random } = this.#ports;
    this.#cancelTimer?.();
    this.#last = { term: lease.term, verdict };
    if (this.#isWorking && !hasTimedOut) this.failures = 0;
    this.#isWorking = false;
    if (verdict.kind === "failed")
      this.#dueMs = clock.nowMs() + retryWaitMs(random, this.options, ++this.failures, maxRetryDelayMs);
    await withTimeout(clock, recordWaitMs, this.#record(lease, verdict));
  }

  /** The write is conditional instead of fenced, because a holder that was disconnected must excuse its attempt. */
  async #record({ name, term }: Lease, verdict: Verdict): Promise<void> {
    const { kv, logger } = this.#ports;
    const key = attemptsPrefix + name;
    const request = { signal: this.#task.ended, timeoutMs: recordTtlMs.retried };
    const ttlMs = recordTtlMs[this.isExhausted ? "exhausted" : "retried"];
    try {
      for (let isDone = false; !isDone; ) {
        const entry = await kv.get(key, request);
        let value = attemptsIn(entry?.value);
        if (entry === undefined ? verdict.kind === "failed" : value.term === term)
          value = after(value, verdict);
        else if (value.crashedTerm !== term || verdict.kind === "crashed") return;
        // The next holder has taken this attempt for a crash.
        else
          value = { ...after(value, verdict), term: value.term, crashes: value.crashes - 1, crashedTerm: 0 };
        const write =
          value.term + value.failures + value.crashes === 0 ? { delete: key } : { put: key, value, ttlMs };
        const condition = { key, modRevision: entry?.modRevision ?? 0 };
        isDone = (await kv.txn({ if: [condition], then: [write] }, request)).succeeded;
      }
    } catch (error) {
      logger.debug({ lease: name, error: String(error) }, "Failed to record the end of an attempt.");
    }
  }
}

function after(before: Attempts, verdict: Verdict): Attempts {
  if (verdict.kind === "healthy") return attemptsIn(undefined);
  // The delay after the next crash is then short, but the work still waits for its voter.
  if (verdict.kind === "working")
    return { ...before, failures: 0, crashes: Math.min(before.crashes, maxIncidentalCrashes), reason: "" };
  const ended = { ...before, term: 0, ...("error" in verdict && { reason: failureText(verdict.error) }) };
  if (verdict.kind === "crashed") return { ...ended, crashes: before.crashes + 1, crashedTerm: before.term };
  return { ...ended, startedMs: 0, failures: before.failures + Number(verdict.kind === "failed") };
}
