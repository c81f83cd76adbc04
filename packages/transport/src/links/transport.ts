/**
 * The peer transport, over any network. A node sends on the connections that it dials, and receives on the
 * connections that it accepts.
 *
 *            ┌── dials ──▶ b     a sends to b
 *     node a │
 *            └◀─ accepts ─ b     a receives from b
 *
 * The transport has no Raft logic. The node decides which peers may connect and handles all messages.
 */
import {
  AbortScope,
  type Channel,
  type Clock,
  type CloseCause,
  type CloseCode,
  ConnectionRefusedError,
  guardLogger,
  type HandshakeResult,
  type Hello,
  invariant,
  type Logger,
  type Network,
  type Random,
  type Refusal,
  type RefusalCode,
  TaskSet,
  withTimeout,
} from "@quorate/base";
import {
  type BrokenLink,
  type MemberId,
  type NodeId,
  nodeIdOf,
  type PeerHello,
  type PeerMessage,
  type PeerTarget,
  type Transport,
  type TransportHandlers,
} from "@quorate/raft";
import { decodeFrame } from "../codec/frame.ts";
import { negotiate, peerVersions, type VersionRange } from "../codec/hello.ts";
import { frameTargetBytes, maxIncomingPeers } from "../limits.ts";
import { defaultLinkSettings, type LinkContext, type LinkSettings, OpenChannels } from "./context.ts";
import { readPeerHello, writePeerHello } from "./handshake.ts";
import { OutgoingLink } from "./outgoingLink.ts";

export interface TransportOptions {
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  /** Default: no logging. */
  readonly logger?: Logger;
  readonly linkSettings?: Partial<LinkSettings>;
  /** The protocol versions to offer. A narrower range imitates an older release. Default: all supported versions. */
  readonly versions?: VersionRange;
}

/**
 * The transport does not open its own listener, because peers and clients share one port. The caller listens, and
 * calls `accept` for each hello whose role is `peer`:
 *
 *     network.listen(address, (hello) =>
 *       hello.role === peerRole ? transport.accept(hello) : clients.accept(hello))
 */
export interface PeerTransport extends Transport {
  /** Calls the node's `admit` handler to accept or refuse a peer's hello. This happens before any frame is decoded. */
  accept(hello: Hello): HandshakeResult;
}

export function createTransport(options: TransportOptions): PeerTransport {
  return new Links(options);
}

class Links implements PeerTransport {
  readonly #options: TransportOptions;
  readonly #settings: LinkSettings;
  readonly #channels = new OpenChannels();
  readonly #outgoing = new Map<NodeId, OutgoingLink>();
  readonly #greetings = new TaskSet();
  #context: LinkContext | undefined;
  #incoming: IncomingLinks | undefined;
  #isClosing = false;
  #closed: Promise<void> | undefined;

  constructor(options: TransportOptions) {
    this.#options = options;
    this.#settings = Object.freeze({ ...defaultLinkSettings, ...options.linkSettings });
  }

  start(handlers: TransportHandlers): void {
    invariant(this.#context === undefined, "a transport is started once");
    const { network, clock, random, versions = peerVersions } = this.#options;
    const logger = guardLogger(this.#options.logger);
    const guarded = this.#whileOpen(handlers);
    this.#context = {
      network,
      clock,
      random,
      logger,
      versions,
      linkSettings: this.#settings,
      handlers: guarded,
      channels: this.#channels,
    };
    this.#incoming = new IncomingLinks(this.#context, (peer: PeerHello) => {
      this.#outgoing.get(nodeIdOf(peer.member))?.onPeerConnected(peer);
    });
  }

  accept(hello: Hello): HandshakeResult {
    if (this.#isClosing) return { kind: "refuse", code: "CLOSING", reason: "This node is closing." };
    if (this.#incoming === undefined) {
      return { kind: "refuse", code: "STARTING", reason: "This node is starting. Try again shortly." };
    }
    return this.#incoming.accept(hello);
  }

  setPeers(peers: readonly PeerTarget[]): void {
    const context = this.#context;
    invariant(context !== undefined, "a transport is started before it is given peers");
    if (this.#isClosing) return;
    const self = nodeIdOf(context.handlers.hello().member);
    const wanted = new Map(peers.filter(({ nodeId }) => nodeId !== self).map((peer) => [peer.nodeId, peer]));
    for (const [node, link] of [...this.#outgoing]) {
      if (wanted.has(node)) continue;
      this.#outgoing.delete(node);
      link.close("UNUSED", "removed from the peer list");
    }
    for (const [node, target] of wanted) {
      const link = this.#outgoing.get(node);
      if (link !== undefined) link.setTarget(target);
      else this.#outgoing.set(node, new OutgoingLink(context, target, this.#incoming?.addressOf(node)));
    }
  }

  async greet({ nodeId, addresses }: PeerTarget): Promise<boolean> {
    if (this.#context === undefined || this.#isClosing) return false;
    const context = this.#context;
    const greetings = addresses.map((address) =>
      this.#dialOnce(context, address, { to: nodeId, greeting: "1" }),
    );
    // Even a successful greeting ends with a refusal. The link to the peer reports why the peer is unreachable.
    return (await Promise.allSettled(greetings)).some(
      (result) => result.status === "fulfilled" || isReceipt(result.reason),
    );
  }

  async challenge(address: string): Promise<Refusal | undefined> {
    if (this.#context === undefined || this.#isClosing) return undefined;
    const { handlers } = this.#context;
    const [answer] = await Promise.allSettled([this.#dialOnce(this.#context, address, { challenge: "1" })]);
    if (answer.status === "rejected") {
      // The other node is often absent or not yet started. Once it is a member, the link to it reports why.
      return answer.reason instanceof ConnectionRefusedError ? answer.reason.refusal : undefined;
    }
    const peer = readPeerHello(answer.value);
    if (typeof peer === "object") handlers.challenged(peer);
    return undefined;
  }

  /** Exchanges hellos over a new connection, and closes it. */
  #dialOnce(
    { network, handlers, versions, linkSettings }: LinkContext,
    address: string,
    fields: Hello,
  ): Promise<Hello> {
    const own = { ...writePeerHello(handlers.hello(), versions), ...fields };
    return this.#greetings.run(new AbortScope(), async ({ signal }) => {
      const { channel, hello } = await network.dial(address, own, {
        signal,
        timeoutMs: linkSettings.dialTimeoutMs,
      });
      channel.close("UNUSED", "the greeting is complete");
      return hello;
    });
  }

  brokenLinks(): readonly BrokenLink[] {
    const links: BrokenLink[] = [];
    for (const { broken } of this.#outgoing.values()) if (broken !== undefined) links.push(broken);
    return links;
  }

  send(to: MemberId, messages: readonly PeerMessage[]): void {
    const link = this.#outgoing.get(nodeIdOf(to));
    if (this.#context === undefined || link?.member !== to || !link.canSend()) return;
    if (messages.length === 0) return;
    const sequence = this.#context.handlers.sequence();
    if (messages.length === 1) link.send(sequence, messages);
    else for (const part of frameParts(messages)) link.send(sequence, part);
  }

  close(): Promise<void> {
    this.#closed ??= this.#close();
    return this.#closed;
  }

  async #close(): Promise<void> {
    this.#isClosing = true;
    this.#incoming?.close();
    this.#greetings.cancel("this node is closing");
    for (const link of this.#outgoing.values()) link.close("CLOSING", "this node is closing");
    this.#outgoing.clear();
    await withTimeout(this.#options.clock, this.#settings.closeTimeoutMs, this.#channels.allClosed());
  }

  /** Suppresses events after the node has called `close`. */
  #whileOpen(handlers: TransportHandlers): TransportHandlers {
    const isOpen = (): boolean => !this.#isClosing;
    return {
      hello: () => handlers.hello(),
      sequence: () => handlers.sequence(),
      reached: (peer) => isOpen() && handlers.reached(peer),
      challenged: (peer) => isOpen() && handlers.challenged(peer),
      admit: (peer) => handlers.admit(peer),
      connected: (peer, isKnownAddress) => isOpen() && handlers.connected(peer, isKnownAddress),
      received: (from, sequence, messages, hello) =>
        isOpen() && handlers.received(from, sequence, messages, hello),
      receiving: (from) => isOpen() && handlers.receiving?.(from),
      disconnected: (peer) => isOpen() && handlers.disconnected(peer),
      lost: (peer, cause) => isOpen() && handlers.lost(peer, cause),
      refusedBy: (node, refusal) => isOpen() && handlers.refusedBy(node, refusal),
    };
  }
}

function isReceipt(error: unknown): boolean {
  return error instanceof ConnectionRefusedError && error.refusal.code === "GREETED";
}

/**
 * Splits a large batch of messages into several frames, so that no frame approaches the size limit or blocks the link
 * for long. A heartbeat does not share a frame with bulk data, because a new leader's first one must arrive in time.
 */
function frameParts(messages: readonly PeerMessage[]): readonly (readonly PeerMessage[])[] {
  const parts: PeerMessage[][] = [];
  let part: PeerMessage[] = [];
  let bytes = 0;
  for (const message of messages) {
    const size = estimateBytes(message);
    const targetBytes = part[0]?.kind === "heartbeat" ? heartbeatFrameBytes : frameTargetBytes;
    if (part.length > 0 && bytes + size > targetBytes) {
      parts.push(part);
      part = [];
      bytes = 0;
    }
    part.push(message);
    bytes += size;
  }
  parts.push(part);
  return parts;
}

const overheadBytes = 16;
const heartbeatFrameBytes = 4_096;

function estimateBytes(message: PeerMessage): number {
  if (message.kind === "snapshotChunk") return overheadBytes + message.data.length;
  if (message.kind !== "appendRequest") return overheadBytes;
  let bytes = overheadBytes;
  for (const entry of message.entries) bytes += entry.data.length + overheadBytes;
  return bytes;
}

interface Incoming {
  readonly channel: Channel;
  readonly peer: PeerHello;
  /** A counter that increases with each accepted connection. If a member has two connections, the later one is kept. */
  readonly order: number;
}

/**
 * The receive-only connections from other members. A peer is admitted or refused based only on its hello. If a frame is
 * malformed, this class logs a warning and closes only the connection that delivered the frame.
 */
class IncomingLinks {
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
      if (hello.greeting === undefined && hello.challenge === undefined) {
        this.#context.logger.info({ code: peer.code, peer: hello.node }, `Refused a peer: ${peer.reason}`);
      }
      return peer;
    }
    this.#accepted += 1;
    const order = this.#accepted;
    return {
      kind: "accept",
      hello: writePeerHello(this.#context.handlers.hello(), this.#context.versions),
      opened: (channel) =>
        hello.challenge === undefined
          ? this.#opened(channel, peer, order)
          : channel.close("UNUSED", "the challenge is answered"),
    };
  }

  /** Returns the address that `node` advertised when it connected, or undefined if `node` has no open connection. */
  addressOf(node: NodeId): string | undefined {
    return [...this.#current.values()].findLast(({ peer }) => nodeIdOf(peer.member) === node)?.peer.address;
  }

  close(): void {
    this.#isClosed = true;
    for (const { channel } of [...this.#current.values()]) channel.close("CLOSING", "this node is closing");
  }

  #validate(hello: Hello): PeerHello | Refusal {
    if (this.#isClosed) return refuse("CLOSING", "This node is closing.");
    // Check versions first, because a later protocol may use different hello fields.
    const agreed = negotiate(this.#context.versions, hello.protocol);
    if (agreed.kind === "refuse") return agreed;
    const peer = readPeerHello(hello);
    if (typeof peer === "string") return refuse("HELLO", peer);
    if (hello.challenge !== undefined) {
      this.#context.handlers.challenged(peer);
      return peer;
    }
    const { member, clusterId } = this.#context.handlers.hello();
    const self = nodeIdOf(member);
    // If another cluster has a member at this address, `admit` refuses that cluster and reports the conflict.
    const isConflict = hello.member === "1" && new Set([undefined, clusterId, peer.clusterId]).size === 3;
    if (hello.to !== self && !isConflict) {
      return refuse("WRONG_NODE", `Expected node ${hello.to ?? "(none)"}, but this is node ${self}.`);
    }
    this.#context.handlers.reached(peer);
    if (hello.greeting !== undefined) return refuse("GREETED", "The greeting was received.");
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
      if (this.#isClosed) channel.close("CLOSING", "this node is closing");
      else channel.close("REPLACED", "replaced by a newer connection");
      return;
    }
    this.#current.set(peer.member, { channel, peer, order });
    older?.channel.close("REPLACED", "replaced by a newer connection");
    this.#context.channels.open(channel, {
      frame: (bytes) => this.#received(channel, peer, bytes),
      progress: () => this.#context.handlers.receiving?.(peer.member),
      closed: (...end) => this.#ended(channel, peer.member, ...end),
    });
    this.#context.logger.debug({ peer: peer.member, address: peer.address }, `${peer.member} has connected.`);
    this.#onPeerConnected(peer);
  }

  #received(channel: Channel, hello: PeerHello, bytes: Uint8Array): void {
    const { member } = hello;
    const frame = decodeFrame(bytes);
    if (frame === undefined) {
      const fields = { peer: member, bytes: bytes.length };
      this.#context.logger.warn(fields, `Closing the connection from ${member}: it sent a malformed frame.`);
      channel.close("PROTOCOL_ERROR", "malformed frame");
      return;
    }
    this.#context.handlers.received(member, frame.sequence, frame.messages, hello);
  }

  #ended(channel: Channel, member: MemberId, cause: CloseCause, reason: string, code: CloseCode): void {
    if (this.#current.get(member)?.channel === channel) this.#current.delete(member);
    this.#context.logger.debug(
      { peer: member, cause, code, reason },
      `The connection from ${member} closed.`,
    );
    this.#context.handlers.lost(member, cause);
  }
}

function refuse(code: RefusalCode, reason: string): Refusal {
  return { kind: "refuse", code, reason };
}
