/**
 * Advances the key clock, which is the replicated clock that measures the TTLs of keys (see `keyTimers.ts`). One log
 * entry can start only a limited number of timers, and expire only a limited number of keys. If work remains, the
 * leader proposes another entry.
 */

import {
  type ByteString,
  type CommandOf,
  maxBatchedItems,
  maxPageBytes,
  mayWrite,
  recipeKey,
  recipeSeparator,
} from "@quorate/protocol";
import { denial } from "./access/permissions.ts";
import { type KeyTimer, setKeyTimer } from "./keyTimers.ts";
import { writePair } from "./kv.ts";
import { bytesOfPair, pairOf } from "./mvcc/pairRecord.ts";
import { endDelays, endMessageTimer, startMessageTimer } from "./queue/handlers.ts";
import type { ApplyContext, StoreState } from "./state.ts";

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

/**
 * Returns true if the user who set the key's `moveTo` no longer has write permission. The permission is required
 * because moving an expired value to the key `moveTo` is a write.
 */
function isForbiddenMove(state: StoreState, { key, user: id, expiry: { moveTo } }: KeyTimer): boolean {
  if (id === 0 || moveTo === undefined) return false;
  // A move within a queue is always allowed, so that delayed and in-flight messages are still delivered even if the
  // user who requested the move has been removed.
  const recipe = key.slice(0, key.indexOf(recipeSeparator) + 1);
  if (recipe.startsWith(recipeKey("queue", "")) && moveTo.startsWith(recipe)) return false;
  for (const user of state.access.users.values())
    if (user.id === id) return denial(state, user, [mayWrite(key), mayWrite(moveTo)]) !== undefined;
  return true;
}

function expireKeys(context: ApplyContext): void {
  const { pairs, keyTimers } = context.state;
  const written = new Set<ByteString>();
  for (let count = 0, bytes = 0; count + written.size < maxBatchedItems && bytes < maxPageBytes; ) {
    const timer = keyTimers.running.minKey();
    if (timer === undefined || timer.dueMs > keyTimers.clockMs) return;
    if ("id" in timer) {
      endMessageTimer(context, timer);
      count += 1;
      continue;
    }
    const before = pairs.record(timer.key);
    if (before === undefined) return;
    const { moveTo, movedTtlMs } = timer.expiry;
    // A revision may change a key only once, so this move waits for the next entry.
    if (moveTo !== undefined && written.has(moveTo)) return;
    written.add(before.key);
    bytes += bytesOfPair(before);
    if (isForbiddenMove(context.state, timer)) {
      // Keep the key and remove its timer, because revoking a permission must not cause data loss.
      setKeyTimer(context.state, before.key, undefined);
      continue;
    }
    writePair(context, { key: before.key, before, put: undefined });
    if (moveTo === undefined) continue;
    const { value, format } = pairOf(before);
    const replaced = pairs.record(moveTo);
    const expiry = movedTtlMs === undefined ? undefined : { ttlMs: movedTtlMs };
    writePair(context, { key: moveTo, before: replaced, put: { value, format, session: undefined, expiry } });
    written.add(moveTo);
    bytes += moveTo.length + value.length + (replaced?.value.length ?? 0);
  }
}
