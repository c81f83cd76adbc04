/**
 * Measures the longest event-loop pause, with and without the time spent waiting for a CPU (Linux only). On a
 * busy machine, the total depends on the operating system as much as on the program.
 */
import { ProcessorWait } from "./cpuTime.ts";

/** The sampling interval, which bounds the measurement error. */
const everyMs = 2;

export interface WorstPauses {
  readonly pauseMs: number;
  /** The longest pause without CPU wait. Equals `pauseMs` if the system does not report CPU wait. */
  readonly ownPauseMs: number;
}

export class LoopPauses {
  readonly #processor: ProcessorWait = new ProcessorWait("thread-self");
  #lastMs: number = performance.now();
  #lastWaitedMs: number = this.#processor.totalMs();
  #worst: WorstPauses = { pauseMs: 0, ownPauseMs: 0 };

  constructor() {
    setInterval(() => this.#sample(), everyMs);
  }

  /** Returns the longest pauses since the previous call. */
  take(): WorstPauses {
    this.#sample();
    const worst = this.#worst;
    this.#worst = { pauseMs: 0, ownPauseMs: 0 };
    return worst;
  }

  #sample(): void {
    const nowMs = performance.now();
    const waitedMs = this.#processor.totalMs();
    const pauseMs = Math.max(0, nowMs - this.#lastMs - everyMs);
    const ownPauseMs = Math.max(0, pauseMs - (waitedMs - this.#lastWaitedMs));
    this.#worst = {
      pauseMs: Math.max(this.#worst.pauseMs, pauseMs),
      ownPauseMs: Math.max(this.#worst.ownPauseMs, ownPauseMs),
    };
    this.#lastMs = nowMs;
    this.#lastWaitedMs = waitedMs;
  }
}
