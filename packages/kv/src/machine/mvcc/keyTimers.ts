/**
 * The timers of keys that have a TTL, and of messages.
 *
 * Deadlines refer to a replicated clock for key TTLs, called the key clock. Each leader measures the elapsed time and
 * advances the key clock by that amount in a log entry. That one entry records the progress of all timers. The key
 * clock never runs faster than the leaders' monotonic clocks.
 *
 * The last logged reading of the key clock can be much older than a write, so counting the TTL from that reading would
 * expire the key early. A timer therefore starts at the first reading that was taken after the write.
 *
 * The key clock stands still during an outage. From cluster version 2, the next leader adds the outage to `downMs`,
 * which only the keys of applications count. For messages and the records of recipes, a late end is the safe one.
 */
import { type ByteString, type KeyExpiry, recipeRoot } from "@quorate/protocol";
import { createKeyMap, createOrderedMap, type OrderedMap } from "../orderedMap.ts";
import { countKeyBytes, type KeyBytes } from "./keyBytes.ts";

export interface KeyTimer {
  readonly key: ByteString;
  readonly expiry: KeyExpiry;
  /** The revision of the write that set the TTL. */
  readonly revision: number;
  /** The deadline on the key clock plus `downMsOf`, or 0 if the timer has not started. */
  readonly dueMs: number;
  /** A Unix time that is not before the write. Set until the timer starts, if it counts outages. */
  readonly writtenMs?: number | undefined;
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
  /** A Unix time that is not before that reading, or 0 if it is unknown. */
  wallMs: number;
  /** The total length of all outages. */
  downMs: number;
  readonly byKey: OrderedMap<ByteString, KeyTimer>;
  /** The timers that have not started, oldest first. */
  readonly pending: OrderedMap<Timer, undefined>;
  /** The timers that have started and count outages, earliest deadline first. */
  readonly running: OrderedMap<Timer, undefined>;
  /** The other timers that have started, earliest deadline first. */
  readonly runningRecords: OrderedMap<Timer, undefined>;
}

interface Store extends KeyBytes {
  readonly keyTimers: KeyTimers;
}

const timerOverheadBytes = 128;

export function createKeyTimers(): KeyTimers {
  return {
    clockMs: 0,
    wallMs: 0,
    downMs: 0,
    byKey: createKeyMap(),
    pending: createOrderedMap(compareTimers),
    running: createOrderedMap(compareTimers),
    runningRecords: createOrderedMap(compareTimers),
  };
}

export function keyTimersView({ byKey, pending, running, runningRecords, ...times }: KeyTimers): KeyTimers {
  return {
    ...times,
    byKey: byKey.clone(),
    pending: pending.clone(),
    running: running.clone(),
    runningRecords: runningRecords.clone(),
  };
}

export function countsOutages(timer: Pick<Timer, "key">): boolean {
  return !("id" in timer || timer.key.startsWith(recipeRoot));
}

/** Returns by how much the clock of a timer is ahead of the key clock. */
export function downMsOf({ downMs }: KeyTimers, timer: Timer): number {
  return countsOutages(timer) ? downMs : 0;
}

/** Returns the map that a timer belongs in. */
export function timersOf(
  { pending, running, runningRecords }: KeyTimers,
  timer: Timer,
): KeyTimers["pending"] {
  if (timer.dueMs === 0) return pending;
  return countsOutages(timer) ? running : runningRecords;
}

/** Returns the running timer that ends first. */
export function firstTimer({ running, runningRecords, downMs }: KeyTimers): Timer | undefined {
  const key = running.minKey();
  const record = runningRecords.minKey();
  if (key === undefined || record === undefined) return key ?? record;
  return (key.dueMs - downMs - record.dueMs || breakTie(key, record)) < 0 ? key : record;
}

/** Returns the end of `firstTimer` on the key clock, or `Infinity`. */
export function firstDueMs(keyTimers: KeyTimers): number {
  const timer = firstTimer(keyTimers);
  return timer === undefined ? Infinity : timer.dueMs - downMsOf(keyTimers, timer);
}

function compareTimers(a: Timer, b: Timer): number {
  return a.dueMs - b.dueMs || breakTie(a, b);
}

function breakTie(a: Timer, b: Timer): number {
  const byId = ("id" in a ? a.id : 0) - ("id" in b ? b.id : 0);
  return a.revision - b.revision || byId || (a.key < b.key ? -1 : a.key > b.key ? 1 : 0);
}

/** Returns how many bytes of the quota a key's TTL uses. */
export function bytesOfTimer(key: ByteString, expiry: KeyExpiry | undefined): number {
  return expiry === undefined ? 0 : timerOverheadBytes + key.length;
}

/** Replaces or removes the timer of a key, and updates the store size. */
export function setKeyTimer(store: Store, key: ByteString, timer: KeyTimer | undefined): void {
  const { byKey } = store.keyTimers;
  const before = byKey.get(key);
  if (before === timer) return;
  countKeyBytes(store, key, bytesOfTimer(key, timer?.expiry) - bytesOfTimer(key, before?.expiry));
  if (before !== undefined) timersOf(store.keyTimers, before).delete(before);
  if (timer === undefined) byKey.delete(key);
  else {
    byKey.set(key, timer);
    timersOf(store.keyTimers, timer).set(timer, undefined);
  }
}
