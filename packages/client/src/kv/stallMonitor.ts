/** Finds out whether the changes of one watch fail to reach this client, although a current node sends them. */

import type { Clock } from "@quorate/base";
import type { Age } from "../rpc/lag.ts";

/** Late changes, or connections that went silent, count as one run if each follows the last within this time. */
const maxGapMs = 15_000;
/** A pause of this process makes changes late too, but these arrive all at once. */
const moveAfterMs = 3_000;
/** A move that helps has done so by this time. */
const reportAfterMs = 6_000;
/** A move wastes the changes in transit, and does not help if this client's own link is the slow one. */
const moveIntervalMs = 60_000;
const maxSilences = 3;

interface Run {
  readonly count: number;
  readonly firstMs: number;
  readonly lastMs: number;
}

export class StallMonitor {
  readonly #clock: Clock;
  #lateChanges: Run | undefined;
  #silences: Run | undefined;
  #movedMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The cause and the remedy, if the watch has stalled. */
  get stall(): string | undefined {
    if (this.#lateMs >= reportAfterMs) {
      return (
        "Its changes keep arriving more than 5 s late, because this client's link or event loop is too slow for " +
        "them. Watch fewer keys, or write less to them."
      );
    }
    return (this.#ongoing(this.#silences)?.count ?? 0) < maxSilences
      ? undefined
      : "Each connection goes silent before it delivers the next change. Check the MTU between this client and the nodes.";
  }

  /** A late change counts only if the consumer `isWaiting`, because flow control holds changes back for a slow one. */
  received(age: Age, isWaiting: boolean): void {
    if (age === "recent") this.#lateChanges = undefined;
    else if (age === "late" && isWaiting) this.#lateChanges = this.#extended(this.#lateChanges);
  }

  advanced(): void {
    this.#silences = undefined;
  }

  connectionWentSilent(): void {
    this.#silences = this.#extended(this.#silences);
  }

  /** Returns true if the watch should move to another node now. */
  claimMove(): boolean {
    if (this.#lateMs < moveAfterMs || this.#clock.nowMs() - this.#movedMs < moveIntervalMs) return false;
    this.#movedMs = this.#clock.nowMs();
    return true;
  }

  /** How long changes have kept arriving late. */
  get #lateMs(): number {
    const run = this.#ongoing(this.#lateChanges);
    return run === undefined ? 0 : run.lastMs - run.firstMs;
  }

  #ongoing(run: Run | undefined): Run | undefined {
    return run !== undefined && this.#clock.nowMs() - run.lastMs < maxGapMs ? run : undefined;
  }

  #extended(run: Run | undefined): Run {
    const lastMs = this.#clock.nowMs();
    const { count = 0, firstMs = lastMs } = this.#ongoing(run) ?? {};
    return { count: count + 1, firstMs, lastMs };
  }
}
