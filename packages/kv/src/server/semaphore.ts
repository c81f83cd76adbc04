/**
 * A weighted FIFO semaphore. A request that exceeds the capacity is granted when nothing else is held.
 *
 * A semaphore with a parent also acquires the parent. Its capacity bounds how much it holds or waits for there, so its
 * own waiters cannot fill the parent's queue.
 */
import type { WorkQueue } from "@quorate/base";

interface Waiter {
  readonly weight: number;
  readonly queue: WorkQueue;
}

export class Semaphore {
  readonly #capacity: () => number;
  readonly #parent: Semaphore | undefined;
  readonly #waiters: Waiter[] = [];
  #used = 0;

  constructor(capacity: () => number, parent?: Semaphore) {
    this.#capacity = capacity;
    this.#parent = parent;
  }

  get hasWaiters(): boolean {
    return this.#waiters.length > 0 || this.#parent?.hasWaiters === true;
  }

  /** Returns true if `weight` is granted now. Otherwise pauses `queue` until `weight` is granted. */
  acquire(weight: number, queue: WorkQueue): boolean {
    if (this.#waiters.length === 0 && this.#fits(weight)) return this.#take(weight, queue);
    queue.pause();
    this.#waiters.push({ weight, queue });
    return false;
  }

  /** Undoes an `acquire` that returned false, whether or not `weight` has been granted since. */
  cancel(weight: number, queue: WorkQueue): void {
    const at = this.#waiters.findIndex((waiter) => waiter.queue === queue);
    if (at >= 0) this.#waiters.splice(at, 1);
    if (at < 0 && this.#parent !== undefined) this.#parent.cancel(weight, queue);
    else queue.resume();
    this.#free(at >= 0 ? 0 : weight);
  }

  release(weight: number): void {
    this.#parent?.release(weight);
    this.#free(weight);
  }

  #free(weight: number): void {
    this.#used -= weight;
    for (let next = this.#waiters[0]; next && this.#fits(next.weight); next = this.#waiters[0]) {
      this.#waiters.shift();
      if (this.#take(next.weight, next.queue)) next.queue.resume();
    }
  }

  #take(weight: number, queue: WorkQueue): boolean {
    this.#used += weight;
    return this.#parent?.acquire(weight, queue) ?? true;
  }

  #fits(weight: number): boolean {
    return this.#used === 0 || this.#used + weight <= this.#capacity();
  }
}
