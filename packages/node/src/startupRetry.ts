import { type Backoff, type ErrorCode, QuorateError, retry } from "@quorate/base";
import type { ClusterPorts } from "@quorate/client/internal";

interface StartupStep<Result> {
  /** What the step tries to do, such as "open the log". In an error message, this text comes after "waiting to". */
  readonly goal: string;
  /** The code of the temporary error after which `attempt` is retried. Any other error ends the wait. */
  readonly transient: ErrorCode;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  attempt(): Promise<Result>;
}

const backoff: Backoff = { firstMs: 250, capMs: 250 };

/**
 * Retries a startup step until a resource that the node needs, such as its address or directory, is available. If the
 * node failed at once, a service manager would restart it repeatedly and reach the restart limit within seconds.
 */
export function retryAtStartup<Result>(
  { clock, logger, hold }: Pick<ClusterPorts, "clock" | "logger" | "hold">,
  { goal, transient, timeoutMs, signal, attempt }: StartupStep<Result>,
): Promise<Result> {
  const deadlineMs = clock.nowMs() + timeoutMs;
  const throwIfAborted = (): void => {
    if (signal?.aborted) {
      throw new QuorateError("ABORTED", `Aborted while waiting to ${goal}.`, { cause: signal.reason });
    }
  };
  const shouldRetry = (error: unknown, tries: number): boolean => {
    if (!(error instanceof QuorateError && error.code === transient) || clock.nowMs() >= deadlineMs) {
      return false;
    }
    if (tries === 0) logger.warn({ err: error }, `${error.message} Retrying for ${timeoutMs} ms.`);
    throwIfAborted();
    return true;
  };
  return retry({ clock, hold }, { backoff, signal, shouldRetry }, () => {
    throwIfAborted();
    return attempt();
  });
}
