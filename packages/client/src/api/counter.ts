import type { WriteOptions } from "./kv.ts";
import type { RequestOptions } from "./types.ts";

export type CounterWriteOptions = RequestOptions & Pick<WriteOptions, "fence">;

/**
 * A shared integer that starts at 0, like Curator's `DistributedAtomicLong` and `SharedCount`. Its operations are
 * linearizable. A call whose argument or result is not a safe integer rejects with `INVALID_ARGUMENT` and changes
 * nothing.
 */
export interface Counter extends AsyncDisposable {
  readonly name: string;
  get(options?: RequestOptions): Promise<number>;
  /**
   * Adds `amount` in one log entry, and returns the new value. `amount` must be an integer between -10^15 and 10^15.
   */
  add(amount: number, options?: CounterWriteOptions): Promise<number>;
  increment(options?: CounterWriteOptions): Promise<number>;
  decrement(options?: CounterWriteOptions): Promise<number>;
  /** Sets the value. Setting it to 0 deletes the counter's key. */
  set(value: number, options?: CounterWriteOptions): Promise<void>;
  /** Sets the counter to `value` only if it currently equals `expected`. Returns true if the counter was set. */
  compareAndSet(expected: number, value: number, options?: CounterWriteOptions): Promise<boolean>;
  /** Yields the current value and then each new value, until `signal` aborts. A slow reader may skip values. */
  watch(options?: { readonly signal?: AbortSignal }): AsyncIterable<number>;
  /** Ends the watches that were started with this object's `watch()`. The value stays in the store. Idempotent. */
  close(): Promise<void>;
}
