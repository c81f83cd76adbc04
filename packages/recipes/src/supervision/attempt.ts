/** Runs the application's work once. An attempt ends even if the work hangs or ignores its signal. */
import { inspect } from "node:util";
import {
  AbortScope,
  backoffMs,
  errorText,
  propertiesOf,
  QuorateError,
  type Random,
  sleep,
  within,
  withTimeout,
  yieldTurn,
} from "@quorate/base";
import type { HealthMonitor } from "@quorate/client-base/internal";
import type { SupervisedTask } from "./task.ts";

export const defaultStopTimeoutMs = 10_000;
/** A signal to a process group can kill the command of the work before the handler of that signal calls `close()`. */
const signalDelayMs = 50;
const maxErrorChars = 500;
const maxErrors = 5;

export interface AttemptOptions {
  /** These interrupt the work, as `task.interrupted` does. */
  readonly signals?: readonly (AbortSignal | undefined)[];
  /** The attempt fails with `TIMED_OUT` after this time. Default: no limit. */
  readonly runTimeoutMs?: number | undefined;
  /** The attempt fails with `UNHEALTHY` if this check fails. */
  readonly health?: HealthMonitor | undefined;
  /** How long the work may continue after its signal has aborted. Default: 10,000. */
  readonly stopTimeoutMs?: number | undefined;
  /** See `Supervisor.lastChances`. */
  readonly isLastChance?: boolean;
  /** Refuses the writes of work that has timed out or is abandoned, although its lease may still be held. */
  readonly revoke?: (why: string) => void;
}

export type AttemptEnd<Result> = (
  | { readonly kind: "done"; readonly result: Result }
  /** The work threw, timed out or became unhealthy. */
  | { readonly kind: "failed"; readonly error: unknown }
  /** A signal aborted before the work ended. */
  | { readonly kind: "interrupted" }
  /** The work threw during a drain. The shutdown may have caused that, for example by closing a connection pool. */
  | { readonly kind: "interrupted"; readonly error: unknown }
) & {
  /** The work is still running. The caller must end its lease or delivery, so that the work's writes are fenced. */
  readonly isAbandoned: boolean;
};

/** Never rejects. Work that is slow to stop is a warning of `task` until it settles. The caller reports failures. */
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
  {
    signals = [],
    runTimeoutMs,
    health,
    stopTimeoutMs = defaultStopTimeoutMs,
    isLastChance = false,
    revoke,
  }: AttemptOptions,
  work: (scope: AbortScope) => Result | Promise<Result>,
): Promise<AttemptEnd<Result>> {
  const { clock, subject } = task;
  using scope = new AbortScope(task.interrupted, ...signals);
  if (scope.ended) return { kind: "interrupted", isAbandoned: false };
  let failure: QuorateError | undefined;
  const fail = (code: "TIMED_OUT" | "UNHEALTHY", what: string): void => {
    if (scope.ended) return;
    failure = new QuorateError(code, `The work of the ${subject} ${what}.`, { outcome: "unknown" });
    revoke?.(`the work ${what}`);
    scope.abort(failure);
  };
  if (runTimeoutMs !== undefined && runTimeoutMs < Infinity) {
    const expire = (): void => fail("TIMED_OUT", `did not finish within ${runTimeoutMs} ms`);
    scope.onEnd(clock.after(runTimeoutMs, expire));
  }
  void health?.until("unhealthy", scope.signal).then(() => fail("UNHEALTHY", "failed its health check"));
  using _attempt = task.trackAttempt(isLastChance);
  const running = (async () => work(scope))().then(
    (result) => ({ result }),
    (error: unknown) => ({ error }),
  );
  // A `close()` that stops waiting does not shorten this wait, so that running work keeps its lease.
  let end = (await within(running, scope)) ?? (await withTimeout(clock, stopTimeoutMs / 2, running));
  if (end === undefined) {
    const message = "The work is still running after its signal aborted. Restart this process to stop it.";
    task.setWarning(running, new QuorateError("TIMED_OUT", message, { outcome: "unknown" }));
    void running.then(() => task.clearProblem(running));
    end = await withTimeout(clock, stopTimeoutMs / 2, running);
  }
  const isAbandoned = end === undefined;
  if (isAbandoned) revoke?.("the work did not stop in time");
  // Work often returns early when its signal aborts, so a result after an abort does not mean success.
  if (failure !== undefined) return { kind: "failed", error: failure, isAbandoned };
  if (end === undefined || scope.ended) return { kind: "interrupted", isAbandoned };
  if ("result" in end) return { kind: "done", ...end, isAbandoned };
  if (await sleep(clock, signalDelayMs, task.stopping)) await yieldTurn(clock);
  return { kind: task.stopping.aborted ? "interrupted" : "failed", ...end, isAbandoned };
}

/** Returns the wait after a failure. It doubles up to `capMs`, unless `retryDelayMs` is already longer. */
export function retryWaitMs(
  random: Random | undefined,
  { retryDelayMs: firstMs = 1_000 }: { readonly retryDelayMs?: number },
  failures: number,
  capMs: number = 3_600_000,
): number {
  return Math.round(backoffMs(random, { firstMs, capMs: Math.max(firstMs, capMs) }, failures - 1));
}

/** Converts any thrown value to at most `room` characters, with its code, cause and inner errors. */
export function failureText(error: unknown, room: number = maxErrorChars): string {
  try {
    const errors = new Set([error]);
    for (const each of errors) {
      const { cause, errors: inner } = propertiesOf(each);
      for (const next of [cause, ...Object.values(typeof inner === "object" ? { ...inner } : {})]) {
        if (next && errors.size < maxErrors) errors.add(next);
      }
    }
    const parts = [...errors].map(describeError);
    // Shorten the longest parts, so that a long message does not hide its cause.
    for (let length = room; ; length -= 4) {
      const text = parts.map((part) => part.slice(0, length)).join("; caused by ");
      if (text.length <= room) return text.replace(/\p{Surrogate}/gu, "\ufffd");
    }
  } catch {
    return "The work threw a value that cannot be converted to text.";
  }
}

function describeError(error: unknown): string {
  const { name, code } = propertiesOf(error);
  const message =
    errorText(error) === String({}) ? inspect(error, { breakLength: Infinity }) : errorText(error);
  const label = [name, code !== undefined && `[${code}]`].filter(Boolean).join(" ");
  return [label, message].filter(Boolean).join(": ");
}
