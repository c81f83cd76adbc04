/** Joins the pages of a list, so that a call returns all that it was asked for, or fails. */
import { type Clock, QuorateError } from "@quorate/base";
import { maxListBytes, maxListItems, maxListLimit } from "@quorate/protocol";
import type { RequestOptions } from "../api/types.ts";

export interface Items<Item> {
  readonly items: readonly Item[];
  readonly more: boolean;
}

/** Returns the options for each request of a call. The caller's `timeoutMs` covers all, and the default each one. */
export function pacedRequests(clock: Clock, { signal, timeoutMs }: RequestOptions): () => RequestOptions {
  if (timeoutMs === undefined) return () => ({ signal });
  const startMs = clock.nowMs();
  // An invalid timeout reaches the first request unchanged, which rejects it.
  return () => ({
    signal,
    timeoutMs: Math.max(Math.min(1, timeoutMs), timeoutMs - Math.floor(clock.nowMs() - startMs)),
  });
}

/** Returns the first `limit` items. `read` returns up to `wanted` items that follow `last`. */
export async function collect<Item>(
  limit: number,
  read: (last: Item | undefined, wanted: number) => Promise<Items<Item>>,
): Promise<Item[]> {
  const items: Item[] = [];
  for (;;) {
    const page = await read(items.at(-1), Math.min(limit - items.length, maxListLimit));
    for (const item of page.items) items.push(item);
    if (!page.more || items.length >= limit) return items;
  }
}

/** Counts the items of a list, and throws once they are more than one call should keep in memory. */
export class ListSize<Item> {
  readonly #bytesOf: (item: Item) => number;
  readonly #remedy: string;
  #items = 0;
  #bytes = 0;

  constructor(remedy: string, bytesOf: (item: Item) => number) {
    this.#bytesOf = bytesOf;
    this.#remedy = remedy;
  }

  add(items: readonly Item[]): void {
    this.#items += items.length;
    for (const item of items) this.#bytes += this.#bytesOf(item);
    if (this.#items <= maxListItems && this.#bytes <= maxListBytes) return;
    const limit = this.#items > maxListItems ? `${maxListItems} entries` : `${maxListBytes} bytes`;
    throw new QuorateError(
      "TOO_LARGE",
      `The list has more than ${limit}, which is the limit. ${this.#remedy}`,
    );
  }
}
