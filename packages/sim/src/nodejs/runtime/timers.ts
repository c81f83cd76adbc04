/** The timers of Node.js, on the clock of a context. */
import { AsyncResource } from "node:async_hooks";
import { type Cancel, onAbort } from "@quorate/base";
import { type CallSite, callSite } from "../../story/callSites.ts";
import type { Context } from "./context.ts";
import { Runtime } from "./runtime.ts";

export type TimerKind = "setTimeout" | "setInterval" | "setImmediate";

/** An immediate takes the smallest step of virtual time, so that a loop of immediates lets time pass. */
const immediateMs = 0.125;
const maxDelayMs = 2 ** 31 - 1;

/** The timers that were converted to numbers. The numbers are far above those of real timers. */
export const timersById: Map<number, VirtualTimer> = new Map();
let lastId = 2 ** 40;

/** Has the methods of `Timeout` and `Immediate`. */
export class VirtualTimer {
  readonly #context: Context;
  readonly #kind: TimerKind;
  readonly #delayMs: number;
  readonly #callback: () => void;
  /** Carries the application's own `AsyncLocalStorage` to the callback. */
  readonly #scope = new AsyncResource("VirtualTimer");
  /** Set only in a search, because reading the stack is slow. */
  readonly #site: CallSite | undefined;
  /** Set while the timer is scheduled. */
  #cancel: Cancel | undefined;
  #endWait: Cancel | undefined;
  #hasRef = true;
  #isClosed = false;
  #id: number | undefined;

  constructor(context: Context, kind: TimerKind, delayMs: unknown, callback: () => void) {
    const ms = Math.trunc(Number(delayMs));
    this.#context = context;
    this.#kind = kind;
    // Node.js also uses 1 ms for a delay that is too short, too long or not a number.
    this.#delayMs = ms >= 1 && ms <= maxDelayMs ? ms : 1;
    if (kind === "setImmediate") this.#delayMs = immediateMs;
    this.#callback = callback;
    this.#site = context.run.onPoint && callSite();
    this.refresh();
    context.usedVirtualTimer?.();
    this.#reach("before");
  }

  refresh(): this {
    if (this.#isClosed) return this;
    this.#cancel?.();
    this.#cancel = this.#context.clock.after(this.#delayMs, () => this.#fire());
    return this.#update();
  }

  close(): this {
    this.#isClosed = true;
    this.#cancel?.();
    this.#cancel = undefined;
    return this.#update();
  }

  ref(): this {
    this.#hasRef = true;
    return this.#update();
  }

  unref(): this {
    this.#hasRef = false;
    return this.#update();
  }

  hasRef(): boolean {
    return this.#hasRef;
  }

  /** `clearTimeout` also accepts the number of a timer. */
  [Symbol.toPrimitive](): number {
    this.#id ??= ++lastId;
    timersById.set(this.#id, this);
    return this.#id;
  }

  [Symbol.dispose](): void {
    this.close();
  }

  #fire(): void {
    this.#reach("after");
    this.#context.dispatch(() => {
      // The timer may have been cleared while a pause held this callback back.
      if (this.#isClosed) return;
      this.#cancel = undefined;
      if (this.#kind === "setInterval") this.refresh();
      this.#update();
      this.#scope.runInAsyncScope(this.#callback);
    });
  }

  /** A scheduled timer keeps its process alive, unless it is unreferenced. */
  #update(): this {
    const isWaiting = this.#hasRef && this.#cancel !== undefined && this.#context instanceof Runtime;
    this.#endWait?.();
    this.#endWait = isWaiting ? this.#context.wait() : undefined;
    return this;
  }

  /** Lets a search inject a fault when the timer starts or fires. */
  #reach(phase: "before" | "after"): void {
    if (this.#context instanceof Runtime && this.#site) {
      this.#context.reach({ kind: "timer", phase, name: this.#kind, site: this.#site });
    }
  }
}

export interface WaitOptions {
  readonly signal?: AbortSignal;
  readonly ref?: boolean;
}

/** Node.js does not export its class `AbortError`. */
function abortError(signal: AbortSignal | undefined): Error {
  const error = new Error("The operation was aborted", { cause: signal?.reason });
  return Object.assign(error, { name: "AbortError", code: "ABORT_ERR" });
}

/** Implements `setTimeout` and `setImmediate` of `node:timers/promises`. */
export function waitFor(
  context: Context,
  kind: TimerKind,
  delayMs: unknown,
  value: unknown,
  { signal, ref }: WaitOptions = {},
): Promise<unknown> {
  return new Promise((resolve, reject) => {
    if (signal?.aborted) throw abortError(signal);
    const timer = new VirtualTimer(context, kind, delayMs, () => {
      stopListening?.();
      resolve(value);
    });
    if (ref === false) timer.unref();
    const stopListening = signal && onAbort(signal, () => timer.close() && reject(abortError(signal)));
  });
}

/** Implements `setInterval` of `node:timers/promises`, which remembers the ticks that a slow consumer missed. */
export async function* ticks(
  context: Context,
  delayMs: unknown,
  value: unknown,
  { signal, ref }: WaitOptions = {},
): AsyncGenerator<unknown> {
  let due = 0;
  let wake = (): void => {};
  const timer = new VirtualTimer(context, "setInterval", delayMs, () => {
    due += 1;
    wake();
  });
  if (ref === false) timer.unref();
  const stopListening = signal && onAbort(signal, () => timer.close() && wake());
  try {
    while (!signal?.aborted) {
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
      for (; due > 0; due -= 1) yield value;
    }
    throw abortError(signal);
  } finally {
    timer.close();
    stopListening?.();
  }
}
