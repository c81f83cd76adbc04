/**
 * Advances the key clock, the replicated clock that times keys and messages (see `mvcc/keyTimers.ts`). One log
 * entry can start only a limited number of timers, and expire only a limited number of keys. If work remains, the
 * leader proposes another entry.
 */

import { type CommandOf, maxBatchedItems, maxPageBytes } from "@quorate/protocol";
import { writePair } from "./kv.ts";
import { setKeyTimer } from "./mvcc/keyTimers.ts";
import { bytesOfPair } from "./mvcc/pairRecord.ts";
import { endDelays, endMessageTimer, startMessageTimer } from "./queue/handlers.ts";
import type { ApplyContext } from "./state.ts";

export function advanceKeyClock(
  context: ApplyContext,
  { leaderTerm, clockMs, revision }: CommandOf<"advanceKeyClock">,
): void {
  const { keyTimers } = context.state;
  // Ignore a reading from an earlier term, because it may be ahead of the current leader's key clock.
  if (leaderTerm !== context.term || clockMs < keyTimers.clockMs) return;
  keyTimers.clockMs = clockMs;
  startTimers(context, revision);
  expireKeys(context);
  endDelays(context);
}

function startTimers(context: ApplyContext, throughRevision: number): void {
  const { state } = context;
  const { pending, clockMs } = state.keyTimers;
  for (let count = 0, bytes = 0; count < maxBatchedItems && bytes < maxPageBytes; count += 1) {
    const timer = pending.minKey();
    if (timer === undefined || timer.revision > throughRevision) return;
    bytes += timer.key.length;
    // Add 1 ms, because clock readings are rounded down.
    if ("id" in timer) startMessageTimer(context, { ...timer, dueMs: clockMs + timer.ttlMs + 1 });
    else setKeyTimer(state, timer.key, { ...timer, dueMs: clockMs + timer.expiry.ttlMs + 1 });
  }
}

function expireKeys(context: ApplyContext): void {
  const { pairs, keyTimers } = context.state;
  for (let count = 0, bytes = 0; count < maxBatchedItems && bytes < maxPageBytes; count += 1) {
    const timer = keyTimers.running.minKey();
    if (timer === undefined || timer.dueMs > keyTimers.clockMs) return;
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
