/** A network wrapper that counts frames and bytes. */
import type { Channel, Network } from "@quorate/base";

export interface FrameCount {
  count: number;
  bytes: number;
}

export function countedNetwork(network: Network, frames: FrameCount): Network {
  return {
    listen: (address, accept) => network.listen(address, accept),
    async dial(address, hello, options) {
      const dialed = await network.dial(address, hello, options);
      return { ...dialed, channel: counted(dialed.channel, frames) };
    },
  };
}

function counted(channel: Channel, frames: FrameCount): Channel {
  return {
    get bufferedBytes() {
      return channel.bufferedBytes;
    },
    open(handlers) {
      channel.open({
        frame(bytes) {
          frames.count += 1;
          frames.bytes += bytes.length;
          handlers.frame(bytes);
        },
        closed: (...end) => handlers.closed(...end),
      });
    },
    send(frame) {
      frames.count += 1;
      frames.bytes += frame.length;
      channel.send(frame);
    },
    close: (code, reason) => channel.close(code, reason),
  };
}
