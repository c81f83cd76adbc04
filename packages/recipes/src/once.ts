/**
 * Implements `cluster.once` with a lease and a record of the result. The lease fences every write to the record.
 *
 * Work that is recorded as done does not run again. Two processes never run the work at the same time, provided that
 * the work checks its lease. If a process dies after the work finishes but before the result is recorded, the work runs
 * again. The work should therefore pass an idempotency key to external services.
 */

import { afterEffect, invalidArgument, QuorateError, requireFunction } from "@quorate/base";
import type { Json, Lease } from "@quorate/client-base";
import { losslessJson } from "@quorate/client-base/internal";
import { maxRequestTimeoutMs, maxValueBytes, recipeKey } from "@quorate/protocol";
import type { OnceOptions, OnceResult, OnceValue } from "./api/recipes.ts";
import type { RecipeHost } from "./host.ts";
import { isHeldByEnclosingRun, runDrained, runEnclosed } from "./lock.ts";
import { checkOptions } from "./options.ts";
import type { RecipePorts } from "./recipe.ts";
import { withStartLimit } from "./supervision/startLimit.ts";

const prefix = "quorate/once/";
/** The work may take longer than its result is kept, and the next attempt must still find its checkpoint. */
const minCheckpointTtlMs = 7 * 86_400_000;

/**
 * The value stored under `prefix + key`. The "started" record is written before the work runs. If the store rejects the
 * result of the work, a "done" record is written in place of the result. The "done" record always fits in the quota,
 * because it is shorter than the "started" record that it replaces. A record that holds a result has no `state` field.
 */
type OnceRecord<Result> = { readonly state: "started" | "done" } | { readonly result: Result };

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
  const recorded = async (signal?: AbortSignal): Promise<OnceResult<Result> | undefined> => {
    const found = (await cluster.kv.get(record, { ...request, signal }))?.value as
      | OnceRecord<Result>
      | undefined;
    if (found === undefined) return undefined;
    if (!("state" in found)) return { result: found.result, ran: false };
    if (found.state === "started") return undefined;
    throw new QuorateError(
      "RESULT_LOST",
      `The work ${JSON.stringify(key)} has already run, but its result could not be stored. ` +
        `To run it again, delete the key ${JSON.stringify(record)}.`,
      { outcome: "unknown" },
    );
  };
  const before = await recorded(request.signal);
  if (before !== undefined) return before;
  rejectNested(cluster, key);
  const checkpointTtlMs = retention.ttlMs && Math.max(retention.ttlMs, minCheckpointTtlMs);
  return runDrained(
    cluster,
    () => cluster.lease.acquire(record, request, { checkpointTtlMs }),
    async (held) => {
      const existing = await withStartLimit(cluster.clock, held, request, async (signal) => {
        const read = () => recorded(signal);
        const found = await (request.timeoutMs === undefined ? retryWhileHeld(held, read) : read());
        if (found === undefined) {
          await cluster.kv.put(
            record,
            { state: "started" },
            { ...request, ...retention, signal, fence: held },
          );
        }
        return found;
      });
      if (existing !== undefined) return existing;
      held.check();
      let result: Result;
      try {
        result = await runEnclosed(cluster, held, work);
      } catch (error) {
        // Ignore a failed delete, so that the caller gets the work's error. The next call overwrites the record.
        await Promise.allSettled([cluster.kv.delete(record, { fence: held, signal: held.signal })]);
        throw error;
      }
      const stored = await recordResult(cluster, record, result as Json, held, retention).catch(
        (error: unknown) => {
          throw afterEffect(error, `The work ${JSON.stringify(key)} has run, but its result was not stored.`);
        },
      );
      return { result: stored as Result, ran: true };
    },
    {},
  );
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
  { kv }: Pick<RecipeHost, "kv">,
  record: string,
  result: Json,
  lease: Lease,
  retention: { readonly ttlMs?: number },
): Promise<Json> {
  const options = { fence: lease, signal: lease.signal, timeoutMs: maxRequestTimeoutMs };
  const write = async (value: OnceRecord<Json>): Promise<void> => {
    // Delete the checkpoint. If the work runs again after the retention period, it must start from the beginning.
    const checkpoint = recipeKey("checkpoint", lease.name);
    await kv.txn({ then: [{ put: record, value, ...retention }, { delete: checkpoint }] }, options);
  };
  try {
    // The store would name the record in its error, and would advise bytes.
    const copy = result === undefined ? result : JSON.parse(losslessJson(result, resultRules));
    await write({ result: copy });
    return copy;
  } catch (error) {
    if (error instanceof QuorateError && rejectedResultCodes.includes(error.code)) {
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
