/** Runs the application's work once. An attempt ends even if the work hangs or ignores its signal. */
import { AbortScope, QuorateError, within, withTimeout } from "@quorate/base";
import type { HealthMonitor } from "../healthCheck.ts";
import type { SupervisedTask } from "./supervisor.ts";

export const defaultStopTimeoutMs = 10_000;
const maxErrorChars = 500;

export interface AttemptOptions {
  /** These interrupt the work, as `task.interrupted` does. */
  readonly signals?: readonly (AbortSignal | undefined)[];
  /** The attempt fails with `TIMED_OUT` after this time. Default: no limit. */
  readonly timeoutMs?: number | undefined;
  /** The attempt fails with `UNHEALTHY` if this check fails. */
  readonly health?: HealthMonitor | undefined;
  /** How long the work may continue after its signal has aborted. Default: 10,000. */
  readonly stopTimeoutMs?: number | undefined;
}

export type AttemptEnd<Result> = (
  | { readonly kind: "done"; readonly result: Result }
  /** The work threw, timed out or became unhealthy. */
  | { readonly kind: "failed"; readonly error: unknown }
  /** A signal aborted, and the work did not return. `error` is what the work threw, if it did. */
  | { readonly kind: "interrupted"; readonly error: unknown }
) & {
  /** The work is still running. The caller must end its lease or delivery, so that the work's writes are fenced. */
  readonly isAbandoned: boolean;
};

/** Never rejects. Work that is slow to stop is a problem of `task` until it settles. The caller reports failures. */
export function runAttempt<Result, Context>(
  task: SupervisedTask<Context>,
  options: AttemptOptions,
  work: (signal: AbortSignal) => Result | Promise<Result>,
): Promise<AttemptEnd<Result>> {
  return runScopedAttempt(task, options, (scope) => work(scope.signal));
}

/** Like `runAttempt`, but creates no signal unless the work reads it. A signal costs more than a short job. */
export async function runScopedAttempt<Result, Context>(
  task: SupervisedTask<Context>,
  { signals = [], timeoutMs, health, stopTimeoutMs = defaultStopTimeoutMs }: AttemptOptions,
  work: (scope: AbortScope) => Result | Promise<Result>,
): Promise<AttemptEnd<Result>> {
  const { clock, subject } = task;
  using scope = new AbortScope(task.interrupted, ...signals);
  if (scope.ended) return { kind: "interrupted", error: undefined, isAbandoned: false };
  let failure: QuorateError | undefined;
  const fail = (code: "TIMED_OUT" | "UNHEALTHY", what: string): void => {
    if (scope.ended) return;
    failure = new QuorateError(code, `The work of the ${subject} ${what}.`, { outcome: "unknown" });
    scope.abort(failure);
  };
  if (timeoutMs !== undefined && timeoutMs < Infinity) {
    const expire = (): void => fail("TIMED_OUT", `did not finish within ${timeoutMs} ms`);
    scope.onEnd(clock.after(timeoutMs, expire));
  }
  void health?.until("unhealthy", scope.signal).then(() => fail("UNHEALTHY", "failed its health check"));
  using _attempt = task.trackAttempt();
  const running = (async () => work(scope))().then(
    (result) => ({ result }),
    (error: unknown) => ({ error }),
  );
  // A `close()` that stops waiting does not shorten this wait, so that running work keeps its lease.
  let end = (await within(running, scope)) ?? (await withTimeout(clock, stopTimeoutMs / 2, running));
  if (end === undefined) {
    const message = "The work is still running after its signal aborted. Restart this process to stop it.";
    task.setProblem(running, new QuorateError("TIMED_OUT", message, { outcome: "unknown" }));
    void running.then(() => task.clearProblem(running));
    end = await withTimeout(clock, stopTimeoutMs / 2, running);
  }
  const isAbandoned = end === undefined;
  // Work often returns early when its signal aborts, so a result after a timeout does not mean success.
  if (failure !== undefined) return { kind: "failed", error: failure, isAbandoned };
  if (end !== undefined && "result" in end) return { kind: "done", result: end.result, isAbandoned };
  return { kind: scope.ended ? "interrupted" : "failed", error: end?.error, isAbandoned };
}

/** Converts an error to at most 500 characters that can be stored. Work may throw any kind of value. */
export function failureText(error: unknown): string {
  try {
    return String(error)
      .slice(0, maxErrorChars)
      .replace(/\p{Surrogate}/gu, "\ufffd");
  } catch {
    return "The work threw a value that cannot be converted to text.";
  }
}
