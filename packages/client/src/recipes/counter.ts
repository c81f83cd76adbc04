/** Implements `cluster.counter` with one key. A missing key means 0. */

import { invalidArgument, QuorateError } from "@quorate/base";
import { recipeKey } from "@quorate/protocol";
import type { Counter, CounterWriteOptions } from "../api/counter.ts";
import type { WriteOptions } from "../api/kv.ts";
import { CompactedError, ConflictError } from "../errors.ts";
import { abortOnReturn } from "../iterators.ts";
import { checkOptions } from "../options.ts";
import { type RecipePorts, requireRecipeName, retrying } from "./recipe.ts";

export function createCounter(ports: RecipePorts, name: string): Counter {
  requireRecipeName("counter name", name);
  const { kv } = ports;
  const key = recipeKey("counter", name);
  const meter = ports.meters.of("counter", name);
  const closed = new AbortController();
  const close = async (): Promise<void> => closed.abort();

  function updated(value: number): number {
    meter.count("updated");
    meter.set("value", value);
    return value;
  }
  async function add(by: number, options: CounterWriteOptions): Promise<number> {
    requireInteger("amount", by);
    return updated((await kv.increment(key, { ...options, by })).value);
  }
  async function set(value: number, options: WriteOptions): Promise<void> {
    requireInteger("value", value);
    await (value === 0 && !options.ifAbsent ? kv.delete(key, options) : kv.put(key, value, options));
    updated(value);
  }
  return {
    name,
    get: async (options) => (await kv.get<number>(key, checkOptions("counter.get", options)))?.value ?? 0,
    add: async (amount, options = {}) => add(amount, checkOptions("counter.add", options)),
    increment: async (options = {}) => add(1, checkOptions("counter.increment", options)),
    decrement: async (options = {}) => add(-1, checkOptions("counter.decrement", options)),
    set: async (value, options = {}) => set(value, checkOptions("counter.set", options)),
    async compareAndSet(expected, value, given = {}) {
      const options = checkOptions("counter.compareAndSet", given);
      const { fence: _, ...request } = options;
      requireInteger("expected value", expected);
      requireInteger("value", value);
      for (;;) {
        const entry = await kv.get<number>(key, request);
        if ((entry?.value ?? 0) !== expected) return false;
        try {
          await set(value, {
            ...options,
            ...(entry ? { ifRevision: entry.modRevision } : { ifAbsent: true }),
          });
          return true;
        } catch (error) {
          // After a conflict, retry instead of returning false, because the conflicting write may have stored the
          // expected value again.
          if (!(error instanceof ConflictError)) throw error;
        }
      }
    },
    watch: (options = {}) =>
      abortOnReturn([closed.signal, checkOptions("counter.watch", options).signal], (signal) =>
        watchValue(ports, key, signal),
      ),
    close,
    [Symbol.asyncDispose]: close,
  };
}

async function* watchValue(ports: RecipePorts, key: string, signal: AbortSignal): AsyncGenerator<number> {
  const { kv } = ports;
  while (!signal.aborted) {
    try {
      const { entries, revision } = await retrying(ports, signal, () => kv.list({ key }, { signal }));
      yield Number(entries[0]?.value ?? 0);
      for await (const event of kv.watch({ key }, { from: revision + 1, signal }))
        yield event.kind === "put" ? Number(event.entry.value) : 0;
    } catch (error) {
      const canReload = error instanceof CompactedError || (error instanceof QuorateError && error.retryable);
      if (!canReload && !signal.aborted) throw error;
    }
  }
}

function requireInteger(what: string, value: number): void {
  if (Number.isSafeInteger(value)) return;
  const given = typeof value === "number" ? `is ${value}` : `has type ${typeof value}`;
  throw invalidArgument(`The ${what} must be a safe integer, but ${given}.`);
}
