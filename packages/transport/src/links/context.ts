/**
 * The settings and state that all links of a node share.
 *
 * An unreachable peer is retried quickly, so that it is found as soon as it returns. A peer that refused the
 * connection is retried slowly, because an operator usually has to fix the cause. All delays have jitter, which
 * prevents nodes that disconnected at the same time from retrying at the same time.
 */
import {
  type Channel,
  type ChannelHandlers,
  type Clock,
  type Logger,
  type Network,
  type Random,
  Wakeup,
} from "@quorate/base";
import type { TransportHandlers } from "@quorate/raft";
import type { VersionRange } from "../codec/hello.ts";

/** The dependencies that all links of a node share. */
export interface LinkContext {
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  readonly versions: VersionRange;
  readonly linkSettings: LinkSettings;
  readonly handlers: TransportHandlers;
  readonly channels: OpenChannels;
}

export interface LinkSettings {
  readonly dialTimeoutMs: number;
  /** The first retry delay. It doubles after each failure, up to `retryMaxMs`. */
  readonly retryMinMs: number;
  readonly retryMaxMs: number;
  readonly refusedRetryMs: number;
  /** A connection resets the back-off only if it stays open this long. */
  readonly stableAfterMs: number;
  /** Messages are dropped while the send buffer is larger than this. */
  readonly maxBufferedBytes: number;
  /** The link is closed if the send buffer stays over its limit this long. */
  readonly maxCongestionMs: number;
  /** How long `close` waits for the closing handshakes. */
  readonly closeTimeoutMs: number;
}

export const defaultLinkSettings: LinkSettings = {
  dialTimeoutMs: 2_000,
  retryMinMs: 20,
  retryMaxMs: 1_000,
  refusedRetryMs: 5_000,
  stableAfterMs: 1_000,
  maxBufferedBytes: 8 * 1024 * 1024,
  maxCongestionMs: 5_000,
  closeTimeoutMs: 2_000,
};

/** A handshake takes up to five round trips, each of which can approach the election timeout. */
export function linkSettingsFor(raft: { readonly electionTimeoutMaxMs: number }): Partial<LinkSettings> {
  return { dialTimeoutMs: Math.max(defaultLinkSettings.dialTimeoutMs, 5 * raft.electionTimeoutMaxMs) };
}

/** Returns the retry delay for a peer that refused the connection: 75 to 125 % of `linkSettings.refusedRetryMs`. */
export function refusedRetryMs(linkSettings: LinkSettings, random: Random): number {
  return linkSettings.refusedRetryMs * (0.75 + random.uint32() / 2 ** 33);
}

/** Tracks open channels, so that the transport can wait for all of them to close. */
export class OpenChannels {
  readonly #open = new Set<Channel>();
  readonly #allClosed = new Wakeup();

  /** Opens the channel and tracks it until it closes. */
  open(channel: Channel, handlers: ChannelHandlers): void {
    this.#open.add(channel);
    channel.open({
      ...handlers,
      closed: (...end) => {
        this.#open.delete(channel);
        handlers.closed(...end);
        if (this.#open.size === 0) this.#allClosed.wake();
      },
    });
  }

  allClosed(): Promise<void> {
    return this.#open.size === 0 ? Promise.resolve() : this.#allClosed.wait();
  }
}
