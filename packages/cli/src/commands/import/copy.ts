/** Checks the plan of an import, and writes the planned keys to the store. */

import { QuorateError } from "@quorate/base";
import { bytesOf, maxKeyBytes, maxValueBytes, prefixRange } from "@quorate/protocol";
import { quorateError } from "../../errors.ts";
import { type ImportContext, type ImportPlan, planImport } from "./plan.ts";

export interface ImportOptions {
  readonly overwrite?: boolean;
  readonly dryRun?: boolean;
  readonly minRevision?: number | undefined;
}

export interface ImportResult {
  readonly plan: ImportPlan;
  /** The reason why the plan cannot be carried out, if any. If this field is set, nothing was written. */
  readonly refusal: QuorateError | undefined;
  readonly written: number;
  /** The store's revision after the copy, or null if the copy did not start. */
  readonly revision: number | null;
  /** The source's revision after the copy, or null if the copy did not start. */
  readonly latestSourceRevision: number | null;
}

/** Runs the import. If it fails after some keys may have been written, the error has the outcome `unknown`. */
export async function importKeys(context: ImportContext, options: ImportOptions): Promise<ImportResult> {
  const { source, cluster, prefix, signal, progress } = context;
  const plan = await planImport(context, options.overwrite ?? false).catch((error) =>
    Promise.reject(failure(error, signal)),
  );
  const refusal = refusalOf(plan, options);
  let written = 0;
  if (refusal || options.dryRun) {
    return { plan, refusal, written, revision: null, latestSourceRevision: null };
  }
  const summary = (): string => `${written} of ${plan.writes} keys`;
  try {
    // Raise the store's revision before writing, so that no key gets a lower revision than it has in etcd.
    await cluster.raiseRevision(Math.max(plan.sourceRevision + 1, options.minRevision ?? 0), { signal });
    for (const batch of plan.batches()) {
      const { succeeded } = await cluster.kv.txn(
        {
          if: batch.map(([key, , modRevision]) => ({ key: bytesOf(key), modRevision })),
          then: batch.map(([key, value]) => ({ put: bytesOf(key), value })),
        },
        { signal },
      );
      if (!succeeded) {
        throw new QuorateError("CONFLICT", "Another client wrote a key that was being imported.");
      }
      written += batch.length;
      progress("Writing", summary());
    }
    const { revision: latestSourceRevision } = await source.count(prefixRange(prefix));
    const { revision } = await cluster.raiseRevision(latestSourceRevision + 1, { signal });
    return { plan, refusal, written, revision, latestSourceRevision };
  } catch (error) {
    throw failure(error, signal, summary());
  }
}

function refusalOf(plan: ImportPlan, { overwrite }: ImportOptions): QuorateError | undefined {
  if (plan.tooLarge.count > 0) {
    return new QuorateError(
      "TOO_LARGE",
      `A key can have at most ${maxKeyBytes} bytes, and a value at most ${maxValueBytes} bytes. ` +
        "Nothing was written. Shorten the oversized keys or values in etcd, or exclude them with --prefix.",
    );
  }
  if (plan.conflicts.count > 0 && !overwrite) {
    return new QuorateError(
      "CONFLICT",
      "Some keys conflict with those in the store. Nothing was written. " +
        "To replace the conflicting keys, add --overwrite.",
    );
  }
  if (plan.neededBytes <= plan.quotaBytes) return undefined;
  return new QuorateError(
    "QUOTA_EXCEEDED",
    `The store would hold ${plan.neededBytes} bytes, above its quota of ${plan.quotaBytes}. Nothing was written. ` +
      "Raise the quota with quorate limits --quota-bytes.",
  );
}

/** Adds the number of keys written so far to the error message. */
function failure(error: unknown, signal: AbortSignal, written?: string): unknown {
  const cause = signal.aborted
    ? new QuorateError("ABORTED", "The import was interrupted.")
    : quorateError(error);
  if (cause === undefined) return error;
  const state = written === undefined ? "Nothing was written." : `At least ${written} were written.`;
  return new QuorateError(cause.code, `${cause.message} ${state}`, {
    retryable: cause.retryable,
    outcome: written === undefined ? "none" : "unknown",
  });
}
