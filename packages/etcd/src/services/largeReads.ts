/**
 * Bounds the memory of ranges that are being read. A range has no page size, and its size is known only afterwards. So
 * it is first read with a small size limit, and again with larger limits if necessary. The node runs only one read at a
 * time for each larger limit, and only while it has room for the response.
 */
import type { Steps, WorkQueue } from "@quorate/raft";
import type { Backend } from "../backend.ts";

/** The call that reads. Both methods reject once the call has ended. */
interface Reader {
  /** The queue of the connection. It pauses while the client has too many unread responses. */
  readonly queue: WorkQueue;
  readonly isEnded: boolean;
  step(task: () => void): Promise<void>;
  run<Result>(steps: Steps<Result>, queue?: WorkQueue): Promise<Result>;
}

const smallBytes = 131_072;
/** Pages of ordinary size do not wait for reads of the whole store. */
const mediumBytes = 4_194_304;
const roomCheckMs = 10;

export class LargeReads {
  readonly #backend: Backend;
  readonly #classes: readonly { readonly bytes: number; readonly queue: WorkQueue }[];
  /** The last read of each connection and of each size class. */
  readonly #last = new WeakMap<WorkQueue, Promise<void>>();

  constructor(backend: Backend) {
    this.#backend = backend;
    this.#classes = [mediumBytes, Infinity].map((bytes) => ({
      bytes,
      queue: backend.node.scheduler.queue("client"),
    }));
  }

  get maxBytes(): number {
    return this.#backend.limits.maxUnsentBytes / 2;
  }

  /** `attempt` returns undefined if the result exceeds its limit. This method does so if it exceeds `maxBytes`. */
  async read<Result>(
    reader: Reader,
    attempt: (maxBytes: number) => Steps<Result | undefined>,
  ): Promise<Result | undefined> {
    const { clock, unsent } = this.#backend;
    const small = await reader.run(attempt(smallBytes));
    if (small !== undefined) return small;
    return this.#inOrder(reader.queue, async () => {
      await reader.step(() => {});
      for (const { bytes, queue } of this.#classes) {
        const result = await this.#inOrder(queue, async () => {
          while (!reader.isEnded && !unsent.hasRoom(0, bytes))
            await new Promise<void>((resolve) => clock.after(roomCheckMs, resolve));
          return reader.run(attempt(Math.min(bytes, this.maxBytes)), queue);
        });
        if (result !== undefined) return result;
      }
      return undefined;
    });
  }

  #inOrder<Result>(queue: WorkQueue, task: () => Promise<Result>): Promise<Result> {
    const result = Promise.resolve(this.#last.get(queue)).then(task);
    // By the next turn, the response counts as unsent.
    const nextTurn = (): Promise<void> => new Promise((resolve) => this.#backend.clock.defer(resolve));
    this.#last.set(queue, result.then(nextTurn, nextTurn));
    return result;
  }
}
