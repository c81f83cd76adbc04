/**
 * The rule for crashes that all jobs share, and the records of leaders and shards.
 *
 * The replicated queue applies this rule too, so its numbers and formulas are frozen with the cluster version. To
 * change one, see "Adding a cluster version" in CONTRIBUTING.md.
 */
import { recipeKey } from "./recipeKeys.ts";

/** A run or a message fails after this many attempts that recorded no end. */
export const maxCrashes = 6;
/** The same limit as after a leader or a shard has thrown. */
export const maxCrashDelayMs = 30_000;
/** The longest time for which Kubernetes delays the restart of a container that keeps crashing. */
export const maxRestartDelayMs = 300_000;
/** Work that has run this long before its first crash moves at once. */
const firstVoterWaitMs = 10_000;
/** This many crashes in a row may be a coincidence. More are a crash loop. */
export const maxIncidentalCrashes = 2;

/** Returns true if one more crash would fail a run or a message. */
export function isLastChance(crashes: number): boolean {
  return crashes + 1 >= maxCrashes;
}

/**
 * Returns how long the work `id` waits after its latest crash. The first crash causes no delay. The limit then starts
 * at twice `baseMs`, and doubles up to `maxMs`.
 *
 * A crash hits all work in its process. Every second delay reverses the order of the one before, so innocent work
 * starts after the culprit at least once, and does not reach `maxCrashes` with it.
 */
export function crashDelayMs(
  id: string,
  crashes: number,
  baseMs: number,
  maxMs: number = maxCrashDelayMs,
): number {
  if (crashes < 2) return 0;
  let hash = crashes >> 1;
  // The padding spreads ids that differ only in their last character.
  for (const char of `${id}...`) hash = Math.imul(hash ^ (hash >>> 15) ^ char.charCodeAt(0), 0x85ebca6b);
  const share = ((crashes % 2 === 0 ? hash : ~hash) >>> 0) / 2 ** 32;
  return Math.ceil(share * Math.min(maxMs, baseMs * 2 ** (crashes - 1)));
}

/**
 * Returns how much longer work stays away from a voter that the quorum needs because another voter is down. The work
 * may have killed that one. `elapsedMs` is the time since the start of the attempt that crashed. It is negative if that
 * attempt's clock was ahead.
 */
export function voterWaitMs(crashes: number, elapsedMs: number): number {
  if (crashes === 0) return 0;
  const shortMs = crashes === 1 ? firstVoterWaitMs : maxCrashDelayMs;
  return Math.max(
    0,
    (crashes > maxIncidentalCrashes ? 2 * maxRestartDelayMs : shortMs) - Math.abs(elapsedMs),
  );
}

export const attemptsPrefix: string = recipeKey("attempts", "");

/** The value of the key `attemptsPrefix + LEASE`. The key is deleted when an attempt has run for five minutes. */
export type Attempts = {
  /** The lease term of the attempt that has recorded no end yet, or 0. */
  readonly term: number;
  /** When the latest attempt started, in Unix milliseconds, or 0 if it has ended without a crash. */
  readonly startedMs: number;
  readonly failures: number;
  readonly crashes: number;
  /** The lease term of the latest attempt that crashed, or 0. */
  readonly crashedTerm: number;
  /** Why the latest attempt failed or crashed, or "" if an attempt has run for a minute since. */
  readonly reason: string;
};

/** Accepts any value, because any client with write access can overwrite the key. */
export function attemptsIn(value: unknown): Attempts {
  const none: Attempts = { term: 0, startedMs: 0, failures: 0, crashes: 0, crashedTerm: 0, reason: "" };
  const isValid = Object.entries(none).every(([key, each]) => typeof Object(value)[key] === typeof each);
  return isValid ? (value as Attempts) : none;
}

/** The record of a shard set. It is stored with `total` and `keys` first, so that a node can parse only its start. */
export type Assignment = {
  /** The shard keys, sorted. */
  readonly keys: readonly string[];
  /** The worker id for each key, or 0 if every worker has reached its `concurrency`. */
  readonly owners: readonly number[];
  /** For each key, the worker that runs the shard because the work failed on its owner, or 0. */
  readonly substitutes: readonly number[];
  /** True until `setKeys` is called. */
  readonly isInitial: boolean;
};

/** Matches the number of shards of a stored assignment, and its first 64 keys as JSON strings. */
export const assignmentHead: RegExp = /^\{"total":(\d{1,9}),"keys":\[((?:,?"(?:[^"\\]|\\.)*"){0,64})/;
