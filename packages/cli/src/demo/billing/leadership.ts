import { connect } from "@quorate/client";
import type { SchedulerConfig } from "./month.ts";
import type { Leadership } from "./scheduler.ts";

/** Acquires the lease for the period, runs `work` and releases the lease. Rejects if `work` rejects. */
export async function underLease(
  { name, period, endpoints, leaseTtlMs }: SchedulerConfig,
  work: (leadership: Leadership) => Promise<void>,
): Promise<void> {
  const cluster = connect({ endpoints, sessionTtlMs: leaseTtlMs });
  try {
    const lease = await cluster.lease.acquire(`billing-scheduler/${period}`, { holder: name });
    try {
      await work({
        term: lease.term,
        check: () => void lease.check(),
        lastFinished: async () => Number((await lease.lastCheckpoint()) ?? 0),
        finished: (customer) => lease.checkpoint(customer),
      });
    } finally {
      await lease[Symbol.asyncDispose]();
    }
  } finally {
    await cluster.close();
  }
}
