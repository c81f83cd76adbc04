/** Cancels and restarts the recipes that run in the background. */
import { type Backoff, backoffMs, QuorateError, sleep } from "@quorate/base";
import type { RecipePorts } from "./recipe.ts";

const restartBackoff: Backoff = { firstMs: 250, capMs: 250 };
const restartCodes: readonly string[] = ["LEASE_LOST", "QUOTA_EXCEEDED", "SESSION_ENDED", "STALE_TERM"];

/**
 * Repeats `body` until `signal` aborts or the client is closed, and keeps the process alive until then. Rejects if
 * `body` throws an error that cannot be fixed by retrying or by acquiring a new lease. That error is also emitted as a
 * process warning, because the application may not be awaiting the returned promise.
 */
export function keepRunning(
  ports: RecipePorts,
  subject: string,
  signal: AbortSignal,
  body: () => Promise<void>,
): Promise<void> {
  const done = repeat(ports, subject, signal, body).finally(ports.hold());
  done.catch((error: unknown) => {
    ports.logger.error({ error: String(error) }, `${subject} has stopped.`);
    process.emitWarning(`${subject} has stopped: ${error}`, { code: "QUORATE_RECIPE_STOPPED" });
  });
  return done;
}

async function repeat(
  { clock, logger, random }: RecipePorts,
  subject: string,
  signal: AbortSignal,
  body: () => Promise<void>,
): Promise<void> {
  while (!signal.aborted) {
    try {
      await body();
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      if (signal.aborted || (error.code === "CLOSED" && !error.retryable)) return;
      if (!error.retryable && !restartCodes.includes(error.code)) throw error;
      logger.warn({ error: String(error) }, `${subject} was interrupted and will continue.`);
    }
    await sleep(clock, backoffMs(random, restartBackoff, 0), signal);
  }
}
