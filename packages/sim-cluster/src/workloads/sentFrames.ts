/** Observes the frames that a client sends. */
import type { Channel, Network } from "@quorate/base";
import { decodeBatch, decodeProposal } from "@quorate/protocol";
import { readRequests } from "@quorate/transport/links";
import type { History } from "../invariants/history.ts";

/** Wraps a `Network`. Each observer is called before the method of a channel that has its name. */
export function observeChannels(
  network: Network,
  observers: Partial<Pick<Channel, "send" | "close">>,
): Network {
  const seen = (channel: Channel): Channel => ({
    get bufferedBytes() {
      return channel.bufferedBytes;
    },
    open: (handlers) => channel.open(handlers),
    send(frame) {
      observers.send?.(frame);
      channel.send(frame);
    },
    close(code, reason) {
      observers.close?.(code, reason);
      channel.close(code, reason);
    },
  });
  return {
    async dial(address, hello, options) {
      const { channel, hello: response } = await network.dial(address, hello, options);
      return { channel: seen(channel), hello: response };
    },
    listen: (address, accept) => network.listen(address, accept),
  };
}

/** The previous attempt of each command that a client has sent in a batch, by session and sequence number. */
export type BatchAttempts = Map<string, { readonly size: number; readonly leaders: number }>;

/** Records the coverage probes for the batches in a frame. */
export function probeBatches(history: History, attempts: BatchAttempts, frame: Uint8Array): void {
  for (const { body } of readRequests(frame) ?? []) {
    if (body.kind !== "execute") continue;
    const ids = (decodeBatch(body.proposal) ?? [body.proposal]).flatMap((bytes) => {
      const decoded = decodeProposal(bytes);
      const origin = decoded.kind === "proposal" ? decoded.proposal.origin : undefined;
      return origin?.kind === "session" ? `${origin.session} ${origin.sequence}` : [];
    });
    const before = attempts.get(ids[0] ?? "");
    const now = { size: ids.length, leaders: history.leaders.size };
    if (now.size > 1) for (const id of ids) attempts.set(id, now);
    if (before === undefined) continue;
    history.probe(now.size < before.size ? "batch split by a cancelled call" : "batch retried");
    if (now.leaders > before.leaders) history.probe("batch cut off by a leader change");
  }
}
