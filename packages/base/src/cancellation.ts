/** Cancellation, modelled on Go's context. */
import type { Cancel } from "./ports.ts";

const abortListeners = new WeakMap<EventTarget, Set<() => void>>();

function dispatchAbort(this: AbortSignal): void {
  for (const listener of abortListeners.get(this) ?? []) listener();
  abortListeners.delete(this);
}

/**
 * Calls `fn` when `signal` aborts. Does nothing if `signal` has already aborted. Returns a function that removes `fn`.
 * All callers share one event listener per signal, because Node.js warns if a signal has more than ten listeners.
 */
export function onAbort(signal: AbortSignal | undefined, fn: () => void): Cancel {
  if (signal === undefined || signal.aborted) return () => {};
  const listeners = abortListeners.get(signal) ?? new Set();
  abortListeners.set(signal, listeners);
  if (listeners.size === 0) signal.addEventListener("abort", dispatchAbort, { once: true });
  const listener = (): void => fn();
  listeners.add(listener);
  return () => {
    if (listeners.delete(listener) && listeners.size === 0) {
      signal.removeEventListener("abort", dispatchAbort);
    }
  };
}

export type CancelReason =
  | { readonly kind: "timedOut"; readonly timeoutMs: number }
  | { readonly kind: "aborted"; readonly reason: unknown }
  | { readonly kind: "closed"; readonly reason: string };

/**
 * Work that can be cancelled. A scope ends when a parent signal aborts, or when the scope is ended or disposed. Use it
 * instead of `AbortSignal.any`, which leaks memory in Node.js 20.
 *
 * A scope is cheap enough for every request, because it creates an `AbortController` only if `signal` is read.
 */
export class AbortScope implements Disposable {
  /** Most scopes have one listener at a time, so `#listeners` is created only for a second one. */
  #listener: (() => void) | undefined;
  #listeners: Set<() => void> | undefined;
  #unlink: Cancel[] | undefined;
  #controller: AbortController | undefined;
  #ended: CancelReason | undefined;

  constructor(...parents: readonly (AbortSignal | undefined)[]) {
    for (const parent of parents) {
      if (parent === undefined || this.#ended !== undefined) continue;
      this.#unlink ??= [];
      this.#unlink.push(onAbort(parent, () => this.abort(parent.reason)));
      if (parent.aborted) this.abort(parent.reason);
    }
  }

  /** Why the scope has ended. The first reason stays. */
  get ended(): CancelReason | undefined {
    return this.#ended;
  }

  /** Aborts when the scope ends. If the scope was aborted, the signal has the same reason. */
  get signal(): AbortSignal {
    this.#controller ??= new AbortController();
    this.#abortSignal();
    return this.#controller.signal;
  }

  /** Calls `fn` once when the scope ends, or immediately if it has ended. Returns a function that removes `fn`. */
  onEnd(fn: () => void): Cancel {
    if (this.#ended !== undefined) fn();
    else if (this.#listener === undefined && this.#listeners === undefined) this.#listener = fn;
    else this.#listeners = (this.#listeners ?? new Set()).add(fn);
    return () => {
      if (this.#listener === fn) this.#listener = undefined;
      else this.#listeners?.delete(fn);
    };
  }

  end(reason: CancelReason): void {
    if (this.#ended !== undefined) return;
    this.#ended = reason;
    if (this.#unlink !== undefined) for (const unlink of this.#unlink) unlink();
    this.#abortSignal();
    const first = this.#listener;
    const others = this.#listeners;
    this.removeListeners();
    first?.();
    if (others !== undefined) for (const listener of others) listener();
  }

  abort(reason?: unknown): void {
    this.end({ kind: "aborted", reason });
  }

  [Symbol.dispose](): void {
    this.abort();
  }

  protected removeListeners(): void {
    this.#listener = undefined;
    this.#listeners = undefined;
  }

  #abortSignal(): void {
    if (this.#ended === undefined) return;
    this.#controller?.abort(this.#ended.kind === "aborted" ? this.#ended.reason : undefined);
  }
}
