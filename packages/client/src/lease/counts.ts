import { InFlightMap } from "@quorate/base";
import type { ClusterMetrics, LossReason } from "@quorate/client-base";
import type { HeldLease } from "./lease.ts";

export class LeaseCounts {
  #acquired = 0;
  /** How many times a lease entered jeopardy. */
  #jeopardies = 0;
  readonly #nowMs: () => number;
  readonly #held: InFlightMap<number, readonly [lease: HeldLease, sinceMs: number]> = new InFlightMap();
  readonly #ended: Map<LossReason, number> = new Map();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  track(lease: HeldLease): void {
    const id = ++this.#acquired;
    this.#held.set(id, [lease, this.#nowMs()]);
    lease.onJeopardy(() => {
      this.#jeopardies += 1;
    });
    lease.onEnd((reason) => {
      this.#held.delete(id);
      this.#ended.set(reason, (this.#ended.get(reason) ?? 0) + 1);
    });
  }

  /** Lists only the leases that have been held longest. */
  read(limit: number): ClusterMetrics["leases"] {
    const nowMs = this.#nowMs();
    const held = [...this.#held.values()].slice(0, limit).map(([lease, sinceMs]) => ({
      name: lease.name,
      term: lease.term,
      status: lease.status,
      remainingMs: lease.remainingMs(),
      heldMs: nowMs - sinceMs,
      sinceProgressMs: lease.sinceProgressMs ?? null,
    }));
    return {
      held,
      acquired: this.#acquired,
      jeopardies: this.#jeopardies,
      ended: Object.fromEntries(this.#ended),
    };
  }
}
