/** Ports for time, randomness and logging. All timers use `Clock`, so that a simulator can control time. */

/** Cancels a timer. Does nothing if it has already fired or been cancelled. */
export type Cancel = () => void;

export interface Clock {
  /** Monotonic milliseconds from an arbitrary origin. May stop while the machine is suspended. */
  nowMs(): number;
  /** Like `nowMs`, but keeps counting during suspend. Used for leases and sessions. */
  bootMs(): number;
  /** How far `bootMs` may lag real time. Default: 0. */
  readonly bootLagMs?: number;
  /** Runs `fn` once, after at least `delayMs`. Does not keep the process alive. */
  after(delayMs: number, fn: () => void): Cancel;
  /** Runs `fn` once, after pending I/O was delivered (after the event loop's poll phase). Used to batch events. */
  defer(fn: () => void): void;
}
