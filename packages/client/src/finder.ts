/**
 * Finds a node to send requests to.
 *
 * All waiting calls share one search. It backs off between rounds and stops when no call is waiting, so an
 * unavailable cluster costs its clients little.
 */
import type { Cancel, Clock, QuorateError, Random } from "@quorate/raft";
import { type BackoffOptions, backoffMs } from "./backoff.ts";
import type { Connection } from "./connection.ts";
import type { CallContext } from "./patience.ts";

/** The result of one round. An error is permanent and rejects all waiters. */
export type DiscoveryResult = Connection | QuorateError | undefined;

interface Waiter {
  readonly resolve: (connection: Connection | undefined) => void;
  readonly reject: (error: QuorateError) => void;
}

/** The backoff grows slowly, so that a new leader is found soon after its election. */
const searchBackoff: BackoffOptions = { firstMs: 4, factor: 1.25, capMs: 500 };
/** Rounds before the delay starts to grow. A crashed leader is usually replaced within tens of milliseconds. */
const eagerRounds = 8;

export class Discovery {
  readonly #clock: Clock;
  readonly #random: Random;
  /** Must not reject. */
  readonly #round: () => Promise<DiscoveryResult>;
  readonly #waiters: Set<Waiter> = new Set();
  #isSearching = false;
  #cancelPause: Cancel | undefined;

  constructor(clock: Clock, random: Random, round: () => Promise<DiscoveryResult>) {
    this.#clock = clock;
    this.#random = random;
    this.#round = round;
  }

  /** Returns undefined if the call is cancelled first. */
  find(context: CallContext): Promise<Connection | undefined> {
    return new Promise((resolve, reject) => {
      let cancelEnd: Cancel | undefined;
      const waiter: Waiter = {
        resolve: (connection) => {
          cancelEnd?.();
          resolve(connection);
        },
        reject: (error) => {
          cancelEnd?.();
          reject(error);
        },
      };
      this.#waiters.add(waiter);
      cancelEnd = context.onEnd(() => {
        this.#waiters.delete(waiter);
        resolve(undefined);
        if (this.#waiters.size === 0) this.#stopPausing();
      });
      if (!this.#isSearching) void this.#search();
    });
  }

  async #search(): Promise<void> {
    this.#isSearching = true;
    for (let tries = 0; this.#waiters.size > 0; tries += 1) {
      const found = await this.#round();
      if (found !== undefined) this.#settle(found);
      else await this.#pause(backoffMs(this.#random, searchBackoff, Math.max(0, tries - eagerRounds)));
    }
    this.#isSearching = false;
  }

  #settle(found: Connection | QuorateError): void {
    const waiters = [...this.#waiters];
    this.#waiters.clear();
    for (const waiter of waiters) {
      if (found instanceof Error) waiter.reject(found);
      else waiter.resolve(found);
    }
  }

  #pause(delayMs: number): Promise<void> {
    if (this.#waiters.size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      const cancelTimer = this.#clock.after(delayMs, () => this.#stopPausing());
      this.#cancelPause = () => {
        cancelTimer();
        resolve();
      };
    });
  }

  #stopPausing(): void {
    const cancel = this.#cancelPause;
    this.#cancelPause = undefined;
    cancel?.();
  }
}
