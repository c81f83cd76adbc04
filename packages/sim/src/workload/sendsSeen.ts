/** Wraps a network port to call `sent` before each frame. */
import type { Channel, Network } from "@quorate/raft";

export function observeSends(network: Network, sent: () => void): Network {
  const seen = (channel: Channel): Channel => ({
    get bufferedBytes() {
      return channel.bufferedBytes;
    },
    open: (handlers) => channel.open(handlers),
    send(frame) {
      sent();
      channel.send(frame);
    },
    close: (reason) => channel.close(reason),
  });
  return {
    async dial(address, hello, options) {
      const { channel, hello: response } = await network.dial(address, hello, options);
      return { channel: seen(channel), hello: response };
    },
    listen: (address, accept) => network.listen(address, accept),
  };
}
