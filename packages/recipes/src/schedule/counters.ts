/**
 * The rules of a schedule's counters. Any client with write access can overwrite the stored state, so the assertions
 * concern only what a runner derives from it.
 */
import { invariant } from "@quorate/base";
import type { StoredRun } from "@quorate/protocol";

export function checkCounters(run: StoredRun): void {
  const { attempts, failures, isRunning, retryAtMs } = run;
  invariant(attempts === failures + Number(isRunning), "each counted attempt has failed or is running", {
    run,
  });
  invariant(!isRunning || retryAtMs === null, "a running attempt does not wait for a retry", { run });
}

/** Returns `after`, which must be the same run as `before`, at most one attempt later. */
export function checkedStep(before: StoredRun, after: StoredRun): StoredRun {
  const hasFailed = after.failures !== before.failures;
  const hasCrashed = after.crashes !== before.crashes;
  const data = { before, after };
  invariant(!hasFailed || after.failures === before.failures + 1, "failures rise one by one", data);
  invariant(!hasCrashed || after.crashes === before.crashes + 1, "crashes rise one by one", data);
  invariant(!(hasFailed && hasCrashed), "an attempt fails or crashes, but not both", data);
  return after;
}
