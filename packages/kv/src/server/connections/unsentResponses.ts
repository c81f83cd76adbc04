/**
 * Bounds the total size of a node's WebSocket and HTTP responses that clients have not read yet.
 *
 *     above 1/4 of the bound   only clients that have read their earlier responses get new responses
 *     above 3/8                clients that have read nothing for a second are disconnected
 *     above 1/2                large responses wait; small ones are still sent
 *     above the bound          the client with the most unread bytes is disconnected
 *
 * The first and third rules also apply to each user's share. What a user has above its share delays no other user, and
 * is the first to be discarded.
 */
import { type Clock, Timer } from "@quorate/base";
import { type Account, largestHolder } from "../access/accounts.ts";
import type { ServerLimits } from "../limits.ts";

export interface Recipient {
  /** Undefined if the client has not authenticated. */
  readonly account?: Account | undefined;
  /** Called regularly while the recipient is tracked, because a channel does not report when it drains. */
  poll?(): void;
  /** Ends the connection and discards its responses. */
  disconnect(reason: string): void;
}

interface Backlog {
  readonly recipient: Recipient;
  readonly account: Account;
  bytes: number;
  stalledMs: number;
}

const pollMs = 10;
const smallBytes = 16_384;
const maxStalledUnderPressureMs = 1_000;

export class UnsentResponses {
  readonly #clock: Clock;
  readonly #limits: ServerLimits;
  readonly #backlogs: Map<Recipient, Backlog> = new Map();
  readonly #node: Account;
  readonly #pollTimer: Timer;

  constructor(clock: Clock, limits: ServerLimits, node: Account) {
    this.#node = node;
    this.#clock = clock;
    this.#pollTimer = new Timer(clock);
    this.#limits = limits;
  }

  get bytes(): number {
    return this.#node.total("unsentBytes");
  }

  /** Returns true if a response of size `bytes` may be sent now to a client that has `unreadBytes` left to read. */
  hasRoom(unreadBytes: number, bytes: number, account: Account = this.#node): boolean {
    const { busyBytes, maxUnsentBytes } = this.#limits;
    if (unreadBytes >= busyBytes) return false;
    const used = Math.max(account.totalWithinShares("unsentBytes"), account.held.unsentBytes / account.share);
    if (used < maxUnsentBytes / 4) return true;
    return unreadBytes < smallBytes && (bytes <= smallBytes || used < maxUnsentBytes / 2);
  }

  /**
   * Records the unread bytes of `recipient`. If the total exceeds the limit, disconnects the recipients with the most
   * unread bytes.
   */
  track(recipient: Recipient, bytes: number): void {
    let backlog = this.#backlogs.get(recipient);
    if (backlog === undefined) {
      backlog = { recipient, account: recipient.account ?? this.#node, bytes: 0, stalledMs: 0 };
      this.#backlogs.set(recipient, backlog);
    }
    backlog.account.add("unsentBytes", bytes - backlog.bytes);
    backlog.bytes = bytes;
    while (this.bytes > this.#limits.maxUnsentBytes) {
      const most = largestHolder("unsentBytes", this.#backlogs.values());
      this.#disconnect(most.recipient, `${most.bytes} bytes of responses were not read by the client`);
    }
  }

  /** Resets the recipient's stall time, because the client has read data or has nothing to read. */
  progressed(recipient: Recipient): void {
    const backlog = this.#backlogs.get(recipient);
    if (backlog !== undefined) backlog.stalledMs = 0;
  }

  forget(recipient: Recipient): void {
    const backlog = this.#backlogs.get(recipient);
    backlog?.account.add("unsentBytes", -backlog.bytes);
    this.#backlogs.delete(recipient);
  }

  /** Polls until no recipient is tracked. */
  startPolling(): void {
    if (this.#pollTimer.isSet) return;
    const startMs = this.#clock.nowMs();
    this.#pollTimer.set(pollMs, () => {
      // Limit the elapsed time, so that a pause of this process does not make clients appear stalled.
      const elapsedMs = Math.min(this.#clock.nowMs() - startMs, 10 * pollMs);
      for (const [recipient, backlog] of [...this.#backlogs]) this.#poll(recipient, backlog, elapsedMs);
      if (this.#backlogs.size > 0) this.startPolling();
    });
  }

  stop(): void {
    this.#pollTimer.stop();
  }

  #poll(recipient: Recipient, backlog: Backlog, elapsedMs: number): void {
    const { busyBytes, maxUnsentBytes, maxStalledMs } = this.#limits;
    backlog.stalledMs += elapsedMs;
    recipient.poll?.();
    const isUnderPressure = this.#node.totalWithinShares("unsentBytes") > (maxUnsentBytes * 3) / 8;
    if (!isUnderPressure && backlog.bytes < busyBytes) return;
    const limitMs = isUnderPressure ? Math.min(maxStalledMs, maxStalledUnderPressureMs) : maxStalledMs;
    if (backlog.stalledMs > limitMs) {
      this.#disconnect(recipient, `the client has not read its responses for ${limitMs} ms`);
    }
  }

  #disconnect(recipient: Recipient, reason: string): void {
    this.forget(recipient);
    recipient.disconnect(reason);
  }
}
