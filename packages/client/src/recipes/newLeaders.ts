import { type Clock, QuorateError } from "@quorate/raft";
import type { Election, Leader } from "./election.ts";
import { pauseFor } from "./pause.ts";

const observeRetryMs = 1_000;

export interface NewLeaders {
  /** Aborts with the first failure. */
  readonly failed: AbortSignal;
  /** Stops notifications, waits for running callbacks, and returns their errors. Never rejects. */
  end(): Promise<readonly unknown[]>;
}

/**
 * Calls `listener` once for each new leader, in term order, and retries through outages. Notifications stop
 * when the listener fails. Without a listener, no requests are sent.
 */
export function watchNewLeaders(
  clock: Clock,
  election: Pick<Election, "observe">,
  listener: ((leader: Leader) => unknown) | undefined,
): NewLeaders {
  const stopped = new AbortController();
  const failed = new AbortController();
  const failures: unknown[] = [];
  let allSettled: Promise<unknown> = Promise.resolve();
  const follow = (promise: Promise<unknown>): void => {
    const settled = promise.catch((error: unknown) => {
      failures.push(error);
      stopped.abort();
      failed.abort(error);
    });
    allSettled = Promise.all([allSettled, settled]);
  };
  if (listener !== undefined) {
    const onLeader = onlyNew((leader) => {
      if (!stopped.signal.aborted) follow(Promise.resolve(leader).then(listener));
    });
    follow(observeWithRetry(clock, election, stopped.signal, onLeader));
  }
  return {
    failed: failed.signal,
    end: async () => {
      stopped.abort();
      await allSettled;
      return failures;
    },
  };
}

function onlyNew(listener: (leader: Leader) => void): (leader: Leader | undefined) => void {
  let last: Leader | undefined;
  return (leader) => {
    // Terms start again in a cluster that was bootstrapped with empty disks, so a lower term is also new.
    if (leader === undefined || (leader.term === last?.term && leader.candidate === last.candidate)) return;
    last = leader;
    listener(leader);
  };
}

async function observeWithRetry(
  clock: Clock,
  election: Pick<Election, "observe">,
  signal: AbortSignal,
  onLeader: (leader: Leader | undefined) => void,
): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const leader of election.observe({ signal })) onLeader(leader);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      // The campaign gets the same error and reports it.
      if (!error.retryable) return;
    }
    await pauseFor(clock, observeRetryMs, signal);
  }
}
