/**
 * Keys that show which processes take part in a group or barrier, and functions that wait for changes to those keys.
 */

import { AbortScope, errorCode, QuorateError, Wakeup, whenAborted } from "@quorate/base";
import type { CacheOptions, KeyValue, Lease, RequestOptions, Value } from "@quorate/client-base";
import { LeaseLostError } from "@quorate/client-base/internal";
import { maxRequestTimeoutMs } from "@quorate/protocol";
import { type RecipePorts, retrying } from "../recipe.ts";

export const unlimited: RequestOptions = { timeoutMs: maxRequestTimeoutMs };

/**
 * Writes keys that are attached to the session of a lease, and deletes them when the lease ends. The name of each key
 * must contain the lease's term, so that a late deletion cannot affect a later holder.
 */
export class Presence {
  /** Resolves when the lease has ended and the keys are gone. */
  readonly removed: Promise<void>;
  readonly #ports: RecipePorts;
  readonly #lease: Lease;
  readonly #keys: readonly string[];
  #writes: Promise<unknown> = Promise.resolve();

  constructor(ports: RecipePorts, lease: Lease, keys: readonly string[]) {
    this.#ports = ports;
    this.#lease = lease;
    this.#keys = keys;
    this.removed = whenAborted(lease.signal).then(() => this.#remove());
    this.removed.catch((error: unknown) =>
      ports.logger.warn(
        { keys, err: error },
        "Failed to delete the keys of a group or barrier member. They remain until the session ends.",
      ),
    );
  }

  /**
   * Writes `value` to the keys, or to some of them. The caller cannot cancel the write, because a cancelled write could
   * still reach the cluster after the keys are deleted, and could create them again.
   */
  write(value: Value, keys: readonly string[] = this.#keys): Promise<void> {
    const lease = this.#lease;
    const puts = keys.map((put) => ({ put, value, attached: true }));
    const transaction = { if: [{ holds: lease }], then: puts };
    const written = this.#writes.then(async () => {
      lease.check();
      if (!(await this.#ports.kv.txn(transaction, unlimited)).succeeded) {
        throw new LeaseLostError(lease.name, lease.term, "revoked");
      }
    });
    this.#writes = Promise.allSettled([written]);
    return written;
  }

  async #remove(): Promise<void> {
    const { kv } = this.#ports;
    await this.#writes;
    // If the cluster was replaced, do not delete the keys. The new cluster can issue the same terms again, so the keys
    // may belong to another holder.
    if ((this.#lease.signal.reason as LeaseLostError).reason === "clusterChanged") return;
    const deletes = this.#keys.map((key) => ({ delete: key }));
    await deleteAttached(this.#ports, () => kv.txn({ then: deletes }, unlimited));
  }
}

/** Repeats `deletion` through an outage. Keys that are attached to a session also go when that session ends. */
export async function deleteAttached(ports: RecipePorts, deletion: () => Promise<unknown>): Promise<void> {
  try {
    await retrying(ports, undefined, deletion);
  } catch (error) {
    if (errorCode(error) !== "CLOSED" && errorCode(error) !== "SESSION_ENDED") throw error;
  }
}

/**
 * Yields the entries whose keys start with `prefix`, once at the start and again after each change. Outages and
 * compactions do not end the iteration. The caller can use `changes` to make it yield again.
 */
export async function* follow<T>(
  { kv }: RecipePorts,
  prefix: string,
  signal: AbortSignal | undefined,
  { changes = new Wakeup(), onError }: { changes?: Wakeup; onError?: CacheOptions["onError"] } = {},
): AsyncGenerator<KeyValue<T>[], never> {
  await using cache = await kv.cache<T>(prefix, { ...unlimited, signal, ...(onError && { onError }) });
  using following = new AbortScope(signal);
  // The consumer may never ask again, and so never reach the end of this scope.
  following.onEnd(() => void cache.close());
  cache.onChange(() => changes.wake());
  void Promise.allSettled([cache.closed]).then(() => changes.wake());
  for (;;) {
    if (following.ended) {
      throw new QuorateError("ABORTED", "The wait was aborted.", { cause: signal?.reason });
    }
    const changed = changes.wait();
    yield cache.list();
    await changed;
  }
}

/**
 * Runs `body` and returns its result. If `signal` aborts or `timeoutMs` passes before `body` finishes, rejects
 * immediately. The signal passed to `body` then aborts, and `body` cleans up in the background. There is no default
 * timeout.
 */
export async function waitFor<T>(
  { clock, hold }: RecipePorts,
  subject: string,
  { signal, timeoutMs, outcome = "unknown" }: RequestOptions & { readonly outcome?: "none" | "unknown" },
  body: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  const failure = (): QuorateError =>
    signal?.aborted
      ? new QuorateError("ABORTED", `Aborted while waiting for ${subject}.`, {
          outcome,
          cause: signal.reason,
        })
      : new QuorateError("TIMED_OUT", `Timed out after ${timeoutMs} ms waiting for ${subject}.`, {
          outcome,
          retryable: true,
        });
  if (signal?.aborted) throw failure();
  using scope = new AbortScope(signal);
  const cancelTimer = timeoutMs === undefined ? undefined : clock.after(timeoutMs, () => scope.abort());
  return await new Promise<T>((resolve, reject) => {
    scope.onEnd(() => reject(failure()));
    body(scope.signal).then(resolve, reject);
  })
    .finally(cancelTimer)
    .finally(hold());
}
