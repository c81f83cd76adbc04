/**
 * Advances the key clock, the replicated clock that times keys and messages (see `mvcc/keyTimers.ts`). One log
 * entry can start only a limited number of timers, and expire only a limited number of keys. If work remains, the
 * leader proposes another entry.
 */

import { type CommandOf, maxBatchedItems, maxPageBytes } from "@quorate/protocol";
import { writePair } from "./keys/writes.ts";
import { downMsOf, firstDueMs, firstTimer, setKeyTimer } from "./mvcc/keyTimers.ts";
import { bytesOfPair } from "./mvcc/pairRecord.ts";
import { endDelays, endMessageTimer, startMessageTimer } from "./queue/handlers.ts";
import type { ApplyContext, StoreState } from "./state/store.ts";

/**
 * Returns the reading that counts an outage, which has lasted from the previous reading until now. The present time is
 * from `earliestMs` to `latestMs`. Repeat it while `hasTimerBacklog`.
 */
export function outageReading(
  { keyTimers, revision }: Pick<StoreState, "keyTimers" | "revision">,
  leaderTerm: number,
  { earliestMs, latestMs }: { readonly earliestMs: number; readonly latestMs: number },
): CommandOf<"advanceKeyClock"> {
  // The deadline 0 means that a timer has not started, so no timer could be due at 0.
  const clockMs = Math.max(1, keyTimers.clockMs);
  return {
    kind: "advanceKeyClock",
    leaderTerm,
    clockMs,
    revision,
    wallMs: latestMs,
    downUntilMs: earliestMs,
  };
}

/** Returns true if a timer is due at `clockMs`, or was set up to `revision` and has not started. */
export function hasTimerBacklog(
  { keyTimers }: Pick<StoreState, "keyTimers">,
  revision: number,
  clockMs: number = keyTimers.clockMs,
): boolean {
  const canStart = (keyTimers.pending.minKey()?.revision ?? Infinity) <= revision;
  return canStart || firstDueMs(keyTimers) <= clockMs;
}

export function advanceKeyClock(
  context: ApplyContext,
  { leaderTerm, clockMs, revision, wallMs = 0, downUntilMs = 0 }: CommandOf<"advanceKeyClock">,
): void {
  const { keyTimers } = context.state;
  // Ignore a reading from an earlier term, because it may be ahead of the current leader's key clock.
  if (leaderTerm !== context.term || clockMs < keyTimers.clockMs) return;
  keyTimers.downMs += Math.max(0, elapsedMs(keyTimers.wallMs, downUntilMs) - (clockMs - keyTimers.clockMs));
  keyTimers.clockMs = clockMs;
  keyTimers.wallMs = wallMs;
  startTimers(context, revision, downUntilMs);
  expireKeys(context);
  endDelays(context);
}

/** Returns 0 if the start is unknown. */
function elapsedMs(fromMs: number | undefined, untilMs: number): number {
  return fromMs ? Math.max(0, untilMs - fromMs) : 0;
}

function startTimers(context: ApplyContext, throughRevision: number, downUntilMs: number): void {
  const { state } = context;
  const { pending, clockMs } = state.keyTimers;
  for (let count = 0, bytes = 0; count < maxBatchedItems && bytes < maxPageBytes; count += 1) {
    const timer = pending.minKey();
    if (timer === undefined || timer.revision > throughRevision) return;
    bytes += timer.key.length;
    // Add 1 ms, because clock readings are rounded down.
    const startMs = clockMs + downMsOf(state.keyTimers, timer) + 1;
    if ("id" in timer) {
      startMessageTimer(context, { ...timer, dueMs: startMs + timer.ttlMs });
      continue;
    }
    const dueMs = Math.max(1, startMs + timer.expiry.ttlMs - elapsedMs(timer.writtenMs, downUntilMs));
    setKeyTimer(state, timer.key, { ...timer, dueMs, writtenMs: undefined });
  }
}

function expireKeys(context: ApplyContext): void {
  const { pairs, keyTimers } = context.state;
  for (let count = 0, bytes = 0; count < maxBatchedItems && bytes < maxPageBytes; count += 1) {
    const timer = firstTimer(keyTimers);
    if (timer === undefined || timer.dueMs > keyTimers.clockMs + downMsOf(keyTimers, timer)) return;
    if ("id" in timer) {
      endMessageTimer(context, timer);
      continue;
    }
    const before = pairs.record(timer.key);
    if (before === undefined) return;
    bytes += bytesOfPair(before);
    writePair(context, { key: before.key, before, put: undefined });
  }
}
