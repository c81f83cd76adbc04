/**
 * Deadlines of calls. A `CallContext` is cancelled when it times out, when the
 * caller's signal aborts, or when the client closes. Every wait in the client uses a context, so no promise stays
 * pending forever.
 *
 * The creator of a context must dispose of it to remove its timer and signal listener.
 */

import {
  AbortScope,
  type Cancel,
  type CancelReason,
  type Clock,
  invalidArgument,
  QuorateError,
  TaskSet,
  timers,
} from "@quorate/base";
import type { RequestOptions } from "@quorate/client-base";
import { maxRequestTimeoutMs } from "@quorate/protocol";

export interface CallOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** If set, the call fails with `CLUSTER_CHANGED` instead of being sent to another cluster. */
  readonly clusterId?: string | undefined;
}

const finished: CancelReason = { kind: "closed", reason: "The call has finished." };

/** Contexts whose deadlines fall into the same millisecond share a timer, because one for each call is expensive. */
interface SharedTimer {
  readonly dueMs: number;
  readonly contexts: (CallContext | undefined)[];
  /** The number of contexts that still wait for the timer. */
  waiting: number;
  readonly cancel: Cancel;
}

const newestTimers = new WeakMap<Clock, SharedTimer>();

/** An `AbortScope` with the deadline and the cluster of one call. */
export class CallContext extends AbortScope {
  readonly clusterId: string | undefined;
  readonly timeoutMs: number;
  /** In `nowMs`. */
  readonly deadlineMs: number;
  readonly #clock: Clock;
  #timer: SharedTimer | undefined;
  #slot = 0;

  constructor(clock: Clock, { timeoutMs, signal, clusterId }: CallOptions) {
    super(signal);
    this.timeoutMs = timeoutMs;
    this.clusterId = clusterId;
    this.#clock = clock;
    this.deadlineMs = clock.nowMs() + timeoutMs;
    this.#joinTimer(timeoutMs);
  }

  #joinTimer(delayMs: number): void {
    const dueMs = this.deadlineMs;
    let timer = newestTimers.get(this.#clock);
    if (timer === undefined || timer.waiting === 0 || !(dueMs >= timer.dueMs && dueMs < timer.dueMs + 1)) {
      const contexts: SharedTimer["contexts"] = [];
      const cancel = this.#clock.after(delayMs, () => {
        const due = contexts.filter((context) => context !== undefined);
        for (const context of due) context.#leaveTimer();
        for (const context of due) context.#timerFired(dueMs);
      });
      timer = { dueMs, contexts, waiting: 0, cancel };
      newestTimers.set(this.#clock, timer);
    }
    this.#timer = timer;
    this.#slot = timer.contexts.push(this) - 1;
    timer.waiting += 1;
  }

  #leaveTimer(): void {
    const timer = this.#timer;
    if (timer === undefined) return;
    this.#timer = timer.contexts[this.#slot] = undefined;
    if (--timer.waiting === 0) timer.cancel();
  }

  #timerFired(dueMs: number): void {
    const leftMs = this.deadlineMs - Math.max(dueMs, this.#clock.nowMs());
    if (leftMs > 0) this.#joinTimer(leftMs);
    // Time out after the event loop's poll phase, so that a response that has already arrived is read first.
    else this.#clock.defer(() => this.end({ kind: "timedOut", timeoutMs: this.timeoutMs }));
  }

  /** The time until the deadline. It is always a valid timeout, even if rounding would exceed the longest one. */
  get remainingMs(): number {
    return Math.min(maxRequestTimeoutMs, Math.max(1, Math.ceil(this.deadlineMs - this.#clock.nowMs())));
  }

  /** Ends the context without calling its listeners. */
  override [Symbol.dispose](): void {
    this.#leaveTimer();
    this.removeListeners();
    this.end(finished);
  }
}

/** Tracks the calls that a client has in flight, limits their number, and cancels them when the client closes. */
export class CallTracker {
  readonly #clock: Clock;
  readonly #maxCalls: number;
  readonly #open: TaskSet;
  readonly #waits: TaskSet;
  readonly #queued: TaskSet;
  readonly #closing = new AbortController();
  readonly #closedOnRequest = new AbortController();
  #closeReason: string | undefined;

  /** `hold` keeps the process alive while calls are in flight. */
  constructor(clock: Clock, maxCalls: number, hold: () => Cancel) {
    this.#clock = clock;
    this.#maxCalls = maxCalls;
    this.#open = new TaskSet(hold);
    this.#waits = new TaskSet(hold);
    this.#queued = new TaskSet(hold);
  }

  /** Aborts when the client is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  /** Aborts just before `closing`, unless the client closes because its embedded node has failed. */
  get closedOnRequest(): AbortSignal {
    return this.#closedOnRequest.signal;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Runs `body` with a new context, which is also cancelled when the client closes. */
  run<T>(options: CallOptions, body: (context: CallContext) => Promise<T>): Promise<T> {
    return this.#start(this.#open, options, body);
  }

  /**
   * Like `run`, but for long polls. Long polls do not count towards the limit on calls in flight, so they cannot starve
   * other calls.
   */
  wait<T>(options: CallOptions, body: (context: CallContext) => Promise<T>): Promise<T> {
    return this.#start(this.#waits, options, body);
  }

  /** Like `run`, but for calls that wait for a lease. They have the same limit, but are counted separately. */
  queue<T>(options: CallOptions, body: (context: CallContext) => Promise<T>): Promise<T> {
    return this.#start(this.#queued, options, body);
  }

  #start<T>(among: TaskSet, options: CallOptions, body: (context: CallContext) => Promise<T>): Promise<T> {
    if (this.#closeReason !== undefined) return Promise.reject(new QuorateError("CLOSED", this.#closeReason));
    if (among !== this.#waits && among.size >= this.#maxCalls) {
      const message = `Too many calls in flight (limit: ${this.#maxCalls}). Wait for some to finish.`;
      return Promise.reject(new QuorateError("OVERLOADED", message, { retryable: true }));
    }
    return among.run(new CallContext(this.#clock, options), body);
  }

  /** Makes all pending and future calls reject with `reason` as their error message. */
  close(reason: string, hasFailed: boolean): void {
    this.#closeReason ??= reason;
    if (!hasFailed) this.#closedOnRequest.abort();
    this.#open.cancel(reason);
    this.#queued.cancel(reason);
    this.#waits.cancel(reason);
    this.#closing.abort();
  }
}

export type BoundOptions = RequestOptions & Pick<CallOptions, "clusterId">;

export function callOptions(options: BoundOptions, defaultTimeoutMs: number): CallOptions {
  const timeoutMs = options.timeoutMs ?? defaultTimeoutMs;
  if (!(timeoutMs >= 1 && timeoutMs <= maxRequestTimeoutMs)) {
    throw invalidArgument(`timeoutMs is ${timeoutMs}; it must be from 1 to ${maxRequestTimeoutMs} ms.`);
  }
  return { timeoutMs, signal: options.signal, clusterId: options.clusterId };
}

const longestTimerMs = 0x7fff_ffff;

/**
 * Keeps the process alive during calls. Clock timers are unref'd, so a script could otherwise exit while it awaits a
 * call.
 */
export function holdProcess(): Cancel {
  const timer = timers.setInterval(() => {}, longestTimerMs);
  return () => timers.clearInterval(timer);
}
