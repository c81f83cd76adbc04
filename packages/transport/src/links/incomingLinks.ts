import {
  type Channel,
  type CloseCause,
  type HandshakeResult,
  type Hello,
  type MemberId,
  type NodeId,
  nodeIdOf,
  type PeerHello,
  type Refusal,
} from "@quorate/raft";
import { FrameDecoder } from "../codec/repeatedFrames.ts";
import { maxIncomingPeers } from "../limits.ts";
import type { LinkContext } from "./outgoingLink.ts";
import { readPeerHello, writePeerHello } from "./peerHello.ts";
import { negotiate } from "./versions.ts";

interface Incoming {
  readonly channel: Channel;
  readonly peer: PeerHello;
  /** The order of acceptance. If a member has two connections, the later one is kept. */
  readonly order: number;
}

/**
 * The receive-only connections from other members. A peer is admitted on its hello alone. A malformed frame
 * is logged and closes only its own connection.
 */
export class IncomingLinks {
  readonly #context: LinkContext;
  readonly #onPeerConnected: (peer: PeerHello) => void;
  readonly #current = new Map<MemberId, Incoming>();
  #accepted = 0;
  #isClosed = false;

  /** The callback runs whenever a peer opens a connection. */
  constructor(context: LinkContext, onPeerConnected: (peer: PeerHello) => void) {
    this.#context = context;
    this.#onPeerConnected = onPeerConnected;
  }

  accept(hello: Hello): HandshakeResult {
    const peer = this.#validate(hello);
    if ("kind" in peer) {
      this.#context.logger.info({ code: peer.code, node: hello.node }, `Refused a peer: ${peer.reason}`);
      return peer;
    }
    this.#accepted += 1;
    const order = this.#accepted;
    return {
      kind: "accept",
      hello: writePeerHello(this.#context.handlers.hello(), this.#context.versions),
      opened: (channel) => this.#opened(channel, peer, order),
    };
  }

  /** Returns the address that the node advertised on its open connection, if it has one. */
  addressOf(node: NodeId): string | undefined {
    return [...this.#current.values()].findLast(({ peer }) => nodeIdOf(peer.member) === node)?.peer.address;
  }

  close(): void {
    this.#isClosed = true;
    for (const { channel } of [...this.#current.values()]) channel.close("this node is closing");
  }

  #validate(hello: Hello): PeerHello | Refusal {
    if (this.#isClosed) return refuse("CLOSING", "This node is closing.");
    // Check versions first, because a later protocol may use different hello fields.
    const agreed = negotiate(this.#context.versions, hello.protocol);
    if (agreed.kind === "refuse") return agreed;
    const peer = readPeerHello(hello);
    if (typeof peer === "string") return refuse("HELLO", peer);
    const self = nodeIdOf(this.#context.handlers.hello().member);
    if (hello.to !== self) {
      return refuse("WRONG_NODE", `Expected node ${hello.to ?? "(none)"}, but this is node ${self}.`);
    }
    const refusal = this.#context.handlers.admit(peer);
    if (refusal !== undefined) return refusal;
    if (this.#current.size >= maxIncomingPeers && !this.#current.has(peer.member)) {
      return refuse("BUSY", `This node has reached its limit of ${maxIncomingPeers} peer connections.`);
    }
    return peer;
  }

  #opened(channel: Channel, peer: PeerHello, order: number): void {
    const older = this.#current.get(peer.member);
    if (this.#isClosed || (older !== undefined && older.order > order)) {
      channel.close(this.#isClosed ? "this node is closing" : "replaced by a newer connection");
      return;
    }
    this.#current.set(peer.member, { channel, peer, order });
    older?.channel.close("replaced by a newer connection");
    const decoder = new FrameDecoder();
    this.#context.channels.open(channel, {
      frame: (bytes) => this.#received(channel, peer.member, decoder, bytes),
      closed: (cause, reason) => this.#ended(channel, peer.member, cause, reason),
    });
    this.#context.logger.debug({ peer: peer.member, address: peer.address }, `${peer.member} has connected.`);
    this.#onPeerConnected(peer);
  }

  #received(channel: Channel, member: MemberId, decoder: FrameDecoder, bytes: Uint8Array): void {
    const frame = decoder.decode(bytes);
    if (frame === undefined) {
      const fields = { peer: member, bytes: bytes.length };
      this.#context.logger.warn(fields, `Closing the connection from ${member}: it sent a malformed frame.`);
      channel.close("malformed frame");
      return;
    }
    this.#context.handlers.received(member, frame.sequence, frame.messages);
  }

  #ended(channel: Channel, member: MemberId, cause: CloseCause, reason: string): void {
    if (this.#current.get(member)?.channel === channel) this.#current.delete(member);
    this.#context.logger.debug({ peer: member, cause, reason }, `The connection from ${member} closed.`);
    this.#context.handlers.lost(member, cause);
  }
}

function refuse(code: string, reason: string): Refusal {
  return { kind: "refuse", code, reason };
}
