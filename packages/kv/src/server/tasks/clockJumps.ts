/**
 * Detects that the wall clock was set. Delayed messages and schedules follow that clock, and a node cannot know whether
 * the old or the new time is right, so it only warns.
 */

import { type Clock, type Notice, showTime } from "@quorate/base";
import { warningOf } from "@quorate/protocol";

/** Time synchronization corrects a running clock by much less. */
const minJumpMs = 10_000;
const warningMs = 3_600_000;

export class ClockJumps {
  readonly #clock: Clock;
  #offsetMs: number;
  #largest: { readonly fromMs: number; readonly byMs: number } | undefined;
  #untilMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#offsetMs = clock.wallMs() - clock.bootMs();
  }

  /** Compares the clocks with the previous call. The node's log calls it every second. */
  warning(): Notice | undefined {
    // Unlike `nowMs`, `bootMs` includes the time for which the machine was suspended.
    const bootMs = this.#clock.bootMs();
    const offsetMs = this.#clock.wallMs() - bootMs;
    const byMs = offsetMs - this.#offsetMs;
    if (bootMs >= this.#untilMs) this.#largest = undefined;
    if (Math.abs(byMs) >= minJumpMs) {
      // The correction of a jump must not hide the jump.
      if (Math.abs(byMs) > Math.abs(this.#largest?.byMs ?? 0) + minJumpMs / 2) {
        this.#largest = { fromMs: this.#offsetMs + bootMs, byMs };
      }
      this.#untilMs = bootMs + warningMs;
    }
    this.#offsetMs = offsetMs;
    if (this.#largest === undefined) return undefined;
    const { fromMs, byMs: largestMs } = this.#largest;
    return warningOf({ code: "CLOCK_JUMPED", from: showTime(fromMs), to: showTime(fromMs + largestMs) });
  }
}
