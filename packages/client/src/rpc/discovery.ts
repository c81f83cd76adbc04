/**
 * Finds a node to send requests to.
 *
 * All waiting calls share one search. The search backs off between rounds and stops when no call is waiting, so a
 * client does little work while the cluster is unavailable.
 */

import {
  type Backoff,
  backoffMs,
  type Clock,
  cancellable,
  QuorateError,
  type Random,
  Wakeup,
} from "@quorate/base";
import type { Connection } from "./connection.ts";
import type { CallContext } from "./context.ts";

/** The result of one search round. An error means a permanent failure, and all waiting calls reject with it. */
export type DiscoveryResult = Connection | QuorateError | undefined;

interface Waiter {
  readonly resolve: (connection: Connection | undefined) => void;
  readonly reject: (error: QuorateError) => void;
}

/** A connected node announces a new leader, so frequent rounds would only burden the nodes during an election. */
const searchBackoff: Backoff = { firstMs: 25, factor: 1.5, capMs: 500 };

export class Discovery {
  readonly #clock: Clock;
  readonly #random: Random;
  /** Must not reject. */
  readonly #round: () => Promise<DiscoveryResult>;
  readonly #waiters: Set<Waiter> = new Set();
  #isSearching = false;
  #isHurried = false;
  readonly #delay = new Wakeup();

  constructor(clock: Clock, random: Random, round: () => Promise<DiscoveryResult>) {
    this.#clock = clock;
    this.#random = random;
    this.#round = round;
  }

  /** Returns undefined if the call is cancelled first. */
  find(context: CallContext): Promise<Connection | undefined> {
    const found = cancellable<Connection | undefined>(context, (resolve, reject) => {
      const waiter: Waiter = { resolve, reject };
      this.#waiters.add(waiter);
      return () => {
        this.#waiters.delete(waiter);
        if (this.#waiters.size === 0) this.#delay.wake();
      };
    });
    if (!this.#isSearching) void this.#search();
    return found;
  }

  /** Gives `found` to the waiting calls. Without `found`, starts the next round without a delay. */
  hurry(found?: Connection): void {
    if (found !== undefined) this.#settle(found);
    this.#isHurried = true;
    this.#delay.wake();
  }

  async #search(): Promise<void> {
    this.#isSearching = true;
    for (let tries = 0; this.#waiters.size > 0; tries += 1) {
      this.#isHurried = false;
      const found = await this.#round();
      if (found !== undefined) {
        this.#settle(found);
      } else if (!this.#isHurried && this.#waiters.size > 0) {
        await this.#delay.sleep(this.#clock, backoffMs(this.#random, searchBackoff, tries));
      }
    }
    this.#isSearching = false;
  }

  #settle(found: Connection | QuorateError): void {
    const waiters = [...this.#waiters];
    this.#waiters.clear();
    for (const waiter of waiters) {
      if (found instanceof QuorateError) waiter.reject(found);
      else waiter.resolve(found);
    }
  }
}
