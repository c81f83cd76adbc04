/**
 * Async iterators that can be ended at any time with `return()`. A plain async generator is not enough. It queues
 * `return()` behind a pending `next()`, so a generator that waits for the next change would not end until that change
 * happens.
 */
import { AbortScope, backoffMs, type Clock, onAbort, QuorateError, type Random, sleep } from "@quorate/base";

/**
 * Returns the items of `generate`. The signal passed to `generate` aborts if `signal` aborts, if the consumer calls
 * `return()`, or if the application closes the client meanwhile. The generator must then finish without throwing.
 */
export function abortOnReturn<T>(
  { closedOnRequest }: { readonly closedOnRequest: AbortSignal },
  signal: AbortSignal | undefined,
  generate: (signal: AbortSignal) => AsyncIterable<T>,
): AsyncIterableIterator<T> {
  const stopped = new AbortController();
  const source = generate(stopped.signal);
  // Add the listeners inside a generator, so that an iterator that is never used leaves none behind.
  async function* items(): AsyncGenerator<T, undefined> {
    using scope = new AbortScope(signal);
    scope.onEnd(onAbort(closedOnRequest, () => scope.abort()));
    onAbort(scope.signal, () => stopped.abort());
    if (!scope.signal.aborted) yield* source;
  }
  const generator = items();
  return iteratorOf(
    () => generator.next(),
    () => {
      stopped.abort();
      return generator.return(undefined);
    },
  );
}

/** Returns the current state on the first call. Later calls wait for changes, and may return an empty list. */
export type Poll<T> = () => Promise<readonly T[]>;

export const longPollMs = 30_000;
const backoff = { firstMs: 50, capMs: 1_000 };

/**
 * Yields the results of `poll` until `signal` aborts. It polls only when the consumer asks for an item, so nothing
 * accumulates. After the first success, a retryable error is passed to `onRetry`, which may throw to end the iteration.
 */
export async function* repeatPoll<T>(
  { clock, random }: { readonly clock: Clock; readonly random: Random },
  poll: Poll<T>,
  signal: AbortSignal,
  onRetry?: (error: QuorateError) => void,
): AsyncGenerator<T> {
  let items: readonly T[] | undefined;
  for (let failures = 0; !signal.aborted; ) {
    try {
      items = await poll();
      failures = 0;
    } catch (error) {
      if (signal.aborted) return;
      if (!(error instanceof QuorateError) || !error.retryable || items === undefined) throw error;
      onRetry?.(error);
      if (error.code === "TIMED_OUT") continue;
      await sleep(clock, backoffMs(random, backoff, failures), signal);
      failures += 1;
      continue;
    }
    for (const item of items) if (!signal.aborted) yield item;
  }
}

/** Applies `map` to each item. Forwards `return()` to `items` immediately, even while `next()` is pending. */
export function mapAsync<T>(items: AsyncIterable<T>, map: (item: T) => T): AsyncIterableIterator<T> {
  const source = items[Symbol.asyncIterator]();
  return iteratorOf(
    async () => {
      const result = await source.next();
      return result.done ? result : { done: false, value: map(result.value) };
    },
    async () => (await source.return?.()) ?? { done: true, value: undefined },
  );
}

type Step<T> = () => Promise<IteratorResult<T>>;

function iteratorOf<T>(next: Step<T>, end: Step<T>): AsyncIterableIterator<T> {
  const iterator: AsyncIterableIterator<T> = { next, return: end, [Symbol.asyncIterator]: () => iterator };
  return iterator;
}
