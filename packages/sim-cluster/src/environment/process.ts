import type { Cancel, Clock } from "@quorate/base";
import { quantised, type Scheduler, type Task } from "./scheduler.ts";

/** The wall-clock time at which a simulation starts by default: 2030-01-01T00:00:00Z. */
export const epochMs = 1_893_456_000_000;
/** If each of two clocks drifts by at most this fraction, their rates differ by at most the 2% that leases tolerate. */
const allowedDrift = 0.0099;

/**
 * A simulated operating system process. If the process is killed, its pending events are dropped. If the process is
 * paused, the events wait until it resumes. If the process is starved of CPU time, the events run late. A restarted
 * node is a new process with a different clock origin.
 */
export class SimulatedProcess {
  readonly name: string;
  readonly clock: ProcessClock;
  isAlive = true;
  isPaused = false;
  /** Called when a pause begins or ends. */
  onPause: ((isPaused: boolean) => void) | undefined;
  readonly #scheduler: Scheduler;
  readonly #exitListeners = new Set<() => void>();
  #held: Task[] = [];
  /** The time at which the machine was suspended, or undefined if it is not suspended. */
  suspendedSinceMs: number | undefined;
  /** The time that each event takes. It is 0 unless the process is starved. */
  eventMs = 0;
  #freeAtMs = 0;
  #backlog: Task[] = [];
  #isWaking = false;
  /** The task that was taken from `backlog` and runs next. */
  #released: Task | undefined;
  #pendingCrash: { left: number; readonly inject: () => void } | undefined;

  constructor(name: string, scheduler: Scheduler, originMs: number) {
    this.name = name;
    this.#scheduler = scheduler;
    this.clock = new ProcessClock(scheduler, this, originMs);
  }

  /** Registers a callback that runs once, when the process dies. */
  onExit(watcher: () => void): void {
    this.#exitListeners.add(watcher);
  }

  kill(): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.#held = [];
    this.#backlog = [];
    this.#pendingCrash = undefined;
    for (const watcher of this.#exitListeners) watcher();
  }

  pause(): void {
    if (!this.isPaused) this.onPause?.(true);
    this.isPaused = true;
  }

  /** Pauses the process and stops its `nowMs` clock, as if the machine were suspended. */
  suspend(): void {
    if (this.isPaused) return;
    this.pause();
    this.suspendedSinceMs = this.#scheduler.nowMs;
  }

  /**
   * Resumes a paused process. If `timersFirst` is true, timers that are due run before pending I/O. A real event loop
   * may use either order. `timersFirst` has no effect if the machine was suspended.
   */
  resume(timersFirst: boolean): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    this.onPause?.(false);
    const held = this.#held;
    this.#held = [];
    if (this.suspendedSinceMs !== undefined) {
      this.#wakeUp(held, this.#scheduler.nowMs - this.suspendedSinceMs);
      return;
    }
    if (!timersFirst) {
      this.#scheduler.reschedule(held);
      return;
    }
    this.#scheduler.reschedule(held.filter((one) => one.isTimer));
    this.#scheduler.reschedule(held.filter((one) => !one.isTimer));
  }

  /**
   * Simulates a shortage of CPU time. Each event takes `eventMs`, which delays the next event. Pass 0 to restore normal
   * speed.
   */
  starve(eventMs: number): void {
    this.eventMs = eventMs;
    if (eventMs > 0) return;
    const backlog = this.#backlog;
    this.#backlog = [];
    this.#released = undefined;
    this.#scheduler.reschedule(backlog);
  }

  /**
   * Calls `inject` after `count` interactions. An interaction is an event, or a port call such as setting a timer or
   * sending a frame. Reading the clock does not count.
   */
  injectAt(count: number, inject: () => void): void {
    this.#pendingCrash = { left: count, inject };
  }

  cancelCrash(): void {
    this.#pendingCrash = undefined;
  }

  /**
   * Counts an interaction. If a crash that `injectAt` scheduled is now due, this call kills the process. Ports call
   * this method before they do any work.
   */
  countInteraction(): void {
    const pendingCrash = this.#pendingCrash;
    if (pendingCrash === undefined) return;
    pendingCrash.left -= 1;
    if (pendingCrash.left > 0) return;
    this.#pendingCrash = undefined;
    pendingCrash.inject();
  }

  /**
   * Called when `task` is due. Returns true if the task may run now. Returns false if the process has queued the task
   * for later or has died.
   */
  takes(task: Task): boolean {
    if (this.isPaused) {
      if (task === this.#released) this.#released = undefined;
      this.#held.push(task);
      return false;
    }
    if (this.eventMs > 0 && !this.#hasTimeFor(task)) return false;
    if (this.#pendingCrash !== undefined) this.countInteraction();
    return this.isAlive;
  }

  #hasTimeFor(task: Task): boolean {
    const { nowMs } = this.#scheduler;
    const isNext = this.#backlog.length === 0 && this.#released === undefined && nowMs >= this.#freeAtMs;
    if (task === this.#released || isNext) {
      this.#released = undefined;
      this.#freeAtMs = nowMs + this.eventMs;
      if (this.#backlog.length > 0) this.#wakeWhenFree();
      return true;
    }
    this.#backlog.push(task);
    this.#wakeWhenFree();
    return false;
  }

  #wakeWhenFree(): void {
    if (this.#isWaking || this.#released !== undefined) return;
    this.#isWaking = true;
    this.#scheduler.schedule(this.#freeAtMs - this.#scheduler.nowMs, undefined, () => {
      this.#isWaking = false;
      while (this.#released === undefined && this.#backlog.length > 0) {
        this.#released = this.#scheduler.reschedule(this.#backlog.splice(0, 1))[0];
      }
    });
  }

  #wakeUp(held: readonly Task[], forMs: number): void {
    this.suspendedSinceMs = undefined;
    this.clock.recordSuspend(forMs);
    this.#scheduler.retime(this, (trueMs) => trueMs + forMs);
    this.#scheduler.reschedule(held.filter((one) => !one.isTimer));
    for (const timer of held.filter((one) => one.isTimer)) {
      this.#scheduler.reschedule([timer], timer.atMs + forMs);
    }
  }
}

/**
 * The clock and timers of one process. The clock has its own origin and rate, and can jump forward. While the machine
 * is suspended, `nowMs` stops but `bootMs` advances. Both readings are multiples of 1/8 ms and never decrease. They are
 * computed with basic arithmetic, so they are the same on every platform.
 */
class ProcessClock implements Clock {
  readonly #scheduler: Scheduler;
  readonly #process: SimulatedProcess;
  #rate = 1;
  /** The true time of the last jump, or at which the clock ceased to be fast. */
  #fastUntilMs = -Infinity;
  #slowUntilMs = -Infinity;
  /** The true (scheduler) time at which this clock showed `atMs`. */
  #sinceMs: number;
  /** The reference reading from which later readings of this clock are computed. */
  #atMs: number;
  #suspendedMs = 0;
  #wallOffsetMs: number;

  constructor(scheduler: Scheduler, process: SimulatedProcess, originMs: number) {
    this.#scheduler = scheduler;
    this.#process = process;
    this.#sinceMs = scheduler.nowMs;
    this.#atMs = quantised(originMs);
    this.#wallOffsetMs = epochMs + scheduler.nowMs - this.#atMs;
  }

  nowMs(): number {
    return this.#shownAt(this.#runsUntilMs);
  }

  bootMs(): number {
    const sleepsForMs = this.#sleepsForMs;
    return this.nowMs() + this.#suspendedMs + (sleepsForMs === 0 ? 0 : quantised(sleepsForMs * this.#rate));
  }

  wallMs(): number {
    return Math.floor(this.bootMs() + this.#wallOffsetMs);
  }

  /** Sets the wall clock. Timers and the monotonic clocks are not affected. */
  setWall(wallMs: number): void {
    this.#wallOffsetMs = wallMs - this.bootMs();
  }

  after(delayMs: number, fn: () => void): Cancel {
    this.#process.countInteraction();
    const wait =
      this.#rate === 1 ? delayMs : this.#trueWaitMs(this.nowMs() + quantised(Math.max(0, delayMs)));
    return this.#scheduler.schedule(Math.max(0, wait - this.#sleepsForMs), this.#process, fn, true);
  }

  defer(fn: () => void): void {
    this.#process.countInteraction();
    this.#scheduler.schedule(0, this.#process, fn);
  }

  /** Moves `bootMs` of a dead process past every deadline, so that a test does not count its leases as valid. */
  passDeadlines(): void {
    const yearsMs = 1e12;
    this.#suspendedMs += yearsMs;
    this.#wallOffsetMs -= yearsMs;
  }

  /** Makes the clock run `rate` times as fast as true time. */
  setRate(rate: number): void {
    if (rate === this.#rate) return;
    if (this.wasFastSince(Infinity)) this.#fastUntilMs = this.#scheduler.nowMs;
    if (this.wasSlowSince(Infinity)) this.#slowUntilMs = this.#scheduler.nowMs;
    this.#change(() => {
      this.#atMs = this.nowMs();
      this.#sinceMs = this.#runsUntilMs;
      this.#rate = rate;
    });
  }

  /** Moves the clock forward. Timers that become due fire immediately. */
  bump(byMs: number): void {
    this.#fastUntilMs = this.#scheduler.nowMs;
    this.#change(() => {
      this.#atMs += quantised(byMs);
    });
  }

  /** Returns true if the clock gains more than `allowedDrift`, or has done so or jumped since `trueMs`. */
  wasFastSince(trueMs: number): boolean {
    return this.#rate > 1 + allowedDrift || this.#fastUntilMs >= trueMs;
  }

  /** Returns true if the clock loses more than `allowedDrift`, or has done so since `trueMs`. */
  wasSlowSince(trueMs: number): boolean {
    return this.#rate < 1 - allowedDrift || this.#slowUntilMs >= trueMs;
  }

  /** Records that the machine was suspended for `forMs` of true time. Timers keep their remaining delay. */
  recordSuspend(forMs: number): void {
    this.#sinceMs += forMs;
    this.#suspendedMs += quantised(forMs * this.#rate);
  }

  /** The current true time. While the machine is suspended, this is the true time at which the suspension began. */
  get #runsUntilMs(): number {
    return this.#process.suspendedSinceMs ?? this.#scheduler.nowMs;
  }

  get #sleepsForMs(): number {
    return this.#scheduler.nowMs - this.#runsUntilMs;
  }

  #shownAt(trueMs: number): number {
    const passedMs = trueMs - this.#sinceMs;
    return this.#atMs + (this.#rate === 1 ? passedMs : Math.floor(passedMs * this.#rate * 8) / 8);
  }

  /** Returns how much true time must pass before this clock reads `dueMs`. */
  #trueWaitMs(dueMs: number): number {
    const runsUntilMs = this.#runsUntilMs;
    let waitMs = quantised(Math.max(0, dueMs - this.nowMs()) / this.#rate);
    while (this.#shownAt(runsUntilMs + waitMs) < dueMs) waitMs += 0.125;
    return waitMs;
  }

  /** Changes the clock, and reschedules timers so that each timer is still due at the same reading of this clock. */
  #change(run: () => void): void {
    const dueMs = new Map<number, number>();
    this.#scheduler.retime(this.#process, (trueMs) => {
      dueMs.set(trueMs, this.#shownAt(trueMs));
      return trueMs;
    });
    run();
    this.#scheduler.retime(this.#process, (trueMs) =>
      Math.max(this.#scheduler.nowMs, this.#runsUntilMs + this.#trueWaitMs(dueMs.get(trueMs) as number)),
    );
  }
}
