/**
 * Tells the age of the changes that arrive on a connection. A node can be current while its watches are not, because
 * the changes wait on a slow link, or in the node's history until the link has room.
 *
 * While changes arrive, the connection asks the node for its revision at intervals. The answers date the revisions.
 */

import type { Clock } from "@quorate/base";

/** The time between two probes, and the age at which a change is late. */
const limitMs = 5_000;

export type Age = "recent" | "late" | "unknown";

export class LagDetector {
  readonly #clock: Clock;
  readonly #sendProbe: () => void;
  #sentMs = -Infinity;
  /** The answer to the last probe, or undefined while that is pending. */
  #recentRevision: number | undefined = 0;
  /** The answer to the probe before it. */
  #oldRevision = 0;

  constructor(clock: Clock, sendProbe: () => void) {
    this.#clock = clock;
    this.#sendProbe = sendProbe;
  }

  /** Call this when a change has arrived. It may send a probe. */
  ageOf(revision: number): Age {
    const nowMs = this.#clock.nowMs();
    if (nowMs - this.#sentMs >= limitMs) {
      // The answer waits behind this change, which the node has therefore sent before it got the probe.
      if (this.#recentRevision === undefined) return "late";
      this.#oldRevision = this.#recentRevision;
      this.#recentRevision = undefined;
      this.#sentMs = nowMs;
      this.#sendProbe();
    }
    if (revision <= this.#oldRevision) return "late";
    return revision > (this.#recentRevision ?? revision) ? "recent" : "unknown";
  }

  /** `revision` is undefined if the node has refused the probe, which then dates nothing. */
  probeAnswered(revision: number | undefined): void {
    this.#recentRevision ??= revision ?? this.#oldRevision;
  }
}
