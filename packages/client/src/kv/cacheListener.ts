/**
 * Calls one `onChange` listener of a cache. Calls do not overlap, because an async listener would otherwise apply an
 * old change after a newer one. The changes that wait are merged by key, so their size is bounded by the cache's.
 */
import { isThenable, QuorateError } from "@quorate/base";
import type { CacheChange } from "@quorate/client-base";
import type { ByteString } from "@quorate/protocol";
import type { SupervisedTask } from "@quorate/recipes/internal";

/** A listener is reported once changes have waited this long for it. */
const reportAfterMs = 10_000;

export class CacheListener<T> {
  readonly #listener: (changes: readonly CacheChange<T>[]) => unknown;
  readonly #waiting: Map<ByteString, CacheChange<T>> = new Map();
  #isRunning = false;
  #cancelReport: (() => void) | undefined;

  constructor(listener: (changes: readonly CacheChange<T>[]) => unknown) {
    this.#listener = listener;
  }

  notify(changes: ReadonlyMap<ByteString, CacheChange<T>>, task: SupervisedTask): void {
    for (const [key, change] of changes) {
      const { previous } = this.#waiting.get(key) ?? change;
      if (previous === undefined && change.entry === undefined) this.#waiting.delete(key);
      else this.#waiting.set(key, { ...change, previous });
    }
    if (this.#isRunning) this.#cancelReport ??= task.clock.after(reportAfterMs, () => this.#report(task));
    else void this.#run(task);
  }

  /** Drops the changes that wait. */
  remove(): void {
    this.#waiting.clear();
    this.#cancelReport?.();
  }

  async #run(task: SupervisedTask): Promise<void> {
    this.#isRunning = true;
    while (this.#waiting.size > 0) {
      const changes = [...this.#waiting.values()];
      this.#waiting.clear();
      try {
        const result = this.#listener(changes);
        // A synchronous listener gets each revision by itself.
        if (isThenable(result)) await result;
      } catch (error) {
        task.reportFailure(error, undefined, `An onChange listener of the ${task.subject} failed`);
      }
      this.#cancelReport?.();
      this.#cancelReport = undefined;
      task.clearProblem(this);
    }
    this.#isRunning = false;
  }

  #report(task: SupervisedTask): void {
    const message =
      `Changes have waited ${reportAfterMs} ms for an onChange listener that has not returned. ` +
      "Do not await long-running work in a listener.";
    task.setWarning(this, new QuorateError("TIMED_OUT", message));
  }
}
