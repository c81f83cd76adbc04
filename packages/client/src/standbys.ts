import type { Cancel, Clock, Random } from "@quorate/raft";
import { type BackoffOptions, backoffMs } from "./backoff.ts";
import type { EndpointBook } from "./endpointBook.ts";

/** The initial delay lets short-lived clients, such as CLI commands, finish without extra connections. */
const openingPauses: BackoffOptions = { firstMs: 1_000, factor: 2, capMs: 30_000 };
/** Retries quickly at first, because a restarted node is back within a second and may soon become leader. */
const reopeningPauses: BackoffOptions = { firstMs: 150, factor: 1.15, capMs: 30_000 };
const maxStandbys = 8;

/** Returns the members' advertised endpoints, or the configured ones until the members are known. */
export function standbyEndpoints({ members, configured }: EndpointBook): readonly string[] {
  const known = members.length > 0 ? members.map(({ endpoint }) => endpoint) : configured;
  return known.slice(0, maxStandbys);
}

export class Standbys {
  readonly #clock: Clock;
  readonly #random: Random;
  /** Returns true if all endpoints are connected. Must not reject. */
  readonly #open: (endpoints: readonly string[]) => Promise<boolean>;
  #endpoints: readonly string[] = [];
  #pauses: BackoffOptions = openingPauses;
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
    const pauses = this.#endpoints.length > 0 ? reopeningPauses : openingPauses;
    this.#endpoints = endpoints;
    this.#miss(pauses);
  }

  /** Schedules a reconnect after a connection has closed. */
  lost(): void {
    this.#miss(reopeningPauses);
  }

  /** Resets the backoff. It may have grown because of another node, while this one may be back soon. */
  #miss(pauses: BackoffOptions): void {
    const hasTried = this.#tries > 0;
    this.#isMissing = true;
    this.#pauses = pauses;
    this.#tries = 0;
    if (this.#isBusy && hasTried) this.#cancelPause?.();
    else if (!this.#isBusy && this.#endpoints.length > 0) void this.#tend();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelPause?.();
  }

  async #tend(): Promise<void> {
    this.#isBusy = true;
    while (this.#isMissing && !this.#isStopped) {
      if (!(await this.#pause(backoffMs(this.#random, this.#pauses, this.#tries)))) continue;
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
