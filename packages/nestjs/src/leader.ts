/** Runs a `@LeaderOnly()` method for as long as the application runs. */
import timers from "node:timers";
import type { Cluster, Lease } from "quorate";
import type { Work } from "./discovery.ts";
import { clusterLogger, logFailure } from "./logging.ts";

/** Without a pause, a short outage of the work's database would use up `maxAttempts`. */
const failurePauseMs = 1_000;
/** Without a pause, a method that releases its lease at once would run in a busy loop. */
const rejoinPauseMs = 1_000;
/** How long `close()` of a schedule or a queue worker waits beyond its timeout. */
const abandonAfterMs = 2_000;
const maxDelayMs = 2 ** 31 - 1;

export interface Running {
  close(options: { readonly timeoutMs: number }): Promise<void>;
}

/** Rejects if the name or an option is invalid. Otherwise, returns a function that starts the campaign. */
export async function prepareLeader(
  cluster: Cluster,
  { name, place, options, call }: Work & { readonly kind: "LeaderOnly" },
): Promise<() => Running> {
  const { maxAttempts, exitOnLossMs, exit, onError: given, ...electionOptions } = { ...options };
  const onError = given ?? ((error: unknown) => logFailure(`The election "${name}" failed`, error));
  const limits = { ...(maxAttempts === undefined ? {} : { maxAttempts }), exitOnLossMs, exit, onError };
  const election = cluster.election(name, electionOptions);
  // An aborted call checks its arguments and sends nothing.
  const signal = AbortSignal.abort();
  await Promise.all([
    election.campaign({ signal }).catch(ignoreAbort),
    election.lead(() => {}, { ...limits, signal }).catch(ignoreAbort),
  ]);

  const stopping = new AbortController();
  let shouldRejoin = false;
  async function term(lease: Lease): Promise<void> {
    const ending = new AbortController();
    for (const each of [lease.signal, lease.handoverSignal])
      void waitFor(each).then(() => ending.abort(each.reason));
    try {
      await call(lease, ending.signal);
      await waitFor(ending.signal);
    } catch (error) {
      shouldRejoin = true;
      await waitFor(ending.signal, failurePauseMs);
      throw error;
    } finally {
      // The pause is part of the term, because only a running `lead` keeps the process alive.
      if (lease.status === "released") await waitFor(stopping.signal, rejoinPauseMs);
    }
  }
  function report(error: unknown): void {
    (async () => onError(error))().catch((thrown) => logFailure(`The onError of ${place} failed`, thrown));
  }
  // `lead` retries and counts attempts by itself, but ends if the work throws or releases its lease.
  async function campaign(): Promise<void> {
    do {
      shouldRejoin = false;
      await election
        .lead(term, { ...limits, signal: stopping.signal })
        .then(() => {
          shouldRejoin = true;
        })
        .catch((error: unknown) => (stopping.signal.aborted ? ignoreAbort(error) : Promise.reject(error)))
        .catch(report);
    } while (shouldRejoin && !stopping.signal.aborted);
  }

  return () => {
    const ended = new AbortController();
    void campaign().then(() => ended.abort());
    return {
      async close({ timeoutMs }) {
        stopping.abort();
        await waitFor(ended.signal, timeoutMs + abandonAfterMs);
        if (!ended.signal.aborted) clusterLogger.warn({}, `${place} did not stop in time.`);
      },
    };
  };
}

function ignoreAbort(error: unknown): void {
  const { name, code } = Object(error) as { name?: unknown; code?: unknown };
  if (name !== "AbortError" && code !== "ABORTED") throw error;
}

/** Resolves when `signal` aborts, or after `ms`. */
function waitFor(signal: AbortSignal, ms?: number): Promise<void> {
  return new Promise((resolve) => {
    if (signal.aborted) return resolve();
    const timer = ms === undefined ? undefined : timers.setTimeout(end, Math.min(ms, maxDelayMs)).unref();
    function end(): void {
      timers.clearTimeout(timer);
      signal.removeEventListener("abort", end);
      resolve();
    }
    signal.addEventListener("abort", end);
  });
}
