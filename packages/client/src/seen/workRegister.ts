import type { Lease } from "../leaseApi.ts";

export interface OverdueWork {
  readonly name: string;
  readonly term: number;
  /** Time since this process detected the loss of the lease. */
  readonly overdueMs: number;
}

export class WorkTracker {
  readonly #nowMs: () => number;
  /** When each lease was lost, or undefined if no loss has been detected. */
  readonly #running: Map<Lease, number | undefined> = new Map();

  constructor(nowMs: () => number) {
    this.#nowMs = nowMs;
  }

  /** Starts tracking work. Call the returned function when the work has settled. */
  track(lease: Lease): () => void {
    const onLoss = (): void => void this.#running.set(lease, this.#nowMs());
    this.#running.set(lease, undefined);
    lease.signal.addEventListener("abort", onLoss, { once: true });
    return () => {
      lease.signal.removeEventListener("abort", onLoss);
      this.#running.delete(lease);
    };
  }

  /**
   * Work that outlived its lease, and that another holder may be repeating (kubernetes#82960). Includes
   * leases past their deadline whose signal has not fired yet. Excludes released leases.
   */
  get overdue(): readonly OverdueWork[] {
    const nowMs = this.#nowMs();
    return [...this.#running]
      .filter(([lease]) => lease.remainingMs() === 0 && lease.status !== "released")
      .map(([{ name, term }, lostMs]) => ({ name, term, overdueMs: nowMs - (lostMs ?? nowMs) }));
  }
}
