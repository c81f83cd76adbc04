/**
 * Partitions the nodes of `quorate cluster`. A partition affects every connection between two nodes, including relays
 * and the connections of a node's own client. Both ends enforce it, because a paused node learns of it late.
 */
import { type Accept, type Channel, type Network, QuorateError } from "@quorate/base";

/** The hello field that distinguishes the connections of a node from those of an application. */
const dialerField = "dialer";
const reason = "a node is isolated. Press Reconnect in the dashboard.";

/** The node ids at the two ends of a connection. The id is undefined for an address that no node uses. */
type Ends = readonly [string, string | undefined];

export class Partition {
  #isolated: readonly string[] = [];
  readonly #channels = new Map<Channel, Ends>();

  /** Replaces the set of isolated nodes, and closes their connections. */
  isolate(nodes: readonly string[]): void {
    this.#isolated = nodes;
    for (const [channel, ends] of this.#channels) if (this.#separates(ends)) channel.close("REFUSED", reason);
  }

  wrap(network: Network, id: string, peers: Readonly<Record<string, string>>): Network {
    return {
      dial: async (address, hello, options) => {
        const ends: Ends = [id, Object.keys(peers).find((peer) => peers[peer] === address)];
        if (this.#separates(ends)) {
          const message = `Cannot connect to ${address}: ${reason}`;
          throw new QuorateError("UNAVAILABLE", message, { retryable: true });
        }
        const dialed = await network.dial(address, { ...hello, [dialerField]: id }, options);
        return { ...dialed, channel: this.#track(dialed.channel, ends) };
      },
      listen: (address, accept) => network.listen(address, this.#filter(accept, id)),
    };
  }

  #filter(accept: Accept, id: string): Accept {
    return (hello, ...rest) => {
      if (hello[dialerField] === undefined) return accept(hello, ...rest);
      const ends: Ends = [id, hello[dialerField]];
      if (this.#separates(ends)) return { kind: "refuse", code: "BUSY", reason };
      const result = accept(hello, ...rest);
      if (result.kind === "refuse") return result;
      return { ...result, opened: (channel) => result.opened(this.#track(channel, ends)) };
    };
  }

  #separates(ends: Ends): boolean {
    return ends[0] !== ends[1] && this.#isolated.some((id) => ends.includes(id));
  }

  #track(channel: Channel, ends: Ends): Channel {
    const open = channel.open.bind(channel);
    channel.open = (handlers) => {
      this.#channels.set(channel, ends);
      open({
        ...handlers,
        closed: (...end) => {
          this.#channels.delete(channel);
          handlers.closed(...end);
        },
      });
      // The partition may have started during the handshake.
      if (this.#separates(ends)) channel.close("REFUSED", reason);
    };
    return channel;
  }
}
