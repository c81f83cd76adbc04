/**
 * Finds out whether the changes on a connection arrive late. A node can be current while its link is too slow for its
 * watches. The response to a probe waits behind the changes that the node has sent, so it is as late as they are.
 */

import type { Clock } from "@quorate/base";

/** The time between two probes, and the time within which a probe must be answered. */
const limitMs = 5_000;

export class CongestionDetector {
  readonly #clock: Clock;
  readonly #sendProbe: () => void;
  #sentMs = Number.NEGATIVE_INFINITY;
  /** `late` means that changes have arrived ahead of an overdue probe, and no probe has been timely since. */
  #state: "idle" | "probing" | "late" = "idle";

  constructor(clock: Clock, sendProbe: () => void) {
    this.#clock = clock;
    this.#sendProbe = sendProbe;
  }

  get isCongested(): boolean {
    return this.#state === "late";
  }

  changesReceived(): void {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#sentMs < limitMs) return;
    if (this.#state === "idle") this.#probe("probing", nowMs);
    else this.#state = "late";
  }

  probeAnswered(): void {
    const nowMs = this.#clock.nowMs();
    if (this.#state === "late" && nowMs - this.#sentMs >= limitMs) this.#probe("late", nowMs);
    else this.#state = "idle";
  }

  #probe(state: "probing" | "late", nowMs: number): void {
    this.#state = state;
    this.#sentMs = nowMs;
    this.#sendProbe();
  }
}
