/**
 * Bootstraps a new cluster, and sends the bootstrap record to members that lack it.
 *
 * The node with the lowest id is the coordinator. It creates the cluster only after every listed node has durably
 * promised to join that cluster. A node that has made a promise accepts no other coordinator. A node that was ever a
 * member accepts no coordinator at all. One peer list therefore never produces two clusters, even if a node is wiped.
 *
 * Messages may be lost, so they are repeated until a response arrives.
 */

import { type Clock, QuorateError, type Random, randomHex, Timer, unreachable } from "@quorate/base";
import { votersOnly } from "../../core/quorum.ts";
import {
  type Configuration,
  type Member,
  type MemberId,
  maxVoters,
  type NodeId,
  nodeIdOf,
} from "../../core/types.ts";
import type { BootstrapRecord, LogStore } from "../../ports/index.ts";
import type { BootstrapMessage, PeerAddress } from "../../ports/transport.ts";
import type { StandingState } from "../joinAndLeave/contract.ts";

export interface BootstrapPorts {
  readonly log: LogStore;
  readonly random: Random;
  readonly self: MemberId;
  /** All initial nodes, including this one, sorted by id. */
  readonly peers: readonly PeerAddress[];
  /** See `StartOptions.bootstrap`. */
  readonly isRuledOut?: boolean | undefined;
  readonly clock: Clock;
  /** The standing decides whether this node may coordinate, promise or accept a bootstrap record. */
  standing(): StandingState;
  /** Returns true if the member is in the effective configuration. Called only on an initialized node. */
  isMember(member: MemberId): boolean;
  /** Returns the highest cluster version that this node or a peer supports. */
  supportedVersionOf(member: MemberId): number;
  send(to: MemberId, message: BootstrapMessage): void;
  /** Called once, when the bootstrap record is durable. */
  initialized(bootstrap: BootstrapRecord): void;
  rejectedBy(peer: NodeId, reason: string): void;
  failed(error: unknown): void;
}

const repeatMs = 200;

export class Bootstrapper {
  readonly #ports: BootstrapPorts;
  /** Connected peers that are not known to be initialized. */
  readonly #uninitialized = new Map<NodeId, MemberId>();
  readonly #promised = new Map<NodeId, MemberId>();
  #isInitializing = false;
  readonly #repeatTimer: Timer;

  constructor(ports: BootstrapPorts) {
    this.#ports = ports;
    this.#repeatTimer = new Timer(ports.clock);
  }

  /** Called when this node becomes the coordinator. */
  coordinate(): void {
    this.#sendToAll();
    this.#commitIfAllPromised();
  }

  stop(): void {
    this.#repeatTimer.stop();
  }

  connected(peer: MemberId, clusterId: string | undefined): void {
    if (clusterId !== undefined) this.markInitialized(peer);
    else {
      this.#uninitialized.set(nodeIdOf(peer), peer);
      this.#sendTo(peer);
      this.#scheduleRetry();
    }
  }

  /** Stops sending to the peer until it reconnects. */
  disconnected(peer: MemberId): void {
    this.markInitialized(peer);
  }

  /** Records that the peer no longer needs bootstrap messages. */
  markInitialized(peer: MemberId): void {
    if (this.#uninitialized.size === 0) return; // Fast path: this runs for every Raft message.
    if (this.#uninitialized.get(nodeIdOf(peer)) === peer) this.#uninitialized.delete(nodeIdOf(peer));
  }

  /** Repeats the messages until all connected peers are initialized. */
  #scheduleRetry(): void {
    if (this.#repeatTimer.isSet || this.#uninitialized.size === 0) return;
    this.#repeatTimer.set(repeatMs, () => {
      this.#sendToAll();
      this.#scheduleRetry();
    });
  }

  #sendToAll(): void {
    for (const peer of this.#uninitialized.values()) this.#sendTo(peer);
  }

  received(from: MemberId, message: BootstrapMessage): void {
    switch (message.kind) {
      case "bootstrapPrepare":
        this.#onPrepare(from, message.peers);
        return;
      case "bootstrapPromise":
        this.#onPromise(from, message.coordinator, message.peers);
        return;
      case "bootstrapReject":
        this.#ports.rejectedBy(nodeIdOf(from), message.reason);
        return;
      case "bootstrapCommit":
        this.#onCommit(from, message.bootstrap);
        return;
      case "bootstrapAck":
        if (message.clusterId === this.#clusterId) this.markInitialized(from);
        return;
      default:
        unreachable(message);
    }
  }

  #sendTo(peer: MemberId): void {
    const { lifecycle } = this.#ports.log;
    if (lifecycle.kind === "initialized") {
      if (!this.#ports.isMember(peer)) return;
      this.#ports.send(peer, { kind: "bootstrapCommit", bootstrap: lifecycle.bootstrap });
    } else if (this.#isCoordinator() && this.#promised.get(nodeIdOf(peer)) !== peer) {
      this.#ports.send(peer, { kind: "bootstrapPrepare", peers: this.#ports.peers });
    }
  }

  #onPrepare(coordinator: MemberId, proposedPeers: readonly PeerAddress[]): void {
    const { log, peers, send, failed } = this.#ports;
    // `bootstrapCommit` arrived before this `bootstrapPrepare`, so no promise is needed.
    if (this.#isInitializing && log.lifecycle.kind === "uninitialized") return;
    const reason = this.#rejectionReason(coordinator, proposedPeers);
    if (reason !== undefined) {
      send(coordinator, { kind: "bootstrapReject", reason });
      return;
    }
    log.promise(coordinator).then(
      () => send(coordinator, { kind: "bootstrapPromise", coordinator, peers }),
      (error: unknown) => {
        // The log refuses the write if it has meanwhile stored a bootstrap record or a promise to another coordinator.
        const late = isRefusal(error) ? this.#rejectionReason(coordinator, proposedPeers) : undefined;
        if (late === undefined) failed(error);
        else send(coordinator, { kind: "bootstrapReject", reason: late });
      },
    );
  }

  #rejectionReason(coordinator: MemberId, proposedPeers: readonly PeerAddress[]): string | undefined {
    const { log, peers } = this.#ports;
    const { lifecycle } = log;
    if (lifecycle.kind === "initialized") {
      const { clusterId } = lifecycle.bootstrap;
      return `it is already a member of cluster ${clusterId}. A wiped node cannot bootstrap the cluster again.`;
    }
    if (lifecycle.kind === "metadataLost") {
      return "it lost its cluster metadata and must get it from an existing member.";
    }
    if (this.#ports.isRuledOut) return "its bootstrap option is false.";
    const { kind } = this.#ports.standing();
    if (kind === "stopping" || kind === "closed") return "it is stopping.";
    if (kind !== "bootstrapping") return "it has found an existing cluster, and can only join that one.";
    if (!sameNodes(peers, proposedPeers)) {
      return `its peers are ${list(peers)}, but the coordinator's are ${list(proposedPeers)}. Give every node the same peers.`;
    }
    if (peers[0]?.nodeId !== nodeIdOf(coordinator)) {
      return `only the node with the lowest id (${String(peers[0]?.nodeId)}) can be the coordinator.`;
    }
    if (lifecycle.promisedTo !== undefined && lifecycle.promisedTo !== coordinator) {
      return `it already accepted coordinator ${lifecycle.promisedTo}. Wipe the data directory of the rejecting node. This loses nothing, because that node has no data yet.`;
    }
    return undefined;
  }

  #onPromise(from: MemberId, coordinator: MemberId, proposedPeers: readonly PeerAddress[]): void {
    if (coordinator !== this.#ports.self || !sameNodes(this.#ports.peers, proposedPeers)) return;
    if (!this.#ports.peers.some((peer) => peer.nodeId === nodeIdOf(from))) return;
    this.#promised.set(nodeIdOf(from), from);
    this.#commitIfAllPromised();
  }

  #commitIfAllPromised(): void {
    const { log, peers, random, self } = this.#ports;
    if (log.lifecycle.kind !== "uninitialized" || this.#isInitializing || !this.#isCoordinator()) return;
    const voters: Member[] = [];
    for (const { nodeId, address } of peers) {
      const id = nodeId === nodeIdOf(self) ? self : this.#promised.get(nodeId);
      if (id === undefined) return;
      voters.push({ id, address });
    }
    const firstVersion = Math.min(...voters.map(({ id }) => this.#ports.supportedVersionOf(id)));
    // Peers beyond the first `maxVoters` join after the bootstrap.
    this.#initialize({
      clusterId: randomHex(random, 32),
      configuration: votersOnly(voters.slice(0, maxVoters)),
      ...(firstVersion > 1 && { firstVersion }),
    });
  }

  /**
   * Acknowledges `bootstrapCommit` only if the bootstrap record is already durable. The sender repeats the message
   * until it is acknowledged.
   */
  #onCommit(from: MemberId, bootstrap: BootstrapRecord): void {
    const { log, self, send } = this.#ports;
    const { clusterId } = bootstrap;
    if (clusterId === this.#clusterId) send(from, { kind: "bootstrapAck", clusterId });
    if (log.lifecycle.kind === "initialized" || this.#isInitializing) return;
    // A member that joined later is not in the bootstrap configuration, so it can recognize its cluster only by the
    // cluster id.
    const isOwn = log.lifecycle.kind === "metadataLost" && log.lifecycle.clusterId === clusterId;
    const standing = this.#ports.standing();
    const wasAdded = standing.kind === "added" && standing.search.clusterId === clusterId;
    if (isOwn || wasAdded || hasVoter(bootstrap.configuration, self)) this.#initialize(bootstrap);
  }

  get #clusterId(): string | undefined {
    const { lifecycle } = this.#ports.log;
    return lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : undefined;
  }

  #initialize(bootstrap: BootstrapRecord): void {
    const { log, initialized, failed } = this.#ports;
    this.#isInitializing = true;
    log
      .initialize(bootstrap)
      .then(() => {
        initialized(bootstrap);
        this.#sendToAll();
      })
      .catch(failed);
  }

  #isCoordinator(): boolean {
    const standing = this.#ports.standing();
    return standing.kind === "bootstrapping" && standing.step === "coordinating";
  }
}

function isRefusal(error: unknown): boolean {
  return error instanceof QuorateError && error.code === "CONFLICT";
}

function hasVoter(configuration: Configuration, member: MemberId): boolean {
  return configuration.voters.some((voter) => voter.id === member);
}

/**
 * Compares only ids. Addresses may legitimately differ between nodes (DNS names, proxies), and the handshake detects a
 * wrong address.
 */
function sameNodes(a: readonly PeerAddress[], b: readonly PeerAddress[]): boolean {
  return a.length === b.length && a.every((peer, at) => peer.nodeId === b[at]?.nodeId);
}

function list(peers: readonly PeerAddress[]): string {
  return peers.map((peer) => peer.nodeId).join(", ");
}
