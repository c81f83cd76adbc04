import { type Clock, QuorateError } from "@quorate/raft";
import type { Election, Leader } from "./election.ts";
import { pauseFor } from "./pause.ts";

const pauseMs = 1_000;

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
export function tellNewLeaders(
  clock: Clock,
  election: Pick<Election, "observe">,
  tell: ((leader: Leader) => unknown) | undefined,
): NewLeaders {
  const stopped = new AbortController();
  const failed = new AbortController();
  const failures: unknown[] = [];
  let allSettled: Promise<unknown> = Promise.resolve();
  const follow = (what: Promise<unknown>): void => {
    const settled = what.catch((error: unknown) => {
      failures.push(error);
      stopped.abort();
      failed.abort(error);
    });
    allSettled = Promise.all([allSettled, settled]);
  };
  if (tell !== undefined) {
    const heard = onlyNew((leader) => {
      if (!stopped.signal.aborted) follow(Promise.resolve(leader).then(tell));
    });
    follow(observe(clock, election, stopped.signal, heard));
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

function onlyNew(tell: (leader: Leader) => void): (leader: Leader | undefined) => void {
  let last: Leader | undefined;
  return (leader) => {
    // Terms start again in a cluster that was bootstrapped with empty disks, so a lower term is also new.
    if (leader === undefined || (leader.term === last?.term && leader.candidate === last.candidate)) return;
    last = leader;
    tell(leader);
  };
}

async function observe(
  clock: Clock,
  election: Pick<Election, "observe">,
  signal: AbortSignal,
  heard: (leader: Leader | undefined) => void,
): Promise<void> {
  while (!signal.aborted) {
    try {
      for await (const leader of election.observe({ signal })) heard(leader);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      // The campaign gets the same error and reports it.
      if (!error.retryable) return;
    }
    await pauseFor(clock, pauseMs, signal);
  }
}
