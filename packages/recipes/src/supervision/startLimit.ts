/**
 * Renewals can succeed while other calls hang. A holder could then keep its lease for ever without starting the work,
 * although another process is waiting for it. The calls between a grant and the work therefore have a time limit.
 */
import { AbortScope, type Clock, QuorateError } from "@quorate/base";
import type { Lease } from "@quorate/client-base";

/** Longer than the default TTL, so that an outage ends the lease first. */
const startLimitMs = 20_000;

export interface StartOptions {
  readonly signal?: AbortSignal | undefined;
  /** Reports the timeout, which the loop of a job would take for a brief outage. */
  readonly report?: (error: QuorateError) => void;
}

/** Runs `calls`, which must use the signal. Rejects with `TIMED_OUT` at the limit. The caller then ends `lease`. */
export async function withStartLimit<Result>(
  clock: Clock,
  lease: Lease,
  { signal, report }: StartOptions,
  calls: (signal: AbortSignal) => Promise<Result>,
): Promise<Result> {
  using scope = new AbortScope(signal);
  scope.onEnd(clock.after(startLimitMs, () => scope.abort()));
  try {
    return await calls(scope.signal);
  } catch (error) {
    if (!scope.ended || signal?.aborted || !(error instanceof QuorateError)) throw error;
    const message =
      `The work under lease ${JSON.stringify(lease.name)} cannot start, because the cluster has not answered a call ` +
      `within ${startLimitMs} ms. Run "quorate status". If it shows no cause, check this process's network.`;
    const timeout = new QuorateError("TIMED_OUT", message, { retryable: true, outcome: error.outcome });
    report?.(timeout);
    throw timeout;
  }
}
