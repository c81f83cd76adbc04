/**
 * Bounds the total size of a node's WebSocket and HTTP responses that clients have not read yet.
 *
 *     above 1/4 of the bound   only clients that have read their earlier responses get new responses
 *     above 3/8                clients that have read nothing for a second are disconnected
 *     above 1/2                large responses wait; small ones are still sent
 *     above the bound          the client with the most unread bytes is disconnected
 */
import type { Cancel, Clock } from "@quorate/raft";
import type { ServerLimits } from "../limits.ts";

export interface Recipient {
  /** Called regularly while the recipient is tracked, because a channel does not report when it drains. */
  poll?(): void;
  /** Ends the connection and discards its responses. */
  disconnect(reason: string): void;
}

interface Account {
  bytes: number;
  stalledMs: number;
}

const pollMs = 10;
const smallBytes = 16_384;
const maxStalledUnderPressureMs = 1_000;

export class UnsentResponses {
  readonly #clock: Clock;
  readonly #limits: ServerLimits;
  readonly #accounts: Map<Recipient, Account> = new Map();
  #bytes = 0;
  #cancelPoll: Cancel | undefined;
  #isStopped = false;

  constructor(clock: Clock, limits: ServerLimits) {
    this.#clock = clock;
    this.#limits = limits;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Returns true if a response of size `bytes` may be sent now to a client that has `unreadBytes` left to read. */
  hasRoom(unreadBytes: number, bytes: number): boolean {
    const { busyBytes, maxUnsentBytes } = this.#limits;
    if (unreadBytes >= busyBytes) return false;
    if (this.#bytes < maxUnsentBytes / 4) return true;
    return unreadBytes < smallBytes && (bytes <= smallBytes || this.#bytes < maxUnsentBytes / 2);
  }

  /**
   * Records the unread bytes of `recipient`. If the total exceeds the limit, disconnects the recipients with the most
   * unread bytes.
   */
  track(recipient: Recipient, bytes: number): void {
    let account = this.#accounts.get(recipient);
    if (account === undefined) {
      account = { bytes: 0, stalledMs: 0 };
      this.#accounts.set(recipient, account);
    }
    this.#bytes += bytes - account.bytes;
    account.bytes = bytes;
    while (this.#bytes > this.#limits.maxUnsentBytes) {
      const [largest, most] = [...this.#accounts].reduce((a, b) => (b[1].bytes > a[1].bytes ? b : a));
      this.#disconnect(largest, `${most.bytes} bytes of responses were not read by the client`);
    }
  }

  /** Resets the recipient's stall time, because the client has read data or has nothing to read. */
  progressed(recipient: Recipient): void {
    const account = this.#accounts.get(recipient);
    if (account !== undefined) account.stalledMs = 0;
  }

  forget(recipient: Recipient): void {
    this.#bytes -= this.#accounts.get(recipient)?.bytes ?? 0;
    this.#accounts.delete(recipient);
  }

  /** Polls until no recipient is tracked. */
  startPolling(): void {
    if (this.#isStopped) return;
    const startMs = this.#clock.nowMs();
    this.#cancelPoll ??= this.#clock.after(pollMs, () => {
      this.#cancelPoll = undefined;
      // Limit the elapsed time, so that a pause of this process does not make clients appear stalled.
      const elapsedMs = Math.min(this.#clock.nowMs() - startMs, 10 * pollMs);
      for (const [recipient, account] of [...this.#accounts]) this.#poll(recipient, account, elapsedMs);
      if (this.#accounts.size > 0) this.startPolling();
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelPoll?.();
  }

  #poll(recipient: Recipient, account: Account, elapsedMs: number): void {
    const { busyBytes, maxUnsentBytes, maxStalledMs } = this.#limits;
    account.stalledMs += elapsedMs;
    recipient.poll?.();
    const isUnderPressure = this.#bytes > (maxUnsentBytes * 3) / 8;
    if (!isUnderPressure && account.bytes < busyBytes) return;
    const limitMs = isUnderPressure ? Math.min(maxStalledMs, maxStalledUnderPressureMs) : maxStalledMs;
    if (account.stalledMs > limitMs) {
      this.#disconnect(recipient, `the client has not read its responses for ${limitMs} ms`);
    }
  }

  #disconnect(recipient: Recipient, reason: string): void {
    this.forget(recipient);
    recipient.disconnect(reason);
  }
}
