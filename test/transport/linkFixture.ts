/** Members with transports on an in-memory network, in virtual time. */
import type { Channel, DialOptions, Listener, Network, Refusal } from "@quorate/base";
import type { NodeId, PeerHello } from "@quorate/raft";
import { createTransport, memoryNetwork } from "@quorate/transport/internal";
import { peerVersions } from "../../packages/transport/src/codec/hello.ts";
import { writePeerHello } from "../../packages/transport/src/links/handshake.ts";
import type { PeerTransport } from "../../packages/transport/src/links/transport.ts";
import {
  type LogLine,
  member,
  nodeSide,
  recordingLogger,
  seededRandom,
  type TransportEvents,
  type VirtualClock,
  virtualClock,
} from "./harness.ts";

export interface World {
  readonly network: Network;
  readonly clock: VirtualClock;
  /** Every address that was dialled, and when. */
  readonly dials: { address: string; atMs: number }[];
}

export function world(): World {
  const clock = virtualClock();
  const dials: World["dials"] = [];
  const memory = memoryNetwork();
  const network: Network = {
    dial(address, hello, options) {
      dials.push({ address, atMs: clock.nowMs() });
      return memory.dial(address, hello, options);
    },
    listen: (address, accept) => memory.listen(address, accept),
  };
  return { network, clock, dials };
}

export interface Node {
  readonly name: string;
  readonly hello: { -readonly [Key in keyof PeerHello]: PeerHello[Key] };
  readonly transport: PeerTransport;
  readonly events: TransportEvents;
  readonly lines: LogLine[];
  readonly listener: Listener;
  /** The members that this node refuses. */
  readonly refusals: Map<string, Refusal>;
  /** Closes all connections and the listener, as killing the process would. */
  stop(): Promise<void>;
}

export const clusterId = "0123456789abcdef0123456789abcdef";

export async function node(at: World, name: string, port = 1, incarnation = 1): Promise<Node> {
  const hello = {
    member: member(name, incarnation),
    clusterId,
    runId: "5".repeat(16),
    bootCount: 1,
    sequence: 10,
    address: `ws://${name}:${port}`,
    priority: 1,
    supportedVersion: 1,
  };
  const refusals = new Map<string, Refusal>();
  const side = nodeSide(
    () => ({ ...hello }),
    (peer) => refusals.get(peer.member),
  );
  const { logger, lines } = recordingLogger();
  const transport = createTransport({
    network: at.network,
    clock: at.clock,
    random: seededRandom(port),
    logger,
  });
  transport.start(side.handlers);
  const listener = await at.network.listen(hello.address, (shown) => transport.accept(shown));
  return {
    name,
    hello,
    transport,
    events: side.events,
    lines,
    listener,
    refusals,
    async stop() {
      await Promise.all([listener.close(), transport.close()]);
    },
  };
}

export function link(from: Node, to: string, ...addresses: string[]): void {
  from.transport.setPeers([{ nodeId: to as NodeId, addresses }]);
}

/** Connects to a node as `peer`, without a transport. */
export async function connectAs(at: World, peer: PeerHello, to: Node): Promise<Channel> {
  const hello = writePeerHello(peer, peerVersions, to.name as NodeId);
  const { channel } = await at.network.dial(to.hello.address, hello, dialOptions);
  return channel;
}

export const dialOptions: DialOptions = { signal: new AbortController().signal, timeoutMs: 1_000 };

export function recorder(channel: Channel): { frames: Uint8Array[]; ends: string[] } {
  const frames: Uint8Array[] = [];
  const ends: string[] = [];
  channel.open({
    frame: (bytes) => frames.push(bytes),
    closed: (cause, reason) => ends.push(`${cause}: ${reason}`),
  });
  return { frames, ends };
}

export const warnings = (from: Node): string[] =>
  from.lines.filter(({ level }) => level === "warn").map((l) => l.message);
