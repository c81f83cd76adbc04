/**
 * Allocates the sequence numbers of one session. It limits the commands in flight, and tracks which responses
 * the server may discard.
 *
 * A number is finished when its command gets a response or is abandoned. Once the number is acknowledged, the
 * server rejects late copies of the command.
 */
import { type Cancel, QuorateError } from "@quorate/raft";
import type { CallContext } from "./patience.ts";
import { sessionWindow } from "./protocol/index.ts";

type Waiter = (sequence: number) => void;

export class SequenceWindow {
  readonly #maxWaiting: number;
  readonly #finished: Set<number> = new Set();
  readonly #waiters: Set<Waiter> = new Set();
  #next = 1;
  #ackedBelow = 1;

  constructor(maxWaiting: number) {
    this.#maxWaiting = maxWaiting;
  }

  /** Every sequence below this one is finished. */
  get ackedBelow(): number {
    return this.#ackedBelow;
  }

  /** True if no command is in flight. */
  get isIdle(): boolean {
    return this.#ackedBelow === this.#next;
  }

  get waiting(): number {
    return this.#waiters.size;
  }

  /**
   * Returns the next sequence number in FIFO order, or undefined if the call is cancelled first. Rejects with
   * `OVERLOADED` if too many calls are waiting. The caller must `finish` the number.
   */
  async take(context: CallContext): Promise<number | undefined> {
    if (this.#waiters.size === 0 && !this.#isFull) return this.#allocate();
    if (this.#waiters.size >= this.#maxWaiting) {
      throw new QuorateError(
        "OVERLOADED",
        `Too many writes in this session: ${sessionWindow} in flight and ${this.#maxWaiting} queued. ` +
          "Wait for some to finish.",
        { retryable: true },
      );
    }
    return this.#wait(context);
  }

  finish(sequence: number): void {
    this.#finished.add(sequence);
    while (this.#finished.delete(this.#ackedBelow)) this.#ackedBelow += 1;
    for (const waiter of this.#waiters) {
      if (this.#isFull) return;
      waiter(this.#allocate());
    }
  }

  /** Wakes all waiters after the session has ended. */
  release(): void {
    for (const waiter of this.#waiters) waiter(this.#allocate());
  }

  get #isFull(): boolean {
    return this.#next >= this.#ackedBelow + sessionWindow;
  }

  #allocate(): number {
    const sequence = this.#next;
    this.#next += 1;
    return sequence;
  }

  #wait(context: CallContext): Promise<number | undefined> {
    return new Promise((resolve) => {
      let cancelEnd: Cancel | undefined;
      const waiter: Waiter = (sequence) => {
        this.#waiters.delete(waiter);
        cancelEnd?.();
        resolve(sequence);
      };
      this.#waiters.add(waiter);
      cancelEnd = context.onEnd(() => {
        this.#waiters.delete(waiter);
        resolve(undefined);
      });
    });
  }
}
