/** Runs a `@LeaderOnly()` method for as long as the application runs. */
import { setTimeout as sleep } from "node:timers/promises";
import type { Cluster, Lease } from "quorate";
import type { DeclaredWork } from "./discovery.ts";
import { clusterLogger, logFailure } from "./logging.ts";

/** How long `close()` of a schedule or a queue worker waits beyond its timeout. */
const abandonAfterMs = 2_000;
const maxDelayMs = 2 ** 31 - 1;

export interface Running {
  close(options: { readonly timeoutMs: number }): Promise<void>;
}

/** Rejects if the name or an option is invalid. Otherwise, returns a function that starts the campaign. */
export async function prepareLeader(
  cluster: Cluster,
  { name, place, options, call }: DeclaredWork & { readonly kind: "LeaderOnly" },
): Promise<() => Running> {
  const { maxAttempts = Infinity, exitOnLossMs, onError: given, ...electionOptions } = { ...options };
  const onError = given ?? ((error: unknown) => logFailure(`The election "${name}" failed`, error));
  const limits = { maxAttempts, exitOnLossMs, onError };
  const election = cluster.election(name, electionOptions);
  async function work(lease: Lease): Promise<void> {
    await call(lease, lease.signal);
    // A return would end `lead` if the method has released the lease.
    lease.signal.throwIfAborted();
  }
  // An aborted call checks its arguments and sends nothing.
  const signal = AbortSignal.abort();
  const checks = [election.campaign({ signal }), election.lead(work, { ...limits, signal })];
  for (const check of await Promise.allSettled(checks)) {
    if (check.status === "rejected" && check.reason.code !== "ABORTED") throw check.reason;
  }
  return () => {
    const stopping = new AbortController();
    // `lead` passes its failures to `onError`.
    const ended = Promise.allSettled([election.lead(work, { ...limits, signal: stopping.signal })]);
    return {
      async close({ timeoutMs }) {
        stopping.abort();
        const late = sleep(Math.min(timeoutMs + abandonAfterMs, maxDelayMs), undefined, { ref: false });
        if (!(await Promise.race([ended, late]))) clusterLogger.warn({}, `${place} did not stop in time.`);
      },
    };
  };
}
