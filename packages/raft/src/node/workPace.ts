/**
 * Throttling limits background work to half of the node's time. Work is measured as the elapsed time between
 * `begin` and `end`, so a slow or busy host also gets longer pauses.
 */
import type { Clock } from "../ports/index.ts";

/** Ratio of pause to work. A higher ratio would keep the snapshot's old state in memory for longer. */
const restPerWork = 1;
/** Milliseconds of work between pauses. Below this, the work only yields to the event loop. */
const workMsAtOnce = 2;
/** Limits the pause, because a very long step means that the process was suspended. */
const longestRestMs = 10;

export class Throttle {
  readonly #clock: Clock;
  #beganMs: number;
  #workedMs = 0;

  /** Starts timing the first step. */
  constructor(clock: Clock) {
    this.#clock = clock;
    this.#beganMs = clock.nowMs();
  }

  begin(): void {
    this.#beganMs = this.#clock.nowMs();
  }

  end(): void {
    this.#workedMs += this.#clock.nowMs() - this.#beganMs;
  }

  /** Resolves in a later turn, when the next step may start. */
  async rest(): Promise<void> {
    if (this.#workedMs < workMsAtOnce) {
      await yieldTurn(this.#clock);
      return;
    }
    const restMs = Math.min(longestRestMs, restPerWork * this.#workedMs);
    this.#workedMs = 0;
    await new Promise<void>((resolve) => {
      this.#clock.after(restMs, resolve);
    });
  }
}

/** Yields to the event loop, so that pending I/O is handled first. */
export function yieldTurn(clock: Clock): Promise<void> {
  return new Promise((resolve) => clock.defer(resolve));
}
