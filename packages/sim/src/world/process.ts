/**
 * A simulated operating system process. Killing it drops its pending events, pausing it holds them, and
 * starving it delays them. A restarted node is a new process with a different clock origin.
 */
import type { ClockBound } from "./clockBound.ts";
import { ProcessClock } from "./processClock.ts";
import type { Occurrence, Timeline } from "./timeline.ts";

export class SimulatedProcess {
  readonly name: string;
  readonly clock: ProcessClock;
  isAlive = true;
  isPaused = false;
  private readonly timeline: Timeline;
  private readonly deathWatchers = new Set<() => void>();
  private held: Occurrence[] = [];
  /** When the machine was suspended, or undefined if it is awake. */
  suspendedSinceMs: number | undefined;
  /** The time that each event takes. It is 0 unless the process is starved. */
  eventMs = 0;
  /** The longest time that an event has waited since the last call of `starve`. */
  longestDelayMs = 0;
  private freeAtMs = 0;
  private backlog: Occurrence[] = [];
  private isWaking = false;
  /** The backlog task that runs next. */
  private released: Occurrence | undefined;
  private doom: { left: number; readonly strike: () => void } | undefined;

  constructor(name: string, timeline: Timeline, originMs: number, bound?: ClockBound) {
    this.name = name;
    this.timeline = timeline;
    this.clock = new ProcessClock(timeline, this, originMs, bound);
    if (bound !== undefined) this.atDeath(() => bound.forget(this.clock));
  }

  /** Registers a callback that runs once, when the process dies. */
  atDeath(watcher: () => void): void {
    this.deathWatchers.add(watcher);
  }

  kill(): void {
    if (!this.isAlive) return;
    this.isAlive = false;
    this.held = [];
    this.backlog = [];
    this.doom = undefined;
    for (const watcher of this.deathWatchers) watcher();
  }

  pause(): void {
    this.isPaused = true;
  }

  /** Pauses the process and stops its monotonic clock. */
  suspend(): void {
    if (this.isPaused) return;
    this.isPaused = true;
    this.suspendedSinceMs = this.timeline.nowMs;
  }

  /** If `timersFirst`, due timers run before pending I/O. An event loop may use either order. */
  resume(timersFirst: boolean): void {
    if (!this.isPaused) return;
    this.isPaused = false;
    const held = this.held;
    this.held = [];
    if (this.suspendedSinceMs !== undefined) {
      this.wakeUp(held, this.timeline.nowMs - this.suspendedSinceMs);
      return;
    }
    if (!timersFirst) {
      this.timeline.reschedule(held);
      return;
    }
    this.timeline.reschedule(held.filter((one) => one.isTimer));
    this.timeline.reschedule(held.filter((one) => !one.isTimer));
  }

  /** Holds a task until the process resumes. */
  hold(occurrence: Occurrence): void {
    this.held.push(occurrence);
  }

  /** Makes each event take `eventMs` and delay the next one. 0 ends the starvation. */
  starve(eventMs: number): void {
    this.eventMs = eventMs;
    this.longestDelayMs = 0;
    if (eventMs > 0) return;
    const { backlog } = this;
    this.backlog = [];
    this.released = undefined;
    this.timeline.reschedule(backlog);
  }

  /** Calls `inject` after `count` interactions. An interaction is an event or a port call. */
  doomAt(count: number, strike: () => void): void {
    this.doom = { left: count, strike };
  }

  spare(): void {
    this.doom = undefined;
  }

  /** Counts an interaction, which may kill the process. Ports call this before they do any work. */
  interacts(): void {
    const { doom } = this;
    if (doom === undefined) return;
    doom.left -= 1;
    if (doom.left > 0) return;
    this.doom = undefined;
    doom.strike();
  }

  /** Returns true if a due task may run now. Otherwise the process keeps the task for later, or has died. */
  takes(occurrence: Occurrence): boolean {
    if (this.isPaused) {
      if (occurrence === this.released) this.released = undefined;
      this.hold(occurrence);
      return false;
    }
    if (this.eventMs > 0 && !this.hasTimeFor(occurrence)) return false;
    if (this.doom !== undefined) this.interacts();
    return this.isAlive;
  }

  private hasTimeFor(occurrence: Occurrence): boolean {
    const { nowMs } = this.timeline;
    const isNext = this.backlog.length === 0 && this.released === undefined && nowMs >= this.freeAtMs;
    if (occurrence === this.released || isNext) {
      this.released = undefined;
      this.freeAtMs = nowMs + this.eventMs;
      if (this.backlog.length > 0) this.wakeWhenFree();
      return true;
    }
    this.backlog.push(occurrence);
    this.longestDelayMs = Math.max(this.longestDelayMs, this.backlog.length * this.eventMs);
    this.wakeWhenFree();
    return false;
  }

  private wakeWhenFree(): void {
    if (this.isWaking || this.released !== undefined) return;
    this.isWaking = true;
    this.timeline.schedule(this.freeAtMs - this.timeline.nowMs, undefined, () => {
      this.isWaking = false;
      while (this.released === undefined && this.backlog.length > 0) {
        this.released = this.timeline.reschedule(this.backlog.splice(0, 1))[0];
      }
    });
  }

  private wakeUp(held: readonly Occurrence[], forMs: number): void {
    this.suspendedSinceMs = undefined;
    this.clock.stoodStill(forMs);
    this.timeline.retime(this, (trueMs) => trueMs + forMs);
    this.timeline.reschedule(held.filter((one) => !one.isTimer));
    for (const timer of held.filter((one) => one.isTimer))
      this.timeline.reschedule([timer], timer.atMs + forMs);
  }
}
