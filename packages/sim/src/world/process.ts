/**
 * A simulated operating system process. Killing it drops its pending events, pausing it holds them, and
 * starving it delays them. A restarted node is a new process with a different clock origin.
 */
import type { ClockBound } from "./clockBound.ts";
import { ProcessClock } from "./processClock.ts";
import type { Scheduler, Task } from "./timeline.ts";

export class SimulatedProcess {
  readonly name: string;
  readonly clock: ProcessClock;
  isAlive = true;
  isPaused = false;
  private readonly scheduler: Scheduler;
  private readonly exitListeners = new Set<() => void>();
  private held: Task[] = [];
  /** When the machine was suspended, or undefined if it is awake. */
  suspendedSinceMs: number | undefined;
  /** The time that each event takes. It is 0 unless the process is starved. */
  eventMs = 0;
  /** The longest time that an event has waited since the last call of `starve`. */
  longestDelayMs = 0;
  private freeAtMs = 0;
  private backlog: Task[] = [];
  private isWaking = false;
  /** The backlog task that runs next. */
  private released: Task | undefined;
  private pendingCrash: { left: number; readonly inject: () => void } | undefined;

  constructor(name: string, scheduler: Scheduler, originMs: number, bound?: ClockBound) {
    this.name = name;
    this.scheduler = scheduler;
    this.clock = new ProcessClock(scheduler, this, originMs, bound);
    if (bound !== undefined) this.onExit(() => bound.forget(this.clock));
  }

  /** Registers a callback that runs once, when the process dies. */
  onExit(watcher: () => void): void {
    this.exitListeners.add(watcher);
  }

  kill(): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.held = [];
    this.backlog = [];
    this.pendingCrash = undefined;
    for (const watcher of this.exitListeners) watcher();
  }

  pause(): void {
    this.isPaused = true;
  }

  /** Pauses the process and stops its monotonic clock. */
  suspend(): void {
    if (this.isPaused) return;
    this.isPaused = true;
    this.suspendedSinceMs = this.scheduler.nowMs;
  }

  /** If `timersFirst`, due timers run before pending I/O. An event loop may use either order. */
  resume(timersFirst: boolean): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    const held = this.held;
    this.held = [];
    if (this.suspendedSinceMs !== undefined) {
      this.wakeUp(held, this.scheduler.nowMs - this.suspendedSinceMs);
      return;
    }
    if (!timersFirst) {
      this.scheduler.reschedule(held);
      return;
    }
    this.scheduler.reschedule(held.filter((one) => one.isTimer));
    this.scheduler.reschedule(held.filter((one) => !one.isTimer));
  }

  /** Holds a task until the process resumes. */
  hold(task: Task): void {
    this.held.push(task);
  }

  /** Makes each event take `eventMs` and delay the next one. 0 ends the starvation. */
  starve(eventMs: number): void {
    this.eventMs = eventMs;
    this.longestDelayMs = 0;
    if (eventMs > 0) return;
    const { backlog } = this;
    this.backlog = [];
    this.released = undefined;
    this.scheduler.reschedule(backlog);
  }

  /** Calls `inject` after `count` interactions. An interaction is an event or a port call. */
  injectAt(count: number, inject: () => void): void {
    this.pendingCrash = { left: count, inject };
  }

  cancelCrash(): void {
    this.pendingCrash = undefined;
  }

  /** Counts an interaction, which may kill the process. Ports call this before they do any work. */
  countInteraction(): void {
    const { pendingCrash } = this;
    if (pendingCrash === undefined) return;
    pendingCrash.left -= 1;
    if (pendingCrash.left > 0) return;
    this.pendingCrash = undefined;
    pendingCrash.inject();
  }

  /** Returns true if a due task may run now. Otherwise the process keeps the task for later, or has died. */
  takes(task: Task): boolean {
    if (this.isPaused) {
      if (task === this.released) this.released = undefined;
      this.hold(task);
      return false;
    }
    if (this.eventMs > 0 && !this.hasTimeFor(task)) return false;
    if (this.pendingCrash !== undefined) this.countInteraction();
    return this.isAlive;
  }

  private hasTimeFor(task: Task): boolean {
    const { nowMs } = this.scheduler;
    const isNext = this.backlog.length === 0 && this.released === undefined && nowMs >= this.freeAtMs;
    if (task === this.released || isNext) {
      this.released = undefined;
      this.freeAtMs = nowMs + this.eventMs;
      if (this.backlog.length > 0) this.wakeWhenFree();
      return true;
    }
    this.backlog.push(task);
    this.longestDelayMs = Math.max(this.longestDelayMs, this.backlog.length * this.eventMs);
    this.wakeWhenFree();
    return false;
  }

  private wakeWhenFree(): void {
    if (this.isWaking || this.released !== undefined) return;
    this.isWaking = true;
    this.scheduler.schedule(this.freeAtMs - this.scheduler.nowMs, undefined, () => {
      this.isWaking = false;
      while (this.released === undefined && this.backlog.length > 0) {
        this.released = this.scheduler.reschedule(this.backlog.splice(0, 1))[0];
      }
    });
  }

  private wakeUp(held: readonly Task[], forMs: number): void {
    this.suspendedSinceMs = undefined;
    this.clock.recordSuspend(forMs);
    this.scheduler.retime(this, (trueMs) => trueMs + forMs);
    this.scheduler.reschedule(held.filter((one) => !one.isTimer));
    for (const timer of held.filter((one) => one.isTimer))
      this.scheduler.reschedule([timer], timer.atMs + forMs);
  }
}
