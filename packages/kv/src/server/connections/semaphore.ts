/** A weighted FIFO semaphore. A request that exceeds the capacity is granted when nothing else is held. */
import type { WorkQueue } from "@quorate/raft";

interface Waiter {
  readonly weight: number;
  readonly queue: WorkQueue;
}

export class Semaphore {
  readonly #capacity: number;
  readonly #waiters: Waiter[] = [];
  #used = 0;

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get hasWaiters(): boolean {
    return this.#waiters.length > 0;
  }

  /** Returns true if `weight` is granted now. Otherwise pauses `queue` until `weight` is granted. */
  acquire(weight: number, queue: WorkQueue): boolean {
    if (!this.hasWaiters && this.#fits(weight)) {
      this.#used += weight;
      return true;
    }
    queue.pause();
    this.#waiters.push({ weight, queue });
    return false;
  }

  /** Undoes an `acquire` that returned false, whether or not `weight` has been granted since. */
  cancel(weight: number, queue: WorkQueue): void {
    const at = this.#waiters.findIndex((waiter) => waiter.queue === queue);
    if (at >= 0) this.#waiters.splice(at, 1);
    queue.resume();
    this.release(at >= 0 ? 0 : weight);
  }

  release(weight: number): void {
    this.#used -= weight;
    for (let next = this.#waiters[0]; next && this.#fits(next.weight); next = this.#waiters[0]) {
      this.#waiters.shift();
      this.#used += next.weight;
      next.queue.resume();
    }
  }

  #fits(weight: number): boolean {
    return this.#used === 0 || this.#used + weight <= this.#capacity;
  }
}
