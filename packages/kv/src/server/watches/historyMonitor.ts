/**
 * Warns if writes replace the whole history faster than a watch leaves a node that has fallen behind. Such a watch
 * would end with `COMPACTED`, however quiet its own keys are.
 */

import type { Clock, Notice } from "@quorate/base";
import { warningOf } from "@quorate/protocol";
import { currentLimitMs } from "@quorate/raft/internal";
import type { StoreState } from "../../machine/index.ts";

export interface HistoryMonitorPorts {
  readonly store: StoreState;
  readonly clock: Clock;
  readonly hasWatches: () => boolean;
}

/** A node ends its watches within 1.2 of its limits, and their position is up to a second old by then. */
const moveLimits = 1.4;

export class HistoryMonitor {
  readonly #ports: HistoryMonitorPorts;
  readonly #moveMs: number;
  /** The newest revision at some time. When it is compacted, the history has been replaced once. */
  #mark = { revision: 0, atMs: -Infinity };
  /** Since when each replacement has been too fast, and how long the last one took. */
  #short: { readonly sinceMs: number; readonly spanMs: number } | undefined;

  constructor(ports: HistoryMonitorPorts, electionTimeoutMaxMs: number) {
    this.#ports = ports;
    this.#moveMs = moveLimits * currentLimitMs(electionTimeoutMaxMs);
  }

  applied(): void {
    const { store, clock, hasWatches } = this.#ports;
    const { revision, atMs } = this.#mark;
    if (store.history.oldestRevision <= revision) return;
    this.#mark = { revision: store.revision, atMs: clock.nowMs() };
    const spanMs = this.#mark.atMs - atMs;
    const isShort = spanMs < this.#moveMs && hasWatches();
    this.#short = isShort ? { sinceMs: this.#short?.sinceMs ?? atMs, spanMs } : undefined;
  }

  /** A compaction or a large delete also empties the history, so the condition must have lasted. */
  get warning(): Notice | undefined {
    const { store, clock } = this.#ports;
    const { atMs } = this.#mark;
    if (this.#short === undefined || atMs - this.#short.sinceMs < this.#moveMs) return undefined;
    if (clock.nowMs() - atMs >= this.#moveMs) return undefined;
    const limit = store.history.size >= store.limits.historyRevisions ? "historyRevisions" : "historyBytes";
    const { spanMs } = this.#short;
    return warningOf({
      code: "HISTORY_SHORT",
      spanMs,
      neededMs: this.#moveMs,
      limit,
      value: store.limits[limit],
    });
  }
}
