/**
 * The timers of keys that have a TTL, and of messages.
 *
 * Deadlines refer to a replicated clock for key TTLs, called the key clock. Each leader measures the elapsed time and
 * advances the key clock by that amount in a log entry. That one entry records the progress of all timers. The key
 * clock never runs faster than the leaders' monotonic clocks.
 *
 * The last logged reading of the key clock can be much older than a write, so counting the TTL from that reading would
 * expire the key early. A timer therefore starts at the first reading that was taken after the write.
 */
import type { ByteString, KeyExpiry } from "@quorate/protocol";
import { createKeyMap, createOrderedMap, type OrderedMap } from "../orderedMap.ts";
import { countKeyBytes, type KeyBytes } from "./keyBytes.ts";

export interface KeyTimer {
  readonly key: ByteString;
  readonly expiry: KeyExpiry;
  /** The revision of the write that set the TTL. */
  readonly revision: number;
  /** The deadline on the key clock, or 0 if the timer has not started. */
  readonly dueMs: number;
}

/** The timer of the message `id` in the queue `key`. The message owns it (see `replaceMessage`). */
export interface MessageTimer extends Pick<KeyTimer, "key" | "revision" | "dueMs"> {
  readonly id: number;
  readonly ttlMs: number;
}

type Timer = KeyTimer | MessageTimer;

export interface KeyTimers {
  /** The last logged reading of the key clock. */
  clockMs: number;
  readonly byKey: OrderedMap<ByteString, KeyTimer>;
  /** The timers that have not started, oldest first. */
  readonly pending: OrderedMap<Timer, undefined>;
  /** The timers that have started, earliest deadline first. */
  readonly running: OrderedMap<Timer, undefined>;
}

interface Store extends KeyBytes {
  readonly keyTimers: KeyTimers;
}

const timerOverheadBytes = 128;

export function createKeyTimers(): KeyTimers {
  return {
    clockMs: 0,
    byKey: createKeyMap(),
    pending: createOrderedMap(compareTimers),
    running: createOrderedMap(compareTimers),
  };
}

export function keyTimersView({ clockMs, byKey, pending, running }: KeyTimers): KeyTimers {
  return { clockMs, byKey: byKey.clone(), pending: pending.clone(), running: running.clone() };
}

function compareTimers(a: Timer, b: Timer): number {
  const byId = ("id" in a ? a.id : 0) - ("id" in b ? b.id : 0);
  return a.dueMs - b.dueMs || a.revision - b.revision || byId || (a.key < b.key ? -1 : a.key > b.key ? 1 : 0);
}

/** Returns how many bytes of the quota a key's TTL uses. */
export function bytesOfTimer(key: ByteString, expiry: KeyExpiry | undefined): number {
  return expiry === undefined ? 0 : timerOverheadBytes + key.length;
}

/** Replaces or removes the timer of a key, and updates the store size. */
export function setKeyTimer(store: Store, key: ByteString, timer: KeyTimer | undefined): void {
  const { byKey, pending, running } = store.keyTimers;
  const before = byKey.get(key);
  if (before === timer) return;
  countKeyBytes(store, key, bytesOfTimer(key, timer?.expiry) - bytesOfTimer(key, before?.expiry));
  if (before !== undefined) (before.dueMs === 0 ? pending : running).delete(before);
  if (timer === undefined) byKey.delete(key);
  else {
    byKey.set(key, timer);
    (timer.dueMs === 0 ? pending : running).set(timer, undefined);
  }
}
