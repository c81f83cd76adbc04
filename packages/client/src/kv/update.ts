/** Implements `kv.update`: reads a key, computes a new value, and writes it if the key has not changed. */
import { isDeepStrictEqual } from "node:util";
import {
  backoffMs,
  type Clock,
  invalidArgument,
  isBytes,
  QuorateError,
  type Random,
  showValue,
  sleep,
  within,
} from "@quorate/base";
import type {
  Key,
  KeyValue,
  KeyValueStore,
  PutOptions,
  UnconditionalPutOptions,
  Updated,
  Updater,
  Value,
} from "@quorate/client-base";
import {
  ConflictError,
  copyKey,
  decodeValue,
  FormattedValue,
  formatKey,
  keyBytes,
} from "@quorate/client-base/internal";
import { type RequestPorts, runCall } from "../rpc/retry.ts";

const backoff = { firstMs: 2, capMs: 200 };

interface UpdatePorts extends RequestPorts, Pick<KeyValueStore, "get"> {
  /** Like `put`, but keeps the key's TTL and session unless the options replace them. */
  replace(key: Key, value: Value, options: PutOptions): Promise<{ readonly revision: number }>;
  readonly clock: Clock;
  readonly random: Random;
}

export async function updateKey<T extends Value>(
  ports: UpdatePorts,
  givenKey: Key,
  updater: Updater<T>,
  options: UnconditionalPutOptions,
): Promise<Updated<T> | undefined> {
  const label = formatKey(keyBytes(givenKey, "key"));
  const key = copyKey(givenKey);
  if (typeof updater !== "function") {
    throw invalidArgument("The second argument of kv.update() must be a function.");
  }
  const { clock, random, retrier } = ports;
  return runCall(ports, options, async (call) => {
    let conflicts = 0;
    for (; call.ended === undefined; conflicts += 1) {
      const entry = await ports.get<T>(key, { signal: options.signal, timeoutMs: call.remainingMs });
      const { clusterId } = retrier;
      const value = await within(runUpdater(updater, entry, label), call);
      if (call.ended !== undefined) break;
      if (value === undefined) return undefined;
      // Read the key again if the cluster was replaced, because the old revision is not valid in the new cluster.
      if (retrier.clusterId !== clusterId) continue;
      const condition = entry === undefined ? { ifAbsent: true } : { ifRevision: entry.modRevision };
      try {
        const { revision } = await ports.replace(key, value, {
          ...options,
          ...condition,
          timeoutMs: call.remainingMs,
        });
        return { value, revision };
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

/**
 * Rejects an updater that changes its argument and returns something else, as Immer does. With
 * `(list) => { list.push(item) }` the change would be lost, and with `(list) => list.push(item)` the length would
 * replace the list.
 */
async function runUpdater<T>(
  updater: Updater<T>,
  entry: KeyValue<T> | undefined,
  label: string,
): Promise<T | undefined> {
  if (typeof entry?.value !== "object") return updater(entry?.value, entry);
  const { value, format, bytes } = entry;
  // A value that is stored as bytes shares its memory with `bytes`.
  const stored = format === "bytes" ? Uint8Array.prototype.slice.call(bytes) : bytes;
  const result = await updater(value, entry);
  if (format === "bytes" && result !== undefined && !isBytes(result) && !(result instanceof FormattedValue)) {
    // For example, `{ ...value, name }` would have a property for each byte, and `value + 1` would append a digit.
    throw invalidArgument(
      `The key ${label} holds bytes, but its updater returned ${showValue(result)}. Decode the Buffer, and return ` +
        "a Buffer. To change the key's format, use kv.put() with ifRevision.",
    );
  }
  if (isDeepStrictEqual(value, result) || isDeepStrictEqual(value, decodeValue({ value: stored, format }))) {
    return result;
  }
  throw invalidArgument(
    `The updater of ${label} changed its argument, but returned ${showValue(result)}. ` +
      "Return the argument, or leave it unchanged and return a new value.",
  );
}
