/** Measures how long a node waits for its event loop and for libuv's thread pool, which runs the node's disk writes. */

import { randomFill } from "node:crypto";
import { type Clock, type Notice, Timer } from "@quorate/base";
import { warningOf } from "@quorate/protocol";

export type Resource = "eventLoop" | "threadPool";

export interface DelayOptions {
  /**
   * True for each resource that the node needs and shares with the application. Only delays of these resources cause
   * warnings.
   */
  readonly shared: Readonly<Record<Resource, boolean>>;
  readonly thresholdMs: number;
  /** Runs a trivial job on the thread pool. */
  readonly probe?: (done: () => void) => void;
}

const tickMs = 100;
const probeIntervalMs = 500;
/** A delay is remembered for at least this long, and at most twice as long. */
const windowMs = 30_000;

const codes = { eventLoop: "EVENT_LOOP_DELAYED", threadPool: "THREAD_POOL_DELAYED" } as const;

interface Window {
  longestMs: number;
  /** The number of samples above the threshold. */
  slow: number;
}

function emptyWindows(): Record<Resource, Window> {
  return { eventLoop: { longestMs: 0, slow: 0 }, threadPool: { longestMs: 0, slow: 0 } };
}

export class DelayMonitor {
  /** The clock for the node. Each of its timers measures the event loop, so that the monitor needs few of its own. */
  readonly clock: Clock;
  readonly #options: DelayOptions;
  #current = emptyWindows();
  #previous = emptyWindows();
  #windowEndMs = -Infinity;
  /** When a timer last fired. */
  #firedMs = -Infinity;
  #isRunning = false;
  readonly #tickTimer: Timer;
  readonly #probeTimer: Timer;

  constructor(clock: Clock, options: DelayOptions) {
    this.clock = {
      ...clock,
      after: (delayMs, fn) => {
        const dueMs = clock.nowMs() + delayMs;
        return clock.after(delayMs, () => {
          if (this.#isRunning) this.#fired(dueMs, clock.nowMs());
          fn();
        });
      },
    };
    this.#options = options;
    this.#tickTimer = new Timer(this.clock);
    this.#probeTimer = new Timer(this.clock);
  }

  start(): void {
    this.#isRunning = true;
    this.#firedMs = this.clock.nowMs();
    this.#scheduleProbe();
    if (this.#options.shared.eventLoop) this.#tick();
  }

  stop(): void {
    this.#isRunning = false;
    this.#tickTimer.clear();
    this.#probeTimer.clear();
  }

  /** Returns the longest recent delay. The result may underestimate the delay by the time between two timers. */
  longestMs(resource: Resource): number {
    return Math.round(Math.max(this.#current[resource].longestMs, this.#previous[resource].longestMs));
  }

  warnings(): Notice[] {
    return [...this.#warnings("eventLoop"), ...this.#warnings("threadPool")];
  }

  /**
   * A warning requires two slow samples, because suspending the machine or pausing in a debugger causes a single slow
   * sample.
   */
  #warnings(resource: Resource): Notice[] {
    const isSlow = this.#current[resource].slow + this.#previous[resource].slow > 1;
    if (!isSlow || !this.#options.shared[resource]) return [];
    return [warningOf({ code: codes[resource], delayMs: this.longestMs(resource) })];
  }

  /** The warning must not depend on how often the node's own timers fire. */
  #tick(): void {
    this.#tickTimer.set(tickMs, () => this.#tick());
  }

  #fired(dueMs: number, nowMs: number): void {
    if (nowMs >= this.#windowEndMs) {
      [this.#previous, this.#current] = [this.#current, emptyWindows()];
      this.#windowEndMs = nowMs + windowMs;
    }
    // One pause can delay many timers. Only the first of them counts it.
    this.#record("eventLoop", nowMs - Math.max(dueMs, this.#firedMs));
    this.#firedMs = nowMs;
  }

  #scheduleProbe(): void {
    this.#probeTimer.set(probeIntervalMs, () => {
      const { probe = (done) => randomFill(new Uint8Array(1), done) } = this.#options;
      this.#awaitProbe(1);
      probe(() => {
        this.#probeTimer.clear();
        if (this.#isRunning) this.#scheduleProbe();
      });
    });
  }

  /** Counts ticks instead of elapsed time, so that a blocked event loop is not mistaken for a busy pool. */
  #awaitProbe(ticks: number): void {
    this.#probeTimer.set(tickMs, () => {
      this.#record("threadPool", ticks * tickMs);
      this.#awaitProbe(ticks + 1);
    });
  }

  #record(resource: Resource, delayMs: number): void {
    const window = this.#current[resource];
    window.longestMs = Math.max(window.longestMs, delayMs);
    if (delayMs > this.#options.thresholdMs) window.slow += 1;
  }
}
