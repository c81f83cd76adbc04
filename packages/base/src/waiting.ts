/**
 * Waits that can be cancelled. Cancellation resolves a wait instead of rejecting it, because only the caller knows
 * which error and outcome to report. A wait that has ended leaves no timer or listener behind.
 */
import { AbortScope, onAbort } from "./cancellation.ts";
import type { Cancel, Clock } from "./ports.ts";

/** What ends a wait early. */
export type Cancellation = AbortScope | AbortSignal | undefined;

type Timers = Pick<Clock, "after">;

/**
 * Like `new Promise(start)`, but resolves with undefined on cancellation. `start` must not settle the promise before it
 * returns. It may return a function, which is called when the wait ends for any reason.
 */
export function cancellable<T>(
  cancellation: Cancellation,
  start: (resolve: (value: T) => void, reject: (error: unknown) => void) => Cancel | undefined,
): Promise<T | undefined> {
  return new Promise((resolve, reject) => {
    let removeListener: Cancel | undefined;
    const ending =
      <Value>(settle: (value: Value) => void) =>
      (value: Value): void => {
        removeListener?.();
        cleanUp?.();
        cleanUp = undefined;
        settle(value);
      };
    const end = ending(resolve);
    let cleanUp = start(end, ending(reject));
    if (cancellation instanceof AbortScope) removeListener = cancellation.onEnd(() => end(undefined));
    else if (cancellation?.aborted) end(undefined);
    else removeListener = onAbort(cancellation, () => end(undefined));
  });
}

/** Resolves with true after `delayMs`, or with undefined on cancellation. */
export function sleep(
  clock: Timers,
  delayMs: number,
  cancellation?: Cancellation,
): Promise<true | undefined> {
  return cancellable<true>(cancellation, (resolve) => clock.after(delayMs, () => resolve(true)));
}

/** Yields to the event loop, so that pending I/O is handled first. */
export function yieldTurn(clock: Pick<Clock, "defer">): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}

export function whenAborted(cancellation: Cancellation): Promise<void> {
  return cancellable<void>(cancellation, () => undefined);
}

/** Returns the result of `promise`, or undefined if the wait is cancelled first. */
export function within<T>(promise: Promise<T>, cancellation: Cancellation): Promise<T | undefined> {
  return cancellable<T>(cancellation, (resolve, reject) => void promise.then(resolve, reject));
}

/** Like `within`, but also resolves with undefined after `timeoutMs`. */
export function withTimeout<T>(
  clock: Timers,
  timeoutMs: number,
  promise: Promise<T>,
  cancellation?: Cancellation,
): Promise<T | undefined> {
  return cancellable<T | undefined>(cancellation, (resolve, reject) => {
    promise.then(resolve, reject);
    return clock.after(timeoutMs, () => resolve(undefined));
  });
}

export interface Deferred<T> {
  readonly promise: Promise<T>;
  readonly resolve: (value: T | PromiseLike<T>) => void;
  readonly reject: (error: unknown) => void;
}

/** Replaces `Promise.withResolvers`, which Node.js 20 lacks. */
export function deferred<T = void>(): Deferred<T> {
  let settlers!: Omit<Deferred<T>, "promise">;
  const promise = new Promise<T>((resolve, reject) => {
    settlers = { resolve, reject };
  });
  return { promise, ...settlers };
}

/** A condition variable. `wake` ends the current waits, and has no effect on later ones. */
export class Wakeup {
  #scope: AbortScope | undefined;

  wait(cancellation?: Cancellation): Promise<void> {
    return cancellable<void>(cancellation, (resolve) => this.#current().onEnd(resolve));
  }

  /** Resolves with true after `delayMs`, or with undefined if `wake` is called first. */
  sleep(clock: Timers, delayMs: number): Promise<true | undefined> {
    return sleep(clock, delayMs, this.#current());
  }

  wake(): void {
    const scope = this.#scope;
    this.#scope = undefined;
    scope?.abort();
  }

  #current(): AbortScope {
    this.#scope ??= new AbortScope();
    return this.#scope;
  }
}
