/** The records of leaders, shards and waiting work. */
import { isRecord } from "@quorate/base/pure";
import { recipeKey } from "./recipeKeys.ts";

/**
 * Returns the random delay of the work `id`, from 0 to `limitMs`. Queues apply this function too, so it is frozen with
 * the cluster version.
 *
 * A crash hits all work in its process. Every second delay reverses the order of the one before, so innocent work
 * starts after the culprit at least once, and does not reach its crash limit with it.
 */
export function crashDelayMs(id: string, crashesInRow: number, limitMs: number): number {
  let hash = crashesInRow >> 1;
  // The padding spreads ids that differ only in their last character.
  for (const char of `${id}...`) hash = Math.imul(hash ^ (hash >>> 15) ^ char.charCodeAt(0), 0x85ebca6b);
  const share = ((crashesInRow % 2 === 0 ? hash : ~hash) >>> 0) / 2 ** 32;
  return Math.ceil(share * limitMs);
}

/** Returns the item of `limitsMs` for the latest of `crashesInRow`, which is at least 1. The last item repeats. */
export function crashDelayLimitMs(limitsMs: readonly number[], crashesInRow: number): number {
  return limitsMs[Math.min(crashesInRow, limitsMs.length) - 1] ?? 0;
}

export const waitsPrefix: string = recipeKey("wait", "");

/**
 * The value of the key `waitsPrefix + JOB`, which exists while crashed work waits. JOB is the name of the job's
 * lease, or the key prefix of its queue.
 */
export type Wait = {
  /** The work waits for a missing voter, for the last attempt of other work, or for its random delay. */
  readonly reason: "voter" | "lastChance" | "delay";
  readonly crashesInRow: number;
  /** When the wait ends at the latest, in Unix milliseconds. */
  readonly untilMs: number;
};

/** Accepts any value, because any client with write access can overwrite the key. */
export function waitIn(value: unknown): Wait | undefined {
  if (!isRecord(value)) return undefined;
  const { reason, crashesInRow, untilMs } = value as unknown as Wait;
  const isValid =
    ["voter", "lastChance", "delay"].includes(reason) && [crashesInRow, untilMs].every(Number.isFinite);
  return isValid ? { reason, crashesInRow, untilMs } : undefined;
}

export const attemptsPrefix: string = recipeKey("attempts", "");

/** The value of the key `attemptsPrefix + LEASE`. The key is deleted when an attempt has run for a minute. */
export type Attempts = {
  /** The lease term of the attempt that has recorded no end yet, or 0. */
  readonly term: number;
  readonly failures: number;
  /** The crashes in a row. */
  readonly crashes: number;
  /** The lease term of the latest attempt that crashed, or 0. */
  readonly crashedTerm: number;
  /** Why the latest attempt failed or crashed, or "". */
  readonly reason: string;
};

export const noAttempts: Attempts = { term: 0, failures: 0, crashes: 0, crashedTerm: 0, reason: "" };

/** Accepts any value, because any client with write access can overwrite the key. */
export function attemptsIn(value: unknown): Attempts {
  const hasFields =
    isRecord(value) && Object.entries(noAttempts).every(([key, each]) => typeof value[key] === typeof each);
  return hasFields && isConsistent(value as Attempts) ? (value as Attempts) : noAttempts;
}

/** Returns true if each number is a count or a term, and an attempt that has crashed is counted. */
export function isConsistent({ term, failures, crashes, crashedTerm }: Attempts): boolean {
  const areWhole = [term, failures, crashes, crashedTerm].every(
    (each) => Number.isInteger(each) && each >= 0,
  );
  return areWhole && (crashedTerm === 0 || crashes > 0);
}

/** The record of a shard set. It is stored with `total` and `keys` first, so that a node can parse only its start. */
export type Assignment = {
  /** The shard keys, sorted. */
  readonly keys: readonly string[];
  /** The worker id for each key, or 0 if every worker has reached its `concurrency`. */
  readonly owners: readonly number[];
  /** For each key, the worker that runs the shard because the work failed on its owner, or 0. */
  readonly substitutes: readonly number[];
  /** True until the keys are changed. */
  readonly isInitial: boolean;
  /** True once `addKeys` has added a key. */
  readonly hasAddedKeys?: boolean;
  /** True if `addKeys` has created the set, until a worker adds those of its option `keys`. */
  readonly lacksInitialKeys?: boolean;
};

/** Matches the number of shards of a stored assignment, and its first 64 keys as JSON strings. */
export const assignmentHead: RegExp = /^\{"total":(\d{1,9}),"keys":\[((?:,?"(?:[^"\\]|\\.)*"){0,64})/;
