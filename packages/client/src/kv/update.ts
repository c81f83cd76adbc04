/** Implements `kv.update`: reads a key, computes a new value, and writes it if the key has not changed. */
import {
  backoffMs,
  type Clock,
  invalidArgument,
  QuorateError,
  type Random,
  sleep,
  within,
} from "@quorate/base";
import type { KeyValueStore, UnconditionalPutOptions, Updated, Updater } from "../api/kv.ts";
import type { Key, Value } from "../api/types.ts";
import { copyKey, formatKey, keyBytes } from "../encoding.ts";
import { ConflictError } from "../errors.ts";
import { type RequestPorts, runCall } from "../rpc/retry.ts";

const backoff = { firstMs: 2, capMs: 200 };

export async function updateKey<T extends Value>(
  ports: RequestPorts & { readonly kv: KeyValueStore; readonly clock: Clock; readonly random: Random },
  givenKey: Key,
  updater: Updater<T>,
  options: UnconditionalPutOptions,
): Promise<Updated<T>> {
  const label = formatKey(keyBytes(givenKey, "key"));
  const key = copyKey(givenKey);
  if (typeof updater !== "function")
    throw invalidArgument("The second argument of kv.update() must be a function.");
  const { kv, clock, random, retrier } = ports;
  return runCall(ports, options, async (call) => {
    let conflicts = 0;
    for (; call.ended === undefined; conflicts += 1) {
      const entry = await kv.get<T>(key, { signal: options.signal, timeoutMs: call.remainingMs });
      const { clusterId } = retrier;
      const value = await within(Promise.resolve(updater(entry?.value, entry)), call);
      if (call.ended !== undefined) break;
      if (value === undefined)
        return { value: entry?.value, revision: entry?.modRevision ?? 0, updated: false };
      // Read the key again if the cluster was replaced, because the old revision is not valid in the new cluster.
      if (retrier.clusterId !== clusterId) continue;
      const condition = entry === undefined ? { ifAbsent: true } : { ifRevision: entry.modRevision };
      try {
        const { revision } = await kv.put(key, value, {
          ...options,
          ...condition,
          timeoutMs: call.remainingMs,
        });
        return { value, revision, updated: true };
      } catch (error) {
        if (!(error instanceof ConflictError)) throw error;
      }
      await sleep(clock, backoffMs(random, backoff, conflicts), call);
    }
    if (call.ended?.kind !== "timedOut") throw retrier.ended(call, false);
    const message = `Timed out after ${call.timeoutMs} ms updating key ${label} (conflicts: ${conflicts}).`;
    throw new QuorateError("TIMED_OUT", message, { retryable: true });
  });
}
