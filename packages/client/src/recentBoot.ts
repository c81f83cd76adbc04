/**
 * Caches `bootMs` for up to 1 ms, because reading it takes system calls. Use it only if an earlier value is
 * safe, as it is for send times.
 */
import type { Clock } from "@quorate/raft";

export class CoarseClock {
  readonly #clock: Clock;
  #bootMs = 0;
  #readAtMs: number = Number.NEGATIVE_INFINITY;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  readMs(): number {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#readAtMs >= 1) {
      this.#bootMs = this.#clock.bootMs();
      this.#readAtMs = nowMs;
    }
    return this.#bootMs;
  }
}
