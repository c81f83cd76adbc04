import { QuorateError } from "@quorate/raft";
import type { KeySet } from "./cluster.ts";
import { rangeOf } from "./keySets.ts";
import { KeyWatch, type WatchPorts } from "./watch.ts";
import type { Watch, WatchEvent, WatchOptions } from "./watching.ts";

const maxWatches = 65_536;

export class Watches {
  readonly #ports: Omit<WatchPorts, "ended">;
  readonly #open: Set<KeyWatch> = new Set();
  #closeReason: string | undefined;

  constructor(ports: Omit<WatchPorts, "ended">) {
    this.#ports = ports;
  }

  /** Throws `INVALID_ARGUMENT`, `CLOSED` or `OVERLOADED`. Later errors are reported through the iterator. */
  open(keys: KeySet, options: WatchOptions = {}): Watch<WatchEvent> {
    const { from = 0, prevKv = false, filter, progress = false, signal } = options;
    if (options.from !== undefined && !(Number.isSafeInteger(from) && from >= 1)) {
      throw new QuorateError("INVALID_ARGUMENT", `from must be a positive integer revision, not ${from}.`);
    }
    if (filter !== undefined && filter !== "puts" && filter !== "deletes") {
      throw new QuorateError(
        "INVALID_ARGUMENT",
        `filter must be "puts" or "deletes", not ${String(filter)}.`,
      );
    }
    const range = rangeOf(keys);
    if (this.#closeReason !== undefined) throw new QuorateError("CLOSED", this.#closeReason);
    if (this.#open.size >= maxWatches) {
      throw new QuorateError(
        "OVERLOADED",
        `Too many open watches (limit: ${maxWatches}). Close some first.`,
        {
          retryable: true,
        },
      );
    }
    const watch = new KeyWatch(
      { ...this.#ports, ended: (ended) => this.#open.delete(ended) },
      { range, from, previous: prevKv, filter: filter ?? "all", progress, signal },
    );
    if (!signal?.aborted) this.#open.add(watch);
    return watch;
  }

  close(reason: string): void {
    this.#closeReason ??= reason;
    for (const watch of [...this.#open]) watch.finish(new QuorateError("CLOSED", reason));
  }
}
