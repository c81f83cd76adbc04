/**
 * Deadlines and cancellation, modelled on Go's context. A `CallContext` is cancelled when it times out, when the
 * caller's signal aborts, or when the client closes. Every wait in the client uses a context, so no promise stays
 * pending forever.
 *
 * The creator of a context must call `dispose()` to remove its timer and signal listener.
 */

import { type Cancel, type Clock, InFlightMap, onAbort, QuorateError } from "@quorate/base";
import { maxRequestTimeoutMs } from "@quorate/protocol";
import type { RequestOptions } from "../api/types.ts";

export type CancelReason =
  | { readonly kind: "timedOut"; readonly timeoutMs: number }
  | { readonly kind: "aborted"; readonly reason: unknown }
  | { readonly kind: "closed"; readonly reason: string };

export interface CallOptions {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** If set, the call fails with `CLUSTER_CHANGED` instead of being sent to another cluster. */
  readonly clusterId?: string | undefined;
}

export class CallContext {
  readonly clusterId: string | undefined;
  readonly timeoutMs: number;
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  readonly #listeners: Set<() => void> = new Set();
  readonly #removeAbortListener: Cancel;
  #cancelTimer: Cancel;
  #ended: CancelReason | undefined;

  constructor(clock: Clock, options: CallOptions) {
    const { timeoutMs, signal } = options;
    this.timeoutMs = timeoutMs;
    this.clusterId = options.clusterId;
    this.#clock = clock;
    this.#deadlineMs = clock.nowMs() + timeoutMs;
    const abort = (): void => this.end({ kind: "aborted", reason: signal?.reason });
    // Time out after the event loop's poll phase, so that a response that has already arrived is read first.
    this.#cancelTimer = clock.after(timeoutMs, () => {
      clock.defer(() => this.end({ kind: "timedOut", timeoutMs }));
    });
    this.#removeAbortListener = onAbort(signal, abort);
    if (signal?.aborted) abort();
  }

  get ended(): CancelReason | undefined {
    return this.#ended;
  }

  /** The time until the deadline. It is at least 1, so that it is always a valid timeout. */
  get remainingMs(): number {
    return Math.max(1, Math.ceil(this.#deadlineMs - this.#clock.nowMs()));
  }

  /**
   * Calls `fn` once on cancellation, or immediately if the context is already cancelled. Returns a function that
   * removes `fn`.
   */
  onEnd(fn: () => void): Cancel {
    if (this.#ended !== undefined) {
      fn();
      return () => {};
    }
    this.#listeners.add(fn);
    return () => {
      this.#listeners.delete(fn);
    };
  }

  end(ending: CancelReason): void {
    if (this.#ended !== undefined) return;
    this.#ended = ending;
    this.#release();
    const listeners = [...this.#listeners];
    this.#listeners.clear();
    for (const listener of listeners) listener();
  }

  /** Ends the context without calling its listeners. */
  dispose(): void {
    this.#listeners.clear();
    this.#ended ??= { kind: "closed", reason: "The call has finished." };
    this.#release();
  }

  #release(): void {
    this.#cancelTimer();
    this.#removeAbortListener();
  }
}

/** Tracks the calls that a client has in flight, limits their number, and cancels them when the client closes. */
export class CallTracker {
  readonly #clock: Clock;
  readonly #maxCalls: number;
  readonly #hold: () => Cancel;
  readonly #open: InFlightMap<number, CallContext> = new InFlightMap();
  readonly #waits: InFlightMap<number, CallContext> = new InFlightMap();
  readonly #closing = new AbortController();
  #nextId = 0;
  #closeReason: string | undefined;
  #release: Cancel | undefined;

  /** `hold` is called when the first call starts. It returns a function, which is called when the last call ends. */
  constructor(clock: Clock, maxCalls: number, hold: () => Cancel) {
    this.#clock = clock;
    this.#maxCalls = maxCalls;
    this.#hold = hold;
  }

  /** Aborts when the client is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  get size(): number {
    return this.#open.size;
  }

  /** Runs `body` with a new context, which is also cancelled when the client closes. */
  run<T>(options: CallOptions, body: (context: CallContext) => Promise<T>): Promise<T> {
    return this.#within(this.#open, options, body);
  }

  /**
   * Like `run`, but for long polls. Long polls do not count towards the limit on calls in flight, so they cannot starve
   * other calls.
   */
  wait<T>(options: CallOptions, body: (context: CallContext) => Promise<T>): Promise<T> {
    return this.#within(this.#waits, options, body);
  }

  async #within<T>(
    among: InFlightMap<number, CallContext>,
    options: CallOptions,
    body: (context: CallContext) => Promise<T>,
  ): Promise<T> {
    if (this.#closeReason !== undefined) throw new QuorateError("CLOSED", this.#closeReason);
    if (among === this.#open && among.size >= this.#maxCalls) {
      throw new QuorateError(
        "OVERLOADED",
        `Too many calls in flight (limit: ${this.#maxCalls}). Wait for some to finish.`,
        { retryable: true },
      );
    }
    const context = new CallContext(this.#clock, options);
    const id = this.#nextId++;
    among.set(id, context);
    this.#release ??= this.#hold();
    try {
      return await body(context);
    } finally {
      among.delete(id);
      context.dispose();
      if (this.#open.size + this.#waits.size === 0) {
        this.#release?.();
        this.#release = undefined;
      }
    }
  }

  /** Makes all pending and future calls reject with `reason` as their error message. */
  close(reason: string): void {
    this.#closeReason ??= reason;
    for (const context of [...this.#open.values(), ...this.#waits.values()])
      context.end({ kind: "closed", reason });
    this.#closing.abort();
  }
}

/** Resolves after `delayMs`, or earlier if the context is cancelled. */
export function pause(clock: Clock, delayMs: number, context: CallContext): Promise<void> {
  return new Promise((resolve) => {
    const finish = (): void => {
      cancelTimer();
      cancelEnd();
      resolve();
    };
    const cancelTimer = clock.after(delayMs, () => finish());
    let cancelEnd: Cancel = () => {};
    cancelEnd = context.onEnd(finish);
  });
}

/** Returns the result of `promise`, or undefined if the context is cancelled first. */
export function within<T>(promise: Promise<T>, context: CallContext): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    const cancel = context.onEnd(() => resolve(undefined));
    promise.then(
      (value) => {
        cancel();
        resolve(value);
      },
      (error: unknown) => {
        cancel();
        reject(error);
      },
    );
  });
}

export type BoundOptions = RequestOptions & Pick<CallOptions, "clusterId">;

export function callOptions(options: BoundOptions, defaultTimeoutMs: number): CallOptions {
  const timeoutMs = options.timeoutMs ?? defaultTimeoutMs;
  if (!(timeoutMs >= 1 && timeoutMs <= maxRequestTimeoutMs)) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      `timeoutMs is ${timeoutMs}; it must be from 1 to ${maxRequestTimeoutMs} ms.`,
    );
  }
  return { timeoutMs, signal: options.signal, clusterId: options.clusterId };
}

const longestTimerMs = 0x7fff_ffff;

/**
 * Keeps the process alive during calls. Clock timers are unref'd, so a script could otherwise exit while it awaits a
 * call.
 */
export function holdProcess(): Cancel {
  const timer = setInterval(() => {}, longestTimerMs);
  return () => clearInterval(timer);
}

/**
 * Caches `bootMs` for up to 1 ms, because reading it takes system calls. The cached time can be earlier than the true
 * time. Use it only where an early time is safe, such as for the send time of a request.
 */
export class CoarseClock {
  readonly #clock: Clock;
  #bootMs = 0;
  #readAtMs: number = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  readMs(): number {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#readAtMs >= 1) {
      this.#bootMs = this.#clock.bootMs();
      this.#readAtMs = nowMs;
    }
    return this.#bootMs;
  }
}
