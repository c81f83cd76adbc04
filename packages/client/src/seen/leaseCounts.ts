import type { HeldLease } from "../heldLease.ts";
import type { LeaseStatus } from "../leaseApi.ts";
import { LeaseLostError, type LossReason } from "../leaseLostError.ts";

export interface LeaseMetrics {
  readonly name: string;
  readonly term: number;
  readonly status: LeaseStatus;
  /** Time until the local deadline. */
  readonly remainingMs: number;
  /** Time since the lease was acquired. */
  readonly heldMs: number;
  /** Time since the last progress report, or null if `progressMs` is not set. */
  readonly sinceProgressMs: number | null;
}

export class LeaseCounts {
  acquired = 0;
  /** How many times a lease entered jeopardy. */
  jeopardies = 0;
  readonly #nowMs: () => number;
  readonly #held: Map<HeldLease, number> = new Map();
  readonly #ended: Map<LossReason, number> = new Map();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  track(lease: HeldLease): void {
    this.acquired += 1;
    this.#held.set(lease, this.#nowMs());
    lease.onJeopardy(() => {
      this.jeopardies += 1;
    });
    const onEnd = (): void => {
      this.#held.delete(lease);
      const { reason } = lease.signal;
      if (!(reason instanceof LeaseLostError)) return;
      this.#ended.set(reason.reason, (this.#ended.get(reason.reason) ?? 0) + 1);
    };
    if (lease.signal.aborted) onEnd();
    else lease.signal.addEventListener("abort", onEnd, { once: true });
  }

  /** The number of lost or released leases, by reason. */
  get ended(): Readonly<Partial<Record<LossReason, number>>> {
    return Object.fromEntries(this.#ended);
  }

  get held(): readonly LeaseMetrics[] {
    const nowMs = this.#nowMs();
    return [...this.#held].map(([lease, sinceMs]) => ({
      name: lease.name,
      term: lease.term,
      status: lease.status,
      remainingMs: lease.remainingMs(),
      heldMs: nowMs - sinceMs,
      sinceProgressMs: lease.sinceProgressMs ?? null,
    }));
  }
}
