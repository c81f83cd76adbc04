import type { AbortScope } from "./cancellation.ts";
import type { Cancel, Clock } from "./ports.ts";

/** Holds at most one pending call. After `stop()`, or the end of its scope, a timer cannot be set again. */
export class Timer {
  readonly #clock: Pick<Clock, "after">;
  #cancel: Cancel | undefined;
  #dueMs: number = Infinity;
  #isStopped = false;

  constructor(clock: Pick<Clock, "after">, scope?: Pick<AbortScope, "onEnd">) {
    this.#clock = clock;
    scope?.onEnd(() => this.stop());
  }

  get isSet(): boolean {
    return this.#cancel !== undefined;
  }

  /** Replaces the pending call. */
  set(delayMs: number, fn: () => void): void {
    this.clear();
    this.setOnce(delayMs, () => {
      this.#cancel = undefined;
      this.#dueMs = Infinity;
      fn();
    });
  }

  /** Like `set`, but keeps a pending call that is due no later. The caller chooses the time scale of `dueMs`. */
  setBy(dueMs: number, delayMs: number, fn: () => void): void {
    if (dueMs >= this.#dueMs) return;
    this.set(delayMs, fn);
    this.#dueMs = dueMs;
  }

  /** Does nothing if the timer is set. It stays set until `clear()`, so the work that `fn` starts cannot overlap. */
  setOnce(delayMs: number, fn: () => void): void {
    if (!this.#isStopped) this.#cancel ??= this.#clock.after(delayMs, fn);
  }

  clear(): void {
    this.#cancel?.();
    this.#cancel = undefined;
    this.#dueMs = Infinity;
  }

  stop(): void {
    this.#isStopped = true;
    this.clear();
  }
}
