import type { Cancel, Clock, Random } from "@quorate/raft";
import { type BackoffOptions, backoffMs } from "./backoff.ts";
import type { EndpointSet } from "./endpointBook.ts";

/** The initial delay lets short-lived clients, such as CLI commands, finish without extra connections. */
const connectBackoff: BackoffOptions = { firstMs: 1_000, factor: 2, capMs: 30_000 };
/** Retries quickly at first, because a restarted node is back within a second and may soon become leader. */
const reconnectBackoff: BackoffOptions = { firstMs: 150, factor: 1.15, capMs: 30_000 };
const maxWarmConnections = 8;

/** Returns the members' advertised endpoints, or the configured ones until the members are known. */
export function warmEndpoints({ members, configured }: EndpointSet): readonly string[] {
  const known = members.length > 0 ? members.map(({ endpoint }) => endpoint) : configured;
  return known.slice(0, maxWarmConnections);
}

export class WarmConnections {
  readonly #clock: Clock;
  readonly #random: Random;
  /** Returns true if all endpoints are connected. Must not reject. */
  readonly #open: (endpoints: readonly string[]) => Promise<boolean>;
  #endpoints: readonly string[] = [];
  #backoff: BackoffOptions = connectBackoff;
  /** Attempts since a connection was last lost. */
  #tries = 0;
  #isMissing = false;
  #isBusy = false;
  #isStopped = false;
  #cancelPause: Cancel | undefined;

  constructor(
    ports: { readonly clock: Clock; readonly random: Random },
    open: (endpoints: readonly string[]) => Promise<boolean>,
  ) {
    this.#clock = ports.clock;
    this.#random = ports.random;
    this.#open = open;
  }

  /** Sets the endpoints to stay connected to. */
  keep(endpoints: readonly string[]): void {
    const backoff = this.#endpoints.length > 0 ? reconnectBackoff : connectBackoff;
    this.#endpoints = endpoints;
    this.#scheduleReconnect(backoff);
  }

  /** Schedules a reconnect after a connection has closed. */
  lost(): void {
    this.#scheduleReconnect(reconnectBackoff);
  }

  /** Resets the backoff. It may have grown because of another node, while this one may be back soon. */
  #scheduleReconnect(backoff: BackoffOptions): void {
    const hasTried = this.#tries > 0;
    this.#isMissing = true;
    this.#backoff = backoff;
    this.#tries = 0;
    if (this.#isBusy && hasTried) this.#cancelPause?.();
    else if (!this.#isBusy && this.#endpoints.length > 0) void this.#reconnectLoop();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelPause?.();
  }

  async #reconnectLoop(): Promise<void> {
    this.#isBusy = true;
    while (this.#isMissing && !this.#isStopped) {
      if (!(await this.#pause(backoffMs(this.#random, this.#backoff, this.#tries)))) continue;
      this.#tries += 1;
      this.#isMissing = false;
      if (!this.#isStopped && !(await this.#open(this.#endpoints))) this.#isMissing = true;
    }
    this.#isBusy = false;
  }

  /** Returns false if the delay was interrupted. */
  #pause(delayMs: number): Promise<boolean> {
    return new Promise((resolve) => {
      const cancelTimer = this.#clock.after(delayMs, () => resolve(true));
      this.#cancelPause = () => {
        cancelTimer();
        resolve(false);
      };
    });
  }
}
