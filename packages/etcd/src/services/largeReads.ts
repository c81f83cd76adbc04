/**
 * Limits the memory used for reading key ranges. The size of a range is known only after it has been read. Each range
 * is therefore read with a small size limit first, and again with larger limits if necessary. For each larger limit,
 * the node runs one read at a time. Such a read waits until its response would fit within the node's limit on unsent
 * bytes.
 */
import { type Steps, sleep, type WorkQueue, yieldTurn } from "@quorate/base";
import type { Account, Backend, Guard } from "../backend.ts";

/** The call that requested the read. Both methods reject once the call has ended. */
interface Reader {
  /** The connection's queue, which is paused as long as the client has too many unread responses. */
  readonly queue: WorkQueue;
  readonly guard: Guard;
  readonly isEnded: boolean;
  step(task: () => void): Promise<void>;
  run<Result>(steps: Steps<Result>, queue?: WorkQueue): Promise<Result>;
}

const smallBytes = 131_072;
/**
 * An intermediate size limit. It lets a client read an ordinary page of keys without waiting for reads of the whole
 * store.
 */
const mediumBytes = 4_194_304;
const roomCheckMs = 10;

export class LargeReads {
  readonly #backend: Backend;
  readonly #classes: readonly { readonly bytes: number; readonly queue: WorkQueue }[];
  /** The most recently queued read of each connection, each user and each size limit. */
  readonly #last = new WeakMap<object, Promise<void>>();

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

  /**
   * Calls `attempt` with increasing size limits. `attempt` must return undefined if its result exceeds the given limit.
   * Resolves with undefined if the result exceeds even `this.maxBytes`.
   */
  async read<Result>(
    reader: Reader,
    attempt: (maxBytes: number) => Steps<Result | undefined>,
  ): Promise<Result | undefined> {
    const { account } = reader.guard;
    const small = await reader.run(attempt(smallBytes));
    if (small !== undefined) return small;
    const inTurn = (bytes: number, queue: WorkQueue): Promise<Result | undefined> =>
      this.#inOrder(queue, async () => {
        await this.#awaitRoom(reader);
        return reader.run(attempt(Math.min(bytes, this.maxBytes)), queue);
      });
    return this.#inOrder(reader.queue, async () => {
      await reader.step(() => {});
      for (const { bytes, queue } of this.#classes) {
        // A user waits for its own earlier reads first, so that it takes one place in the node's queue.
        const result = await (account.user === undefined
          ? inTurn(bytes, queue)
          : this.#inOrder(account, () => this.#awaitRoom(reader, account).then(() => inTurn(bytes, queue))));
        if (result !== undefined) return result;
      }
      return undefined;
    });
  }

  async #awaitRoom(reader: Reader, account?: Account): Promise<void> {
    const { clock, unsent } = this.#backend;
    while (!reader.isEnded && !unsent.hasRoom(0, mediumBytes, account)) await sleep(clock, roomCheckMs);
  }

  #inOrder<Result>(queue: object, task: () => Promise<Result>): Promise<Result> {
    const result = Promise.resolve(this.#last.get(queue)).then(task);
    // Delay the next read by one turn, so that this read's response is counted in the unsent bytes first.
    const nextTurn = (): Promise<void> => yieldTurn(this.#backend.clock);
    this.#last.set(queue, result.then(nextTurn, nextTurn));
    return result;
  }
}
