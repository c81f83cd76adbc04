/**
 * The transport delivers messages between members. It may lose, delay, duplicate or reorder messages, but it never
 * corrupts or forges them.
 */

import type { CloseCause, Refusal } from "@quorate/base";
import type { Message } from "../core/messages.ts";
import type { MemberId, NodeId } from "../core/types.ts";
import type { BootstrapRecord } from "./storage.ts";

/** A Raft message, a bootstrap message or a disk report. */
export type PeerMessage = Message | BootstrapMessage | DiskReport;

/** How short a node is of disk space, from best to worst. See `DiskMonitor`. */
export const diskLevels = ["ok", "tight", "low", "full", "exhausted"] as const;
export type DiskLevel = (typeof diskLevels)[number];

/** A node sends this message every second while its level is `low` or worse, and once when that ends. */
export interface DiskReport {
  readonly kind: "diskReport";
  readonly level: DiskLevel;
}

/** The information that a peer sends in the handshake. */
export interface PeerHello {
  readonly member: MemberId;
  /** Undefined until the peer is initialized. */
  readonly clusterId: string | undefined;
  /**
   * 16 random hexadecimal digits, generated at each start. If a hello has an old `bootCount` or `sequence`, this id
   * shows whether the hello was only delayed or the peer restarted with an older copy of its data.
   */
  readonly runId: string;
  readonly bootCount: number;
  readonly sequence: number;
  /** The peer's advertised address. */
  readonly address: string;
  /** See `RaftOptions.priority`. */
  readonly priority: number;
  /** See `RaftOptions.heartbeatMs`. It is used only for a warning. */
  readonly heartbeatMs?: number | undefined;
  /** The peer's wall clock when it sent the hello. Release 0.1.0 omits it. */
  readonly wallMs?: number | undefined;
  /** The peer's highest supported cluster version. See `ClusterVersions`. */
  readonly supportedVersion: number;
  /** True if the peer has no disk, and therefore loses its data when it stops. */
  readonly isVolatile?: boolean | undefined;
  /** See `Features.offered`. Default: none. */
  readonly features?: FeatureVersions | undefined;
  /** See `DuplicateGuard`. */
  readonly precedence?: number | undefined;
}

/** A version for each feature name. See `Features`. */
export type FeatureVersions = ReadonlyMap<string, number>;

/**
 * A node that the transport stays connected to, and that node's possible addresses. An address is used only while the
 * node that responds there has the expected node id.
 */
export interface PeerTarget {
  readonly nodeId: NodeId;
  readonly addresses: readonly string[];
  /**
   * The target's incarnations in the current configuration. Default: none. If an incarnation is added, the
   * transport discards its back-off for the target and connects immediately.
   */
  readonly members?: readonly MemberId[];
}

/** A member to which every dial has failed for several seconds. */
export interface BrokenLink {
  readonly nodeId: NodeId;
  readonly addresses: readonly string[];
  /** Why the latest dial failed. */
  readonly reason: string;
}

export interface TransportHandlers {
  /** Returns this node's current hello. */
  hello(): PeerHello;
  /** Returns the hello's `sequence`, which is also sent with every frame. */
  sequence(): number;
  /** Called for each incoming hello that names this node, before `admit`. A greeting causes only this call. */
  reached(peer: PeerHello): void;
  /** Called on both sides of a `Transport.challenge`. No other handler is called for that connection. */
  challenged(peer: PeerHello): void;
  /** Validates a peer before any of its frames is decoded. Called for both incoming and outgoing connections. */
  admit(peer: PeerHello): Refusal | undefined;
  /**
   * Called when the outgoing connection to the peer opens. `isKnownAddress` is true if the dialled address is listed in
   * the peer's `PeerTarget`.
   */
  connected(peer: PeerHello, isKnownAddress: boolean): void;
  /** Called when the outgoing connection to the peer closes, before `lost`. */
  disconnected(peer: MemberId): void;
  /**
   * `sequence` identifies the sender's last durable write at the time of sending. `hello` is that of the connection.
   */
  received(from: MemberId, sequence: number, messages: readonly PeerMessage[], hello: PeerHello): void;
  /** Called when a part of a frame arrives, so that a slow link does not look like a dead leader. */
  receiving?(from: MemberId): void;
  /**
   * Called when an incoming or outgoing connection closes. The cause `remote` means that the peer closed the connection
   * or died.
   */
  lost(peer: MemberId, cause: CloseCause): void;
  /** Called when a peer refuses this node's handshake. */
  refusedBy(node: NodeId, refusal: Refusal): void;
}

export interface Transport {
  /** Called once, before anything else. */
  start(handlers: TransportHandlers): void;
  /** Replaces the set of nodes to stay connected to. */
  setPeers(peers: readonly PeerTarget[]): void;
  /**
   * Delivers this node's hello to each address of the target over a new connection, which then closes. The existing
   * link to the target is not affected. The target may be this node. Resolves with true if the target received the
   * hello and responded. Never rejects.
   */
  greet(target: PeerTarget): Promise<boolean>;
  /**
   * Exchanges hellos with whichever node is at `address`, and resolves with its refusal, if any. Resolves even if there
   * is no node. See `DuplicateGuard`.
   */
  challenge(address: string): Promise<Refusal | undefined>;
  brokenLinks(): readonly BrokenLink[];
  /**
   * Sends one frame. Drops the frame if the peer is disconnected or the buffer is full. This is safe, because Raft
   * retries.
   */
  send(to: MemberId, messages: readonly PeerMessage[]): void;
  close(): Promise<void>;
}

/** The coordinator's proposal to bootstrap a cluster of these nodes. */
export interface BootstrapPrepare {
  readonly kind: "bootstrapPrepare";
  /** Every listed node's id and address, sorted by id. */
  readonly peers: readonly PeerAddress[];
}

export interface PeerAddress {
  readonly nodeId: NodeId;
  readonly address: string;
}

/**
 * An uninitialized node's promise to accept only this coordinator. The node stores the promise durably before sending
 * it.
 */
export interface BootstrapPromise {
  readonly kind: "bootstrapPromise";
  readonly coordinator: MemberId;
  readonly peers: readonly PeerAddress[];
}

/** Rejects a bootstrap proposal, with a human-readable reason. */
export interface BootstrapReject {
  readonly kind: "bootstrapReject";
  readonly reason: string;
}

/** Delivers the bootstrap record to a member. The coordinator or any initialized member can send it. */
export interface BootstrapCommit {
  readonly kind: "bootstrapCommit";
  readonly bootstrap: BootstrapRecord;
}

/** Confirms that the sender is initialized, so that the receiver stops resending `BootstrapCommit`. */
export interface BootstrapAck {
  readonly kind: "bootstrapAck";
  readonly clusterId: string;
}

export type BootstrapMessage =
  | BootstrapPrepare
  | BootstrapPromise
  | BootstrapReject
  | BootstrapCommit
  | BootstrapAck;

const bootstrapKinds: ReadonlySet<string> = new Set<BootstrapMessage["kind"]>([
  "bootstrapPrepare",
  "bootstrapPromise",
  "bootstrapReject",
  "bootstrapCommit",
  "bootstrapAck",
]);

/** Returns true if a peer message belongs to the bootstrap protocol. */
export function isBootstrapMessage(message: { readonly kind: string }): message is BootstrapMessage {
  return bootstrapKinds.has(message.kind);
}
