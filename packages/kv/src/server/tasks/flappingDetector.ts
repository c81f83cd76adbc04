/**
 * Detects flapping leases.
 *
 * Frequent releases are normal for a lock. A loss is a grant that ends involuntarily. Frequent losses (flapping)
 * suggest that the TTL is too short or that the holders crash. Only the leader detects flapping, based on the losses in
 * its Raft term. Flapping only causes a warning.
 */

import type { Clock, Notice } from "@quorate/base";
import { type ByteString, type GrantEnd, textOfByteString, warningOf } from "@quorate/protocol";
import type { EndedGrant } from "../../machine/index.ts";

/** A lease is flapping if it is lost this many times within `flappingWindowMs`. */
export const flappingLosses = 5;
export const flappingWindowMs = 300_000;
/** The maximum number of leases whose losses are tracked. */
const maxNames = 10_000;
/** The maximum number of flapping warnings in the status. */
const maxWarnings = 8;

const losses: ReadonlySet<GrantEnd> = new Set([
  "expired",
  "revoked",
  "unclaimed",
  "lost",
  "crashed",
  "disconnected",
]);

export class FlappingDetector {
  readonly #clock: Clock;
  /**
   * The times at which each lease was recently lost. When this map is full or older than the window, it becomes the new
   * `#previous`. The old entries of `#previous` are all dropped at once. Evicting single keys would be slow, because
   * finding the first key of a Map skips over all deleted entries.
   */
  #current: Map<ByteString, readonly number[]> = new Map();
  /** The entries that `#current` held at `#rotatedMs`. */
  #previous: Map<ByteString, readonly number[]> = new Map();
  #rotatedMs = -Infinity;
  /** The names of the leases that were found to be flapping. Some of them may have stopped flapping since then. */
  readonly #flapping: Set<ByteString> = new Set();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** The names of flapping leases. */
  get names(): readonly ByteString[] {
    for (const name of this.#flapping) {
      if (this.#recent(name).length < flappingLosses) this.#flapping.delete(name);
    }
    return [...this.#flapping];
  }

  get warnings(): readonly Notice[] {
    const facts = { code: "LEASE_FLAPPING", losses: flappingLosses, windowMs: flappingWindowMs } as const;
    return this.names
      .slice(-maxWarnings)
      .map((name) => warningOf({ ...facts, lease: textOfByteString(name) }));
  }

  applied(ended: readonly EndedGrant[]): void {
    for (const { name, end } of ended) if (losses.has(end)) this.#lose(name);
  }

  #lose(name: ByteString): void {
    const recent = this.#recent(name);
    this.#current.set(name, [...recent, this.#clock.nowMs()].slice(-flappingLosses));
    if (recent.length === flappingLosses - 1) this.#flapping.add(name);
    const isOld = this.#clock.nowMs() - this.#rotatedMs > flappingWindowMs;
    if (isOld || this.#current.size > maxNames / 2) this.#rotate();
  }

  #rotate(): void {
    this.#rotatedMs = this.#clock.nowMs();
    this.#previous = this.#current;
    this.#current = new Map();
    for (const name of this.#flapping) if (!this.#previous.has(name)) this.#flapping.delete(name);
  }

  #recent(name: ByteString): readonly number[] {
    const sinceMs = this.#clock.nowMs() - flappingWindowMs;
    const known = this.#current.get(name) ?? this.#previous.get(name) ?? [];
    return known.filter((atMs) => atMs >= sinceMs);
  }
}
