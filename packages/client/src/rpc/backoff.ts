/** Capped exponential backoff, with jitter so that clients do not all retry at once. */
import type { Random } from "@quorate/base";

export interface BackoffOptions {
  readonly firstMs: number;
  readonly factor: number;
  readonly capMs: number;
}

/** Returns the delay before retry number `tries` (from 0), jittered to 50-100% of its full value. */
export function backoffMs(random: Random, options: BackoffOptions, tries: number): number {
  const fullMs = Math.min(options.capMs, options.firstMs * options.factor ** Math.min(tries, 64));
  return fullMs * (0.5 + random.uint32() / 2 ** 33);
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
