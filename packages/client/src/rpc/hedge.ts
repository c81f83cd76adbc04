/** Tries endpoints one after another, without waiting long for any of them. */

import type { Cancel, Clock, Random } from "@quorate/base";

export interface HedgeOptions<Result> {
  readonly clock: Clock;
  readonly candidates: readonly string[];
  /** Number of candidates to try in parallel at the start. Default: 1. */
  readonly parallel?: number;
  /** How long to wait for an endpoint before also trying the next one. */
  readonly staggerMs: number;
  /**
   * Overall time limit. Requests that are still in flight at the limit are not cancelled, so a later round can use
   * their responses.
   */
  readonly limitMs: number;
  /** Must not reject. */
  readonly send: (endpoint: string) => Promise<Result>;
  readonly accept: (response: Result) => boolean;
  /** Returns the endpoint that a response redirects to. That endpoint is tried next. */
  readonly hintOf?: (response: Result) => string | undefined;
}

/**
 * Sends hedged requests and returns the first acceptable response, or undefined if none arrives in time.
 *
 * The next endpoint is tried only if an earlier one fails or is slow. The client therefore does not wait long for a
 * dead node, and rarely has to contact every node.
 */
export function hedge<Result>(options: HedgeOptions<Result>): Promise<Result | undefined> {
  const { clock, send, accept, staggerMs, limitMs, parallel = 1 } = options;
  const waiting = [...options.candidates];
  const tried = new Set<string>();
  let inFlight = 0;
  let isOver = false;
  let cancelStagger: Cancel | undefined;

  return new Promise((resolve) => {
    const cancelLimit = clock.after(limitMs, () => finish(undefined));

    function finish(response: Result | undefined): void {
      isOver = true;
      cancelLimit();
      cancelStagger?.();
      resolve(response);
    }

    function next(): void {
      cancelStagger?.();
      cancelStagger = undefined;
      const endpoint = waiting.shift();
      if (endpoint !== undefined) start(endpoint);
      else if (inFlight === 0) finish(undefined);
    }

    function start(endpoint: string): void {
      if (tried.has(endpoint)) {
        next();
        return;
      }
      tried.add(endpoint);
      inFlight += 1;
      void send(endpoint).then((response) => onResponse(response));
      if (waiting.length > 0) {
        cancelStagger?.();
        cancelStagger = clock.after(staggerMs, next);
      }
    }

    function onResponse(response: Result): void {
      inFlight -= 1;
      if (isOver) return;
      if (accept(response)) {
        finish(response);
        return;
      }
      const hint = options.hintOf?.(response);
      if (hint !== undefined && !tried.has(hint)) waiting.unshift(hint);
      next();
    }

    next();
    for (let more = parallel - 1; more > 0 && waiting.length > 0; more -= 1) next();
  });
}

/** Shuffles in place. The result is slightly biased, which does not matter for choosing a node. */
export function shuffle<T>(random: Random, items: T[]): T[] {
  for (let at = items.length - 1; at > 0; at -= 1) {
    const other = random.uint32() % (at + 1);
    const item = items[at] as T;
    items[at] = items[other] as T;
    items[other] = item;
  }
  return items;
}
