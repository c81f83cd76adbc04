/**
 * Implements `cluster.once` with a lease and a record of the result. The lease fences every write to the record.
 *
 * Work that is recorded as done does not run again. Two processes never run the work at the same time, provided that
 * the work checks its lease. If a process dies after the work finishes but before the result is recorded, the work runs
 * again. The work should therefore pass an idempotency key to external services.
 *
 * An uncontended call takes a read and two log entries: the acquire with the "started" record, and the result with the
 * release.
 */

import { afterEffect, invalidArgument, QuorateError, requireFunction } from "@quorate/base";
import type { Json, Lease, RequestOptions } from "@quorate/client-base";
import { losslessJson, StaleTermError } from "@quorate/client-base/internal";
import { maxValueBytes, recipeKey } from "@quorate/protocol";
import type { OnceOptions, OnceResult, OnceValue } from "./api/recipes.ts";
import { isHeldByEnclosingRun, runDrained, runEnclosed } from "./lock.ts";
import { checkOptions } from "./options.ts";
import type { RecipePorts } from "./recipe.ts";
import { withStartLimit } from "./supervision/startLimit.ts";

const prefix = "quorate/once/";
/** The work may take longer than its result is kept, and the next attempt must still find its checkpoint. */
const minUnfinishedTtlMs = 7 * 86_400_000;

/**
 * The value stored under `prefix + key`. The "started" record is written before the work runs. If the store rejects the
 * result of the work, a "done" record is written in place of the result. The "done" record always fits in the quota,
 * because it is shorter than the "started" record that it replaces. A record that holds a result has no `state` field.
 */
type OnceRecord<Result> = { readonly state: "started" | "done" } | { readonly result: Result };

/** The record of one call. */
interface Target {
  readonly key: string;
  readonly record: string;
  readonly retention: { readonly ttlMs?: number };
  /** The retention of the "started" record. It must outlast the work, because it reserves space for the result. */
  readonly unfinished: { readonly ttlMs?: number };
}

/** The quota cannot reject a result of up to this size, because it is shorter than the record that it replaces. */
const reservedBytes = 128;
const startedRecord = { state: "started", room: " ".repeat(reservedBytes) } as const;

const resultRules = { name: "result", maxBytes: maxValueBytes - '{"result":}'.length };
const rejectedResultCodes: readonly string[] = ["INVALID_ARGUMENT", "TOO_LARGE", "QUOTA_EXCEEDED"];

/** `key` identifies the work, as in "charge/42/2026-11". The result is stored as JSON for later callers. */
export async function runOnce<Result extends OnceValue>(
  cluster: RecipePorts,
  key: string,
  work: (lease: Lease) => Result | Promise<Result>,
  options: OnceOptions,
): Promise<OnceResult<Result>> {
  const { retentionMs, ...request } = checkOptions("cluster.once", options);
  if (typeof key !== "string") {
    throw invalidArgument(`The key of once() must be a string, but has type ${typeof key}.`);
  }
  if (key === "") throw invalidArgument("The key of once() must not be empty.");
  requireFunction(work, "The work");
  const retention = retentionOf(retentionMs);
  const record = prefix + key;
  const checkpointTtlMs = retention.ttlMs && Math.max(retention.ttlMs, minUnfinishedTtlMs);
  const target: Target = { key, record, retention, unfinished: retentionOf(checkpointTtlMs ?? Infinity) };
  const before = await readResult<Result>(cluster, target, request);
  if (before !== undefined) return before;
  rejectNested(cluster, key);
  using early = new EarlyStart(cluster, target);
  return await runDrained(
    cluster,
    () => cluster.lease.acquire(record, request, { checkpointTtlMs, onRequest: () => early.send() }),
    async (held) => {
      if (!early.takeFor(held)) {
        const existing = await startFenced<Result>(cluster, target, held, request);
        if (existing !== undefined) return existing;
      }
      held.check();
      let result: Result;
      try {
        result = await runEnclosed(cluster, held, work);
      } catch (error) {
        // Ignore a failed delete, so that the caller gets the work's error. The next call overwrites the record.
        await Promise.allSettled([cluster.kv.delete(record, { fence: held, signal: held.signal })]);
        throw error;
      }
      try {
        const stored = await recordResult(cluster, target, held, result as Json);
        return { result: stored as Result, ran: true };
      } catch (error) {
        throw afterEffect(error, `The work ${JSON.stringify(key)} has run, but its result was not stored.`);
      }
    },
    {},
  );
}

async function readResult<Result>(
  { kv }: RecipePorts,
  { key, record }: Target,
  options: RequestOptions,
): Promise<OnceResult<Result> | undefined> {
  const found = (await kv.get(record, options))?.value as OnceRecord<Result> | undefined;
  if (found === undefined) return undefined;
  if (!("state" in found)) return { result: found.result, ran: false };
  if (found.state === "started") return undefined;
  throw new QuorateError(
    "RESULT_LOST",
    `The work ${JSON.stringify(key)} has already run, but its result could not be stored. ` +
      `To run it again, delete the key ${JSON.stringify(record)}.`,
    { outcome: "unknown" },
  );
}

/**
 * Writes the "started" record behind the acquire, before the term is known. The write needs no fence, because it
 * replaces no record, and because every holder ignores a "started" record of another call.
 */
class EarlyStart implements Disposable {
  readonly #ports: RecipePorts;
  readonly #target: Target;
  #clusterId: string | undefined;
  #writing: Promise<void> | undefined;
  /** 0 unless the record has been written. */
  #revision = 0;
  #isTaken = false;

  constructor(ports: RecipePorts, target: Target) {
    this.#ports = ports;
    this.#target = target;
  }

  send(): void {
    if (this.#writing !== undefined) return;
    const { kv, logger } = this.#ports;
    const { record, unfinished } = this.#target;
    this.#clusterId = kv.clusterId();
    this.#writing = kv.put(record, startedRecord, { ifAbsent: true, ...unfinished }).then(
      ({ revision }) => {
        this.#revision = revision;
      },
      // If the cause lasts, `startFenced` reports it.
      (error: unknown) => logger.debug({ record, err: error }, "Failed to start once() with its acquire."),
    );
  }

  /**
   * Returns true if the record was created after the grant, whose revision is its term. That proves that no earlier
   * holder has left a result.
   */
  takeFor({ term, clusterId }: Lease): boolean {
    this.#isTaken = this.#revision > term && clusterId === this.#clusterId;
    return this.#isTaken;
  }

  /** Deletes an unused record in the background. Otherwise a call that gives up waiting would use the quota. */
  [Symbol.dispose](): void {
    if (this.#isTaken) return;
    const { kv, logger } = this.#ports;
    const { record } = this.#target;
    this.#writing
      ?.then(async () => {
        if (this.#revision === 0 || kv.clusterId() !== this.#clusterId) return;
        await kv.delete(record, { ifRevision: this.#revision });
      })
      .catch((error: unknown) => logger.debug({ record, err: error }, "Left the record of once() in place."));
  }
}

/** Returns the result of an earlier holder, or else writes the "started" record. */
function startFenced<Result>(
  cluster: RecipePorts,
  target: Target,
  held: Lease,
  request: RequestOptions,
): Promise<OnceResult<Result> | undefined> {
  const { record, unfinished } = target;
  return withStartLimit(cluster.clock, held, request, async (signal) => {
    const read = () => readResult<Result>(cluster, target, { ...request, signal });
    const found = await (request.timeoutMs === undefined ? retryWhileHeld(held, read) : read());
    if (found === undefined) {
      await cluster.kv.put(record, startedRecord, { ...request, ...unfinished, signal, fence: held });
    }
    return found;
  });
}

/** No default is safe: a payment needs a limit, or the store fills, and a migration must never run again. */
function retentionOf(retentionMs: number | undefined): { readonly ttlMs?: number } {
  if (retentionMs === undefined) {
    throw invalidArgument(
      "once() requires the option retentionMs, which says how long the result is kept. Choose the longest time " +
        "after which a call can be repeated, as in { retentionMs: 7 * 86_400_000 }, or Infinity to keep it for ever.",
    );
  }
  return retentionMs === Infinity ? {} : { ttlMs: retentionMs };
}

function rejectNested(ports: RecipePorts, key: string): void {
  if (!isHeldByEnclosingRun(ports, prefix + key)) return;
  throw new QuorateError(
    "INVALID_STATE",
    `once(${JSON.stringify(key)}) was called from its own work, so it would wait for itself. ` +
      "Use a different key for the inner call.",
  );
}

/**
 * Stores the result, and returns it as later callers get it. Ignores the caller's signal and timeout, because
 * cancelling this write would make the work run again on the next call.
 */
async function recordResult(
  cluster: RecipePorts,
  { record, retention }: Target,
  lease: Lease,
  result: Json,
): Promise<Json> {
  // Delete the checkpoint. If the work runs again after the retention period, it must start from the beginning.
  const checkpoint = recipeKey("checkpoint", lease.name);
  const write = async (value: OnceRecord<Json>): Promise<void> => {
    // The option `fence` would nest the transaction, which costs much more than this condition.
    const { succeeded } = await cluster.kv.txn({
      if: [{ holds: lease }],
      then: [{ put: record, value, ...retention }, { delete: checkpoint }],
    });
    if (succeeded) return;
    throw new StaleTermError(lease.name, lease.term, undefined, "the lease is not held in that term");
  };
  lease.check();
  let isReserved = false;
  try {
    // The store would name the record in its error, and would advise bytes.
    const text = result === undefined ? "" : losslessJson(result, resultRules);
    const copy = result === undefined ? result : JSON.parse(text);
    isReserved = Buffer.byteLength(text) <= reservedBytes;
    // The lease must outlast a write that the quota may reject, because the "done" record needs its fence.
    const store = () => write({ result: copy });
    await (isReserved ? cluster.lease.releaseBehind(lease, store) : store());
    return copy;
  } catch (error) {
    if (!isReserved && error instanceof QuorateError && rejectedResultCodes.includes(error.code)) {
      await write({ state: "done" });
    }
    throw error;
  }
}

/**
 * Retries a read after each timeout, as long as the lease is valid. A write with the `fence` option is retried in this
 * way automatically, but reads do not have that option.
 */
export async function retryWhileHeld<T>(lease: Lease, read: () => Promise<T>): Promise<T> {
  for (;;) {
    try {
      return await read();
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code !== "TIMED_OUT") throw error;
      lease.check();
    }
  }
}
