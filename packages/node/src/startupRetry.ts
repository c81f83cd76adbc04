import { type ErrorCode, QuorateError } from "@quorate/base";
import { type ClusterPorts, pauseFor } from "@quorate/client/internal";

interface StartupStep<Result> {
  /** What the step tries to do, such as "open the log". In an error message, this text comes after "waiting to". */
  readonly goal: string;
  /** The code of the temporary error after which `attempt` is retried. Any other error ends the wait. */
  readonly transient: ErrorCode;
  readonly timeoutMs: number;
  readonly signal: AbortSignal | undefined;
  attempt(): Promise<Result>;
}

const retryMs = 250;

/**
 * Retries a startup step until a resource that the node needs, such as its address or directory, is available. If the
 * node failed at once, a service manager would restart it repeatedly and reach the restart limit within seconds.
 */
export async function retryAtStartup<Result>(
  { clock, logger, hold }: Pick<ClusterPorts, "clock" | "logger" | "hold">,
  { goal, transient, timeoutMs, signal, attempt }: StartupStep<Result>,
): Promise<Result> {
  const deadlineMs = clock.nowMs() + timeoutMs;
  for (let tries = 0; signal?.aborted !== true; tries += 1) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof QuorateError && error.code === transient) || clock.nowMs() >= deadlineMs)
        throw error;
      if (tries === 0) logger.warn({ code: error.code }, `${error.message} Retrying for ${timeoutMs} ms.`);
    }
    const release = hold?.();
    await pauseFor(clock, retryMs, signal);
    release?.();
  }
  throw new QuorateError("ABORTED", `Aborted while waiting to ${goal}.`, { cause: signal.reason });
}
