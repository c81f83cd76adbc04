/**
 * Tracks when a clock last exceeded the drift that leases tolerate. Beyond that drift, only fencing is
 * guaranteed.
 */
import type { Scheduler } from "./timeline.ts";

/** Two clocks within this fraction of true time differ by at most the 2% that leases tolerate. */
const allowedDrift = 0.0099;

export class ClockBound {
  private readonly scheduler: Scheduler;
  private readonly off = new Set<object>();
  private lastOffMs = Number.NEGATIVE_INFINITY;

  constructor(scheduler: Scheduler) {
    this.scheduler = scheduler;
  }

  /** Records a change of a clock's rate. */
  runsAt(clock: object, rate: number): void {
    if (Math.abs(rate - 1) > allowedDrift) this.off.add(clock);
    else this.forget(clock);
  }

  recordBump(): void {
    this.lastOffMs = this.scheduler.nowMs;
  }

  /** Called when a clock is within bounds again or its process has ended. */
  forget(clock: object): void {
    if (this.off.delete(clock)) this.lastOffMs = this.scheduler.nowMs;
  }

  /** Returns true if all clocks have been within bounds since `trueMs`. */
  holdsSince(trueMs: number): boolean {
    return this.off.size === 0 && this.lastOffMs < trueMs;
  }
}
