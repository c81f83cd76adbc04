import { InFlightMap } from "@quorate/base";
import type { LeaseMetrics } from "../api/metrics.ts";
import type { LossReason } from "../errors.ts";
import type { HeldLease } from "./lease.ts";

export class LeaseCounts {
  acquired = 0;
  /** How many times a lease entered jeopardy. */
  jeopardies = 0;
  readonly #nowMs: () => number;
  readonly #held: InFlightMap<number, readonly [lease: HeldLease, sinceMs: number]> = new InFlightMap();
  readonly #ended: Map<LossReason, number> = new Map();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  track(lease: HeldLease): void {
    this.acquired += 1;
    const id = this.acquired;
    this.#held.set(id, [lease, this.#nowMs()]);
    lease.onJeopardy(() => {
      this.jeopardies += 1;
    });
    lease.onEnd((reason) => {
      this.#held.delete(id);
      this.#ended.set(reason, (this.#ended.get(reason) ?? 0) + 1);
    });
  }

  /** The number of lost or released leases, by reason. */
  get ended(): Readonly<Partial<Record<LossReason, number>>> {
    return Object.fromEntries(this.#ended);
  }

  /** Returns the leases that have been held longest. */
  held(limit: number): readonly LeaseMetrics[] {
    const nowMs = this.#nowMs();
    return [...this.#held.values()].slice(0, limit).map(([lease, sinceMs]) => ({
      name: lease.name,
      term: lease.term,
      status: lease.status,
      remainingMs: lease.remainingMs(),
      heldMs: nowMs - sinceMs,
      sinceProgressMs: lease.sinceProgressMs ?? null,
    }));
  }
}
