const firstDelayMs = 100;
const delayMaxMs = 5_000;

/** The restart backoff resets after a node has run for this long. */
export const stableAfterMs = 10_000;

/** Exponential backoff. `attempt` starts at 1. */
export function restartDelayMs(attempt: number): number {
  return Math.min(delayMaxMs, firstDelayMs * 2 ** Math.min(attempt - 1, 16));
}
