import { type Backoff, backoffMs, type Clock, type Random, Wakeup } from "@quorate/base";

/**
 * The first delay lets short-lived clients, such as CLI commands, finish without extra connections. The backoff grows
 * slowly, because a restarted node is running again within a second and may soon become leader.
 */
const connectBackoff: Backoff = { firstMs: 150, factor: 1.15, capMs: 30_000 };

/**
 * Keeps connections open to possible leaders, because connecting to a new leader after a failover would take longer
 * than the election itself. These connections also tell the client of a new leader, and that a member has gone, even if
 * the client is idle.
 */
export class WarmConnections {
  readonly #clock: Clock;
  readonly #random: Random;
  /** Returns true if the members are known and connected. Must not reject. */
  readonly #open: () => Promise<boolean>;
  /** The number of connection attempts since a connection was last lost. */
  #tries = 0;
  #isStarted = false;
  #isMissing = false;
  #isBusy = false;
  #isStopped = false;
  readonly #delay = new Wakeup();

  constructor(ports: { readonly clock: Clock; readonly random: Random }, open: () => Promise<boolean>) {
    this.#clock = ports.clock;
    this.#random = ports.random;
    this.#open = open;
  }

  /** Schedules the first connections. Later calls have no effect. */
  start(): void {
    if (this.#isStarted) return;
    this.#isStarted = true;
    this.check();
  }

  /**
   * Schedules a reconnect, because a connection has closed or the members may have changed. Also resets the backoff, so
   * that earlier failures of one node do not delay reconnecting to another node.
   */
  check(): void {
    if (!this.#isStarted) return;
    const hasTried = this.#tries > 0;
    this.#isMissing = true;
    this.#tries = 0;
    if (this.#isBusy && hasTried) this.#delay.wake();
    else if (!this.#isBusy) void this.#reconnectLoop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#delay.wake();
  }

  async #reconnectLoop(): Promise<void> {
    this.#isBusy = true;
    while (this.#isMissing && !this.#isStopped) {
      const delayMs = backoffMs(this.#random, connectBackoff, this.#tries);
      // An interrupted delay starts again with the reset backoff, or ends the loop.
      if (!(await this.#delay.sleep(this.#clock, delayMs))) continue;
      this.#tries += 1;
      this.#isMissing = false;
      if (!this.#isStopped && !(await this.#open())) this.#isMissing = true;
    }
    this.#isBusy = false;
  }
}
