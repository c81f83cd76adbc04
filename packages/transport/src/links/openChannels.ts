import type { Channel, ChannelHandlers } from "@quorate/raft";

/** Tracks open channels, so that the transport can wait for all of them to close. */
export class OpenChannels {
  readonly #open = new Set<Channel>();
  #onAllClosed: (() => void) | undefined;

  /** Opens the channel and tracks it until it closes. */
  open(channel: Channel, handlers: ChannelHandlers): void {
    this.#open.add(channel);
    channel.open({
      frame: handlers.frame,
      closed: (cause, reason) => {
        this.#open.delete(channel);
        handlers.closed(cause, reason);
        if (this.#open.size === 0) this.#onAllClosed?.();
      },
    });
  }

  allClosed(): Promise<void> {
    if (this.#open.size === 0) return Promise.resolve();
    return new Promise((resolve) => {
      this.#onAllClosed = resolve;
    });
  }
}
