/** Decides when a connection has been silent for too long. The connection owns the timer, and acts on the verdict. */

import type { Clock } from "@quorate/base";

export interface SilenceLimits {
  /**
   * If a response is expected and nothing arrives for this long, the connection is closed. The time is at least four
   * round trips, and four times `SilenceDetector.recentWaitMs`.
   */
  readonly silenceMs: number;
  /** Replaces `silenceMs` while the node is a leader that has missed the election of its successor. */
  readonly deposedSilenceMs: number;
  /** If a connection has only streams and long polls, it is probed after this much silence. */
  readonly streamQuietMs: number;
}

export interface SilencePorts {
  readonly clock: Clock;
  /** Returns true if a request is pending that is not a long poll. */
  readonly isResponseDue: () => boolean;
  /** Returns the term that the node has last announced. */
  readonly announcedTerm: () => number;
}

export type Verdict =
  | { readonly kind: "alive" }
  /** The first timeout has passed. */
  | { readonly kind: "overdue" }
  | { readonly kind: "dead"; readonly reason: string };

const maxRecentWaitMs = 1_000;

export class SilenceDetector {
  /**
   * How long the node has lately taken to send anything. A connection to a busy node stays open for longer, because
   * reconnecting would add to that node's load.
   */
  recentWaitMs = 0;
  readonly #ports: SilencePorts;
  readonly #limits: SilenceLimits;
  #quietSinceMs = 0;
  /** An upper bound: the shortest time that the handshake or a request has taken. */
  #roundTripMs: number;
  /** Set after the first timeout, to the wait until then. */
  #overdueMs: number | undefined;
  /** True if a call has given up and nothing has arrived since. The next request then continues that silence. */
  #isAbandoned = false;
  /** See `Connection.depose`. */
  #successorTerm = 0;

  constructor(ports: SilencePorts, limits: SilenceLimits, dialMs: number) {
    this.#ports = ports;
    this.#limits = limits;
    this.#roundTripMs = dialMs;
  }

  /** The time until `check` is due. */
  get remainingMs(): number {
    return this.#quietLimitMs - (this.#ports.clock.nowMs() - this.#quietSinceMs);
  }

  /** Ends the current silence. */
  restart(nowMs: number = this.#ports.clock.nowMs()): void {
    this.#quietSinceMs = nowMs;
    this.#overdueMs = undefined;
    this.#isAbandoned = false;
  }

  /** Call this before the responses of the frame are delivered. */
  frameReceived(): void {
    const nowMs = this.#ports.clock.nowMs();
    if (this.#ports.isResponseDue()) {
      const waitedMs = this.#waitedMs(nowMs) + (this.#overdueMs ?? 0);
      this.recentWaitMs = Math.min(maxRecentWaitMs, Math.max(waitedMs, this.recentWaitMs / 2));
    }
    this.restart(nowMs);
  }

  /** Call this before the request counts as pending. Returns its start time if its round trip is worth measuring. */
  requestStarted(): number | undefined {
    if (!this.#ports.isResponseDue() && !this.#isAbandoned) this.restart();
    return 4 * this.#roundTripMs > this.#limits.deposedSilenceMs ? this.#ports.clock.nowMs() : undefined;
  }

  /** Call this after `frameReceived`, which has recorded when the response arrived. */
  requestAnswered(startMs: number): void {
    this.#roundTripMs = Math.min(this.#roundTripMs, this.#quietSinceMs - startMs);
  }

  requestAbandoned(): void {
    this.#isAbandoned = true;
  }

  depose(successorTerm: number): void {
    this.#successorTerm = successorTerm;
    if (!this.#ports.isResponseDue()) this.restart();
  }

  /**
   * The first timeout only starts the second. It may be due to a pause of this process, before which the request had
   * not even been sent, or to a pause of the host, which has paused the node too.
   */
  check(): Verdict {
    const nowMs = this.#ports.clock.nowMs();
    if (nowMs - this.#quietSinceMs < this.#quietLimitMs) return { kind: "alive" };
    if (this.#overdueMs === undefined && !this.#isDeposed) {
      this.#overdueMs = this.#waitedMs(nowMs);
      this.#quietSinceMs = nowMs;
      return { kind: "overdue" };
    }
    const successor = this.#isDeposed ? `, and another node leads in term ${this.#successorTerm}` : "";
    const reason = `did not respond for ${this.#silenceMs} ms${successor}`;
    this.recentWaitMs = maxRecentWaitMs;
    return { kind: "dead", reason };
  }

  /** Returns the length of the silence, or 0 if `check` is so late that this process must have stalled. */
  #waitedMs(nowMs: number): number {
    const quietMs = nowMs - this.#quietSinceMs;
    return quietMs > 2 * this.#quietLimitMs ? 0 : quietMs;
  }

  get #isDeposed(): boolean {
    return this.#ports.announcedTerm() < this.#successorTerm;
  }

  get #silenceMs(): number {
    const { silenceMs, deposedSilenceMs } = this.#limits;
    const limitMs = this.#isDeposed ? deposedSilenceMs : Math.max(silenceMs, 4 * this.recentWaitMs);
    return Math.ceil(Math.max(limitMs, 4 * this.#roundTripMs));
  }

  /** How long the node may be silent before the next timeout. */
  get #quietLimitMs(): number {
    if (this.#isDeposed) return this.#silenceMs;
    const isWaiting = this.#ports.isResponseDue() || this.#overdueMs !== undefined;
    return isWaiting ? this.#silenceMs / 2 : this.#limits.streamQuietMs;
  }
}
