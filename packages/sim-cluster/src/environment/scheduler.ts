/**
 * The event queue that defines virtual time: a heap ordered by time, then by scheduling order. It never reads
 * a real clock.
 *
 * All times are multiples of 1/8 ms, so floating-point sums are exact and a rounding error never makes a timer fire
 * early. The tasks of a dead process are dropped. The tasks of a paused process wait until it resumes.
 */
import type { Cancel } from "@quorate/base";

/** A process, as the scheduler sees it. */
interface TaskOwner {
  readonly isAlive: boolean;
  /** Called when `task` is due. Returns true if the task may run now. */
  takes(task: Task): boolean;
}

export interface Task {
  atMs: number;
  readonly order: number;
  /** The process that runs the task, or undefined for a task of the simulator itself. */
  readonly owner: TaskOwner | undefined;
  /** True for a timer. When a process resumes, it may run its timers before its other tasks. */
  readonly isTimer: boolean;
  run: (() => void) | undefined;
}

/**
 * The base `order` of the tasks that `Scheduler.script()` creates, indexed by that method's `rank` argument. The values
 * are negative, so these tasks run before others that are due at the same time. Both values are within the range that
 * V8 stores without a heap allocation.
 */
const firstOrders = [-(2 ** 31), -(2 ** 30)] as const;

export function quantised(ms: number): number {
  return Math.ceil(ms * 8) / 8;
}

function isBefore(left: Task, right: Task): boolean {
  return left.atMs < right.atMs || (left.atMs === right.atMs && left.order < right.order);
}

export class Scheduler {
  nowMs = 0;
  /** The owner of the task that `next` returned last. */
  owner: TaskOwner | undefined;
  readonly #heap: Task[] = [];
  #scheduled = 0;
  #scripted = 0;

  get size(): number {
    return this.#heap.length;
  }

  /** Calls `run` after `delayMs`. Tasks that are already scheduled for the same time run first. */
  schedule(delayMs: number, owner: TaskOwner | undefined, run: () => void, isTimer: boolean = false): Cancel {
    this.#scheduled += 1;
    const atMs = this.nowMs + quantised(Math.max(0, delayMs));
    const task: Task = { atMs, order: this.#scheduled, owner, isTimer, run };
    this.#push(task);
    return () => {
      task.run = undefined;
    };
  }

  /**
   * Schedules a fault or a client operation. It runs before all ordinary tasks that are due at the same time, so that a
   * replay runs events in the same order as the original run. Rank 0 runs before rank 1.
   */
  script(rank: 0 | 1, delayMs: number, run: () => void): void {
    this.#scripted += 1;
    const atMs = this.nowMs + quantised(Math.max(0, delayMs));
    const order = this.#scripted + firstOrders[rank];
    this.#push({ atMs, order, owner: undefined, isTimer: false, run });
  }

  /** Reschedules the timers of `owner`. `timeOf` maps each old time to a new one. */
  retime(owner: TaskOwner, timeOf: (atMs: number) => number): void {
    for (const task of this.#heap.splice(0)) {
      if (task.owner === owner && task.isTimer) {
        task.atMs = Math.max(this.nowMs, timeOf(task.atMs));
      }
      this.#push(task);
    }
  }

  /** Schedules a copy of each task in `held` at `atMs`, in the same order, and returns the copies. */
  reschedule(held: readonly Task[], atMs: number = this.nowMs): readonly Task[] {
    const placed: Task[] = [];
    for (const task of held) {
      if (task.run === undefined) continue;
      this.#scheduled += 1;
      // Delegate to the original task, so that its cancel function still works.
      const again: Task = {
        atMs,
        order: this.#scheduled,
        owner: task.owner,
        isTimer: task.isTimer,
        run: () => task.run?.(),
      };
      this.#push(again);
      placed.push(again);
    }
    return placed;
  }

  /**
   * Advances virtual time to the next runnable task and returns that task's function. Returns undefined if no task can
   * run by `untilMs`.
   */
  next(untilMs: number): (() => void) | undefined {
    for (;;) {
      const first = this.#heap[0];
      if (first === undefined || first.atMs > untilMs) {
        this.nowMs = Math.max(this.nowMs, untilMs);
        return undefined;
      }
      this.#pop();
      this.nowMs = first.atMs;
      const { owner, run } = first;
      if (run === undefined) continue;
      if (owner !== undefined && !owner.isAlive) continue;
      if (owner !== undefined && !owner.takes(first)) continue;
      first.run = undefined;
      this.owner = owner;
      return run;
    }
  }

  #push(task: Task): void {
    const heap = this.#heap;
    let at = heap.length;
    heap.push(task);
    while (at > 0) {
      const parent = (at - 1) >> 1;
      const above = heap[parent] as Task;
      if (!isBefore(task, above)) break;
      heap[at] = above;
      at = parent;
    }
    heap[at] = task;
  }

  #pop(): void {
    const heap = this.#heap;
    const last = heap.pop() as Task;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let child = 2 * at + 1;
      if (child >= heap.length) break;
      const right = child + 1;
      if (right < heap.length && isBefore(heap[right] as Task, heap[child] as Task)) child = right;
      const below = heap[child] as Task;
      if (!isBefore(below, last)) break;
      heap[at] = below;
      at = child;
    }
    heap[at] = last;
  }
}
