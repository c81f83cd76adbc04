/**
 * The clock and timers of one process. The clock has its own origin and rate, and can jump forward. During a
 * suspend, only `bootMs` advances. Readings are monotonic multiples of 1/8 ms, computed with basic arithmetic
 * for portability.
 */
import type { Cancel, Clock } from "@quorate/raft";
import type { ClockBound } from "./clockBound.ts";
import type { SimulatedProcess } from "./process.ts";
import { quantised, type Scheduler } from "./timeline.ts";

export class ProcessClock implements Clock {
  private readonly scheduler: Scheduler;
  private readonly process: SimulatedProcess;
  private readonly bound: ClockBound | undefined;
  private rate = 1;
  /** The clock read `atMs` at true time `sinceMs`. */
  private sinceMs: number;
  private atMs: number;
  private suspendedMs = 0;

  constructor(scheduler: Scheduler, process: SimulatedProcess, originMs: number, bound?: ClockBound) {
    this.scheduler = scheduler;
    this.process = process;
    this.bound = bound;
    this.sinceMs = scheduler.nowMs;
    this.atMs = quantised(originMs);
  }

  nowMs(): number {
    return this.shownAt(this.runsUntilMs);
  }

  bootMs(): number {
    const { sleepsForMs } = this;
    return this.nowMs() + this.suspendedMs + (sleepsForMs === 0 ? 0 : quantised(sleepsForMs * this.rate));
  }

  after(delayMs: number, fn: () => void): Cancel {
    this.process.countInteraction();
    const wait = this.rate === 1 ? delayMs : this.trueWaitMs(this.nowMs() + quantised(Math.max(0, delayMs)));
    return this.scheduler.schedule(Math.max(0, wait - this.sleepsForMs), this.process, fn, true);
  }

  defer(fn: () => void): void {
    this.process.countInteraction();
    this.scheduler.schedule(0, this.process, fn);
  }

  /** Makes the clock run `rate` times as fast as true time. */
  setRate(rate: number): void {
    if (rate === this.rate) return;
    this.bound?.runsAt(this, rate);
    this.change(() => {
      this.atMs = this.nowMs();
      this.sinceMs = this.runsUntilMs;
      this.rate = rate;
    });
  }

  /** Moves the clock forward. Timers that become due fire immediately. */
  bump(byMs: number): void {
    this.bound?.recordBump();
    this.change(() => {
      this.atMs += quantised(byMs);
    });
  }

  /** Accounts for a suspend of `forMs` in true time. Timers keep their remaining delay. */
  recordSuspend(forMs: number): void {
    this.sinceMs += forMs;
    this.suspendedMs += quantised(forMs * this.rate);
  }

  /** The current true time, or the start of the suspend if the machine is suspended. */
  private get runsUntilMs(): number {
    return this.process.suspendedSinceMs ?? this.scheduler.nowMs;
  }

  private get sleepsForMs(): number {
    return this.scheduler.nowMs - this.runsUntilMs;
  }

  private shownAt(trueMs: number): number {
    const passedMs = trueMs - this.sinceMs;
    return this.atMs + (this.rate === 1 ? passedMs : Math.floor(passedMs * this.rate * 8) / 8);
  }

  /** Returns the true time until the clock reads `dueMs`. */
  private trueWaitMs(dueMs: number): number {
    const { runsUntilMs } = this;
    let waitMs = quantised(Math.max(0, dueMs - this.nowMs()) / this.rate);
    while (this.shownAt(runsUntilMs + waitMs) < dueMs) waitMs += 0.125;
    return waitMs;
  }

  /** Changes the clock, and reschedules timers so that they keep their local deadlines. */
  private change(run: () => void): void {
    const dueMs = new Map<number, number>();
    this.scheduler.retime(this.process, (trueMs) => {
      dueMs.set(trueMs, this.shownAt(trueMs));
      return trueMs;
    });
    run();
    this.scheduler.retime(this.process, (trueMs) =>
      Math.max(this.scheduler.nowMs, this.runsUntilMs + this.trueWaitMs(dueMs.get(trueMs) as number)),
    );
  }
}
