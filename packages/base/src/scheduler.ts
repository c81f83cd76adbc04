/**
 * Limits a node's client work and background work to a shared time budget per turn of the event loop.
 *
 * Raft messages and timers bypass the scheduler, so their delay is at most the budget plus one step of a task. A task
 * runs immediately if some of the budget is left. Once the budget is used up, tasks wait for later turns. The scheduler
 * divides the time in those turns equally between the work classes that have tasks (see `WorkClass`). It divides the
 * share of each class equally between that class's busy queues. All queues with the same owner together count as one.
 * The queue that has used the least time runs next (start-time fair queuing: Goyal, Vin and Cheng, SIGCOMM 1996).
 */
import type { Clock } from "./ports.ts";
import type { Steps } from "./pure/index.ts";

/**
 * - `node`: applying entries, delivering watch events, and running leader tasks.
 * - `io`: decoding requests, encoding small responses, and handling keep-alives.
 * - `client`: all other work for clients.
 */
export type WorkClass = "node" | "io" | "client";

/** Runs its tasks in order. A task may start synchronously, during the call that adds the task. */
export interface WorkQueue {
  /** Adds a task of one step. */
  add(task: () => void): void;
  /** Adds a task that calls `step` repeatedly, for as long as `step` returns true. */
  repeat(step: () => boolean): void;
  /** Adds a task of several steps. */
  run(steps: Steps): void;
  /** Stops the queue from running steps until `resume` is called. */
  pause(): void;
  resume(): void;
}

const defaultBudgetMs = 5;
/**
 * The minimum time charged for a step. It limits the number of steps per turn if the clock does not advance, as in the
 * simulator.
 */
const minStepMs = 1 / 512;
/**
 * After a step, a queue waits until each other busy queue has used as much time. The charge is limited so that they use
 * at most this much together. Otherwise one garbage collection would stall a queue for seconds on a busy node.
 */
const maxDebtMs = 100;

type Classes = Record<WorkClass, FairSet>;

function createClasses(): Classes {
  return { node: new FairSet(), io: new FairSet(), client: new FairSet() };
}

/** Shares the time of one node between work queues. */
export class Scheduler {
  readonly #clock: Pick<Clock, "nowMs" | "defer">;
  readonly #failed: (error: unknown) => void;
  readonly #budgetMs: number;
  readonly #classes: Classes = createClasses();
  readonly #owners: WeakMap<object, Classes> = new WeakMap();
  readonly #ready: FairSet = new FairSet();
  /**
   * The part of the budget that has been used. If this part is small, it carries over to the next turn, so that a
   * mostly idle node does not have to schedule a reset in every turn.
   */
  #spentMs = 0;
  #isBusy = false;
  #isResetDue = false;

  /** `failed` receives a task's error, unless the task's queue has its own handler. `budgetMs` defaults to 5. */
  constructor(
    clock: Pick<Clock, "nowMs" | "defer">,
    failed: (error: unknown) => void,
    budgetMs: number = defaultBudgetMs,
  ) {
    this.#clock = clock;
    this.#failed = failed;
    this.#budgetMs = budgetMs;
  }

  /**
   * Returns a new queue. The queue does not have to be closed. If a task throws, the queue drops the task and calls
   * `failed`. `ownerOf` is called whenever the queue becomes busy.
   */
  queue(
    workClass: WorkClass,
    failed: (error: unknown) => void = this.#failed,
    ownerOf?: () => object | undefined,
  ): WorkQueue {
    const queues = this.#classes[workClass];
    return new Queue(failed, (queue) => {
      const owner = ownerOf?.();
      if (owner !== undefined && !this.#owners.has(owner)) this.#owners.set(owner, createClasses());
      const owned = owner && this.#owners.get(owner)?.[workClass];
      owned?.add(queue);
      queues.add(owned ?? queue);
      this.#ready.add(queues);
      if (!this.#isBusy) this.#drain();
    });
  }

  #resetNextTurn(): void {
    if (this.#isResetDue) return;
    this.#isResetDue = true;
    this.#clock.defer(() => {
      this.#isResetDue = false;
      this.#spentMs = 0;
    });
  }

  #drain(): void {
    this.#isBusy = true;
    let startMs = this.#clock.nowMs();
    const measure = (): number => {
      const endMs = this.#clock.nowMs();
      const costMs = Math.max(minStepMs, endMs - startMs);
      startMs = endMs;
      this.#spentMs += costMs;
      // Cap the time charged to the queue, because a long step may mean that the whole process was paused.
      return Math.min(costMs, 4 * defaultBudgetMs);
    };
    while (this.#spentMs === 0 || this.#spentMs < this.#budgetMs) {
      if (!this.#ready.hasWork) {
        this.#isBusy = false;
        if (this.#spentMs > this.#budgetMs / 4) this.#resetNextTurn();
        return;
      }
      this.#ready.runStep(measure);
    }
    // Defer the remaining work twice, so that Raft first handles the messages and timers that became due during this
    // turn.
    this.#clock.defer(() =>
      this.#clock.defer(() => {
        this.#spentMs = 0;
        this.#drain();
      }),
    );
  }
}

/** Runs `task` as one step of `queue`. Resolves with its result, or rejects with what it throws. */
export function scheduled<Result>(queue: WorkQueue, task: () => Result): Promise<Result> {
  return new Promise((resolve, reject) => {
    queue.add(() => {
      try {
        resolve(task());
      } catch (error) {
        reject(error);
      }
    });
  });
}

/** Like `scheduled`, but runs each of the `steps` as one step. Resolves with undefined once `isCancelled` is true. */
export function scheduledSteps<Result>(
  queue: WorkQueue,
  steps: Steps<Result>,
  isCancelled: () => boolean,
): Promise<Result | undefined> {
  return new Promise((resolve, reject) => {
    queue.repeat(() => {
      try {
        const next = isCancelled() ? undefined : steps.next();
        if (next?.done === false) return true;
        resolve(next?.value as Result | undefined);
      } catch (error) {
        reject(error);
      }
      return false;
    });
  });
}

interface Member {
  usedMs: number;
  /** True while the member is waiting in its set or running. */
  isActive: boolean;
  readonly hasWork: boolean;
  /** Runs one step, and returns the time that `measure` reports for it. */
  runStep(measure: () => number): number;
}

class FairSet implements Member {
  usedMs = 0;
  isActive = false;
  /** In descending order of `usedMs`. */
  readonly #items: Member[] = [];
  #virtualMs = 0;

  get hasWork(): boolean {
    return this.#items.length > 0;
  }

  add(item: Member): void {
    if (item.isActive) return;
    item.isActive = true;
    // An item that was idle starts at the current virtual time, so it cannot claim the time that it did not use.
    item.usedMs = Math.max(item.usedMs, this.#virtualMs);
    const items = this.#items;
    let at = items.length;
    for (; at > 0 && (items[at - 1] as Member).usedMs <= item.usedMs; at -= 1) {
      items[at] = items[at - 1] as Member;
    }
    items[at] = item;
  }

  runStep(measure: () => number): number {
    const item = this.#items.pop() as Member;
    this.#virtualMs = item.usedMs;
    const costMs = item.runStep(measure);
    item.usedMs += Math.min(costMs, maxDebtMs / (this.#items.length + 1));
    item.isActive = false;
    if (item.hasWork) this.add(item);
    return costMs;
  }
}

interface Task {
  readonly step: () => unknown;
  readonly repeats: boolean;
  next: Task | undefined;
}

class Queue implements WorkQueue, Member {
  usedMs = 0;
  isActive = false;
  readonly #failed: (error: unknown) => void;
  readonly #activate: (queue: Queue) => void;
  #first: Task | undefined;
  #last: Task | undefined;
  #isPaused = false;

  constructor(failed: (error: unknown) => void, activate: (queue: Queue) => void) {
    this.#failed = failed;
    this.#activate = activate;
  }

  get hasWork(): boolean {
    return this.#first !== undefined && !this.#isPaused;
  }

  add(step: () => void): void {
    this.#append({ step, repeats: false, next: undefined });
  }

  repeat(step: () => boolean): void {
    this.#append({ step, repeats: true, next: undefined });
  }

  run(steps: Steps): void {
    this.repeat(() => steps.next().done !== true);
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    this.#wake();
  }

  runStep(measure: () => number): number {
    this.#step();
    return measure();
  }

  #step(): void {
    const task = this.#first;
    if (task === undefined || this.#isPaused) return;
    try {
      if (task.step() === true && task.repeats) return;
    } catch (error) {
      this.#failed(error);
    }
    this.#first = task.next;
    task.next = undefined;
    if (this.#first === undefined) this.#last = undefined;
  }

  #append(task: Task): void {
    if (this.#last === undefined) this.#first = task;
    else this.#last.next = task;
    this.#last = task;
    this.#wake();
  }

  #wake(): void {
    if (this.hasWork && !this.isActive) this.#activate(this);
  }
}
