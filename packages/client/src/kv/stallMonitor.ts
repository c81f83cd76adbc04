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
  readonly lastMs: number;
}

interface LateChanges extends Run {
  /** The consumer's total wait at the last of these changes. */
  readonly waitedMs: number;
  /** By how much the consumer's waiting has exceeded its working. A slow consumer holds its own changes back. */
  readonly lateMs: number;
}

export class StallMonitor {
  readonly #clock: Clock;
  #lateChanges: LateChanges | undefined;
  #silences: (Run & { readonly count: number }) | undefined;
  /** The sum of the consumer's finished waits. */
  #waitedMs = 0;
  #waitingSinceMs: number | undefined;
  #movedMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The cause and the remedy, if the watch has stalled. */
  get stall(): string | undefined {
    if (this.#lateMs >= reportAfterMs) {
      return (
        "A watch has stalled. Its changes keep arriving more than 5 s late, because this client's link or event loop " +
        "is too slow for them. Watch fewer keys, or write less to them."
      );
    }
    return (this.#ongoing(this.#silences)?.count ?? 0) < maxSilences
      ? undefined
      : "A watch has stalled. Each connection goes silent before it delivers the next change. Check the MTU between " +
          "this client and the nodes.";
  }

  consumerWaits(): void {
    this.#waitingSinceMs ??= this.#clock.nowMs();
  }

  consumerWorks(): void {
    if (this.#waitingSinceMs !== undefined) this.#waitedMs += this.#clock.nowMs() - this.#waitingSinceMs;
    this.#waitingSinceMs = undefined;
  }

  received(age: Age): void {
    if (age === "recent") this.#lateChanges = undefined;
    if (age !== "late") return;
    const lastMs = this.#clock.nowMs();
    const waitedMs = this.#waitedMs + lastMs - (this.#waitingSinceMs ?? lastMs);
    const before = this.#ongoing(this.#lateChanges) ?? { lastMs, waitedMs, lateMs: 0 };
    const waitMs = waitedMs - before.waitedMs;
    const workMs = lastMs - before.lastMs - waitMs;
    this.#lateChanges = { lastMs, waitedMs, lateMs: Math.max(0, before.lateMs + waitMs - workMs) };
  }

  advanced(): void {
    this.#silences = undefined;
  }

  connectionWentSilent(): void {
    this.#silences = { lastMs: this.#clock.nowMs(), count: (this.#ongoing(this.#silences)?.count ?? 0) + 1 };
  }

  /** Returns true if the watch should move to another node now. */
  claimMove(): boolean {
    if (this.#lateMs < moveAfterMs || this.#clock.nowMs() - this.#movedMs < moveIntervalMs) return false;
    this.#movedMs = this.#clock.nowMs();
    return true;
  }

  get #lateMs(): number {
    return this.#ongoing(this.#lateChanges)?.lateMs ?? 0;
  }

  #ongoing<T extends Run>(run: T | undefined): T | undefined {
    return run !== undefined && this.#clock.nowMs() - run.lastMs < maxGapMs ? run : undefined;
  }
}
