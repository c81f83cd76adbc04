/**
 * Delivers old Raft messages to a node that has restarted. Raft must tolerate a message that arrives after its sender
 * and its receiver have both restarted. The simulated network cannot cause this, because a frame dies with its
 * connection.
 */
import type { MemberId, PeerMessage, Transport, TransportHandlers } from "@quorate/raft";
import type { World } from "../environment/world.ts";
import type { SimulatedHost } from "./host.ts";

/** The number of frames that a host keeps. A new frame replaces a random one, so their ages vary widely. */
const keptFrames = 16;
const deliveredWithinMs = 500;

/** Wraps the transport of `self`. The wrapper has no effect unless the link profile sets `lateReplay`. */
export function withLateFrames(
  world: World,
  host: SimulatedHost,
  self: MemberId,
  inner: Transport,
): Transport {
  const { paths, scheduler, trace } = world;
  const random = world.random(`late frames ${host.name} start ${host.starts}`);
  // Only the handshake protects a node whose directory was rolled back, and a late frame has no handshake.
  const isEnabled = (): boolean =>
    paths.link.lateReplay > 0 && host.member?.member === self && host.damage !== "rolledBack";
  const start = (handlers: TransportHandlers): void => {
    for (const { to, frame } of host.pastFrames) {
      scheduler.schedule(random.below(deliveredWithinMs), host.process, () => {
        if (to !== self || !isEnabled()) return;
        trace.note(host.name, `a frame that ${frame[0]} sent before the restart arrives`);
        handlers.received(...frame);
      });
    }
    const received: TransportHandlers["received"] = (...frame) => {
      if (isEnabled() && frame[2].every(isRaftMessage)) {
        const at = host.pastFrames.length < keptFrames ? host.pastFrames.length : random.below(keptFrames);
        host.pastFrames[at] = { to: self, frame };
      }
      handlers.received(...frame);
    };
    inner.start({ ...handlers, received });
  };
  return { ...inner, start };
}

function isRaftMessage({ kind }: PeerMessage): boolean {
  return kind !== "diskReport" && !kind.startsWith("bootstrap");
}
