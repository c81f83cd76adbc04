/** Capped exponential backoff, with jitter so that clients and nodes do not all retry at once. */
import type { Cancel, Clock, Random } from "./ports.ts";
import { sleep } from "./waiting.ts";

export interface Backoff {
  readonly firstMs: number;
  /** Default: 2. */
  readonly factor?: number;
  readonly capMs: number;
}

/**
 * Returns the delay before retry number `tries` (from 0), jittered to 50-100% of its full value. Without `random`,
 * returns the full value. That suits a local resource, for which no other process is retrying in step.
 */
export function backoffMs(random: Random | undefined, backoff: Backoff, tries: number): number {
  const { firstMs, factor = 2, capMs } = backoff;
  const fullMs = Math.min(capMs, firstMs * factor ** Math.min(tries, 64));
  return random === undefined ? fullMs : fullMs * (0.5 + random.uint32() / 2 ** 33);
}

export interface RetryPorts {
  readonly clock: Pick<Clock, "after">;
  /** The source of jitter. See `backoffMs`. */
  readonly random?: Random | undefined;
  /** Keeps the process alive during each delay, until the returned function is called. */
  readonly hold?: (() => Cancel) | undefined;
}

export interface RetryPolicy {
  readonly backoff: Backoff;
  /** Ends the current delay, and makes the next failure final. The attempt decides how to report the abort. */
  readonly signal?: AbortSignal | undefined;
  /** Called after each failure, with the number of earlier failures. May throw a more specific error. */
  shouldRetry(error: unknown, tries: number): boolean;
}

/** Repeats `attempt` until it succeeds. Rejects with the first error that `policy` does not retry. */
export async function retry<T>(
  { clock, random, hold }: RetryPorts,
  { backoff, signal, shouldRetry }: RetryPolicy,
  attempt: () => Promise<T>,
): Promise<T> {
  for (let tries = 0; ; tries += 1) {
    try {
      return await attempt();
    } catch (error) {
      if (!shouldRetry(error, tries) || signal?.aborted) throw error;
    }
    // An attempt can fail without any I/O, so retrying without a delay would starve the event loop.
    await sleep(clock, backoffMs(random, backoff, tries), signal).finally(hold?.());
  }
}
