/**
 * Tracks the hellos, connections and addresses of peers, and decides which peers may connect.
 *
 * `validate` checks a hello before any frame from the peer is decoded. It has no side effects.
 */

import type { Refusal, RefusalCode } from "@quorate/base";
import type { MembershipView } from "../../core/contract.ts";
import { hasQuorum, isMember, membersOf } from "../../core/quorum.ts";
import {
  type Configuration,
  incarnationOf,
  type Member,
  type MemberId,
  type NodeId,
  nodeIdOf,
} from "../../core/types.ts";
import type { LogStore, PeerHello, PeerTarget } from "../../ports/index.ts";
import type { PeerAddress } from "../../ports/transport.ts";

export class PeerRegistry {
  readonly #log: LogStore;
  readonly #self: MemberId;
  readonly #configured: readonly PeerAddress[];
  /** See `ClusterVersions`. */
  readonly #requiredVersion: () => number;
  /** The newest hello of each member, and of each other peer that is still connected. */
  readonly #hellos = new Map<MemberId, PeerHello>();
  readonly #connected = new Set<MemberId>();

  /** Undefined until the core runs. */
  #view: MembershipView | undefined;
  /**
   * A peer enters this set when one of its connections closes, and leaves the set when it next sends anything. This
   * node dials a peer in this set only if the peer is a member.
   */
  readonly #disconnected = new Set<MemberId>();
  /** The members whose data directory was wiped, according to the latest hello from their node. */
  readonly #wiped = new Set<MemberId>();
  /** The members whose last hello came from an older copy of their data directory. */
  readonly #rolledBack = new Set<MemberId>();
  readonly #dialsCoordinators: boolean;

  constructor(
    log: LogStore,
    self: MemberId,
    configured: readonly PeerAddress[],
    requiredVersion: () => number = () => 1,
    dialsCoordinators: boolean = false,
  ) {
    this.#dialsCoordinators = dialsCoordinators;
    this.#requiredVersion = () => Math.max(requiredVersion(), this.firstVersion);
    this.#log = log;
    this.#self = self;
    this.#configured = configured;
  }

  membershipChanged(view: MembershipView): void {
    this.#view = view;
    for (const ids of [this.#wiped, this.#rolledBack]) {
      for (const id of ids) if (!this.isMember(id)) ids.delete(id);
    }
    for (const peer of this.#disconnected) this.#forgetIfGone(peer);
  }

  /** Keeps the hello of a peer in another cluster, because that hello is the reason for ignoring its messages. */
  #forgetIfGone(peer: MemberId): void {
    const isListed = this.#view?.peers.some(({ id }) => id === peer) ?? true;
    if (isListed || this.#connected.has(peer) || this.isOfOtherCluster(peer)) return;
    this.#hellos.delete(peer);
    this.#disconnected.delete(peer);
  }

  /**
   * Called for each frame. A peer that was forgotten when one of its connections closed may still have another. It may
   * even be a leader that this node's log does not list yet.
   */
  restoreHello(hello: PeerHello): void {
    if (this.#hellos.has(hello.member)) return;
    this.#hellos.set(hello.member, hello);
    this.#disconnected.add(hello.member);
  }

  /**
   * Returns true if the peer belongs to this cluster but is not in the local configuration. Such a peer either was
   * removed or has joined recently.
   */
  isUnknownPeer(member: MemberId): boolean {
    const { lifecycle } = this.#log;
    if (lifecycle.kind !== "initialized" || this.isMember(member)) return false;
    return this.#hellos.get(member)?.clusterId === lifecycle.bootstrap.clusterId;
  }

  /** Returns true if the member is in the effective configuration. */
  isMember(member: MemberId): boolean {
    return this.#configuration !== undefined && isMember(this.#configuration, member);
  }

  /** Returns true if the effective configuration or the `peers` option has a node with this id. */
  isListed(node: NodeId): boolean {
    return (
      this.#members.some(({ id }) => nodeIdOf(id) === node) ||
      this.#configured.some(({ nodeId }) => nodeId === node)
    );
  }

  /** See `RaftNode.firstVersion`. */
  get firstVersion(): number {
    const { lifecycle } = this.#log;
    return (lifecycle.kind === "initialized" ? lifecycle.bootstrap.firstVersion : undefined) ?? 1;
  }

  get #configuration(): Configuration | undefined {
    const { lifecycle } = this.#log;
    if (lifecycle.kind !== "initialized") return undefined;
    return this.#view?.effective.configuration ?? lifecycle.bootstrap.configuration;
  }

  validate(peer: PeerHello): Refusal | undefined {
    const name = nodeIdOf(peer.member);
    if (peer.member === this.#self) {
      return refuse("SELF", `${name} connected to itself, because its own address is listed for a peer`);
    }
    if (name === nodeIdOf(this.#self) && !this.#isOtherCluster(peer.clusterId)) {
      return refuse("SAME_ID", `both nodes have the id ${name}. Node ids must be unique within a cluster`);
    }
    return (
      this.#validateCluster(peer, name) ??
      this.#validateWatermark(peer, name) ??
      this.#validateClusterVersion(peer, name)
    );
  }

  #validateClusterVersion({ supportedVersion }: PeerHello, name: NodeId): Refusal | undefined {
    const required = this.#requiredVersion();
    return supportedVersion >= required
      ? undefined
      : refuse("OUTDATED", outdatedMessage(name, supportedVersion, required));
  }

  /**
   * Returns true if no messages may be exchanged with the peer, because it lacks the required cluster version.
   * Also returns true if a version above 1 is required and the peer has not sent a hello.
   */
  isOutdated(peer: MemberId): boolean {
    const required = this.#requiredVersion();
    return required > 1 && (this.supportedVersionOf(peer) ?? 0) < required;
  }

  outdatedWarning(peer: PeerHello): string | undefined {
    return this.#validateClusterVersion(peer, nodeIdOf(peer.member))?.reason;
  }

  /** Yields the newest hello of each member that has sent one. */
  *memberHellos(): Iterable<PeerHello> {
    for (const hello of this.#hellos.values()) {
      if (this.isMember(hello.member)) yield hello;
    }
  }

  /** Returns the peer's highest supported cluster version, or undefined if it has not sent a hello. */
  supportedVersionOf(peer: MemberId): number | undefined {
    return this.#hellos.get(peer)?.supportedVersion;
  }

  /** Returns the peer's newest hello, even if the peer is no longer connected. */
  helloOf(peer: MemberId): PeerHello | undefined {
    return this.#hellos.get(peer);
  }

  /** Describes a peer of another cluster. */
  otherCluster({ member, address, clusterId }: PeerHello): Refusal {
    const { lifecycle } = this.#log;
    const own = lifecycle.kind === "initialized" ? lifecycle.bootstrap.clusterId : "none";
    return refuse(
      "OTHER_CLUSTER",
      `${nodeIdOf(member)} at ${address} belongs to cluster ${clusterId}, but ${nodeIdOf(this.#self)} belongs to ` +
        `cluster ${own}. Both clusters can grant the same lock`,
    );
  }

  #validateCluster(peer: PeerHello, name: NodeId): Refusal | undefined {
    const { lifecycle } = this.#log;
    if (lifecycle.kind !== "initialized") return undefined;
    const { clusterId } = lifecycle.bootstrap;
    if (peer.clusterId !== undefined) {
      return peer.clusterId === clusterId ? undefined : this.otherCluster(peer);
    }
    if (this.isMember(peer.member)) return undefined;
    const known = this.#members.find((member) => nodeIdOf(member.id) === name);
    if (known === undefined) {
      return refuse(
        "NOT_MEMBER",
        `${name} is not a member of cluster ${clusterId}. It must first join the cluster through an existing member`,
      );
    }
    return refuse(
      "OTHER_INCARNATION",
      `the data directory of ${name} is new or was wiped (incarnation ${incarnationOf(peer.member)}, expected ` +
        `${incarnationOf(known.id)}), so it lacks the member's votes and log entries. Restore the original directory, ` +
        "or let the node join through another member. Joining replaces the old incarnation",
    );
  }

  get #members(): readonly Member[] {
    return this.#configuration === undefined ? [] : membersOf(this.#configuration);
  }

  #validateWatermark(peer: PeerHello, name: NodeId): Refusal | undefined {
    const watermark = this.#log.peerWatermarks.get(peer.member);
    // The watermark holds the highest boot count and write sequence seen from the peer. Both counters must increase
    // when the peer restarts. If `runId` is unchanged, the peer has not restarted. The counters are then not compared,
    // because a delayed hello from the same run may have lower values.
    if (watermark === undefined || watermark.runId === peer.runId) return undefined;
    if (peer.bootCount > watermark.bootCount && peer.sequence > watermark.sequence) return undefined;
    return refuse(
      "ROLLED_BACK",
      `the data directory of ${name} is an older copy and may lack votes and log entries. The node restarted with ` +
        `boot count ${peer.bootCount} and write sequence ${peer.sequence}, but an earlier run reached ` +
        `boot count ${watermark.bootCount} and write sequence ${watermark.sequence}. ` +
        "Start the node with its most recent data directory, and do not use this copy again",
    );
  }

  /** Records whether a hello, even a refused one, shows that a member's directory was wiped or rolled back. */
  recordIncarnation(peer: PeerHello): void {
    if (this.isMember(peer.member) && this.#validateWatermark(peer, nodeIdOf(peer.member)) !== undefined) {
      this.#rolledBack.add(peer.member);
    } else {
      this.#rolledBack.delete(peer.member);
    }
    for (const { id } of this.#members) {
      if (nodeIdOf(id) !== nodeIdOf(peer.member)) continue;
      // A hello from another incarnation normally means that the member was wiped. The exception is a sender that
      // already belongs to a cluster but is not in this node's configuration. Such a sender may have replaced the
      // member in a change that this node has not received yet, so no wipe is recorded.
      if (id !== peer.member && (peer.clusterId === undefined || this.isMember(peer.member))) {
        this.#wiped.add(id);
      } else {
        this.#wiped.delete(id);
      }
    }
  }

  isRolledBack(member: MemberId): boolean {
    return this.#rolledBack.has(member);
  }

  /** Returns true if so many voters were wiped that the others cannot form a quorum. */
  isQuorumWiped(): boolean {
    return this.#configuration !== undefined && !hasQuorum(this.#configuration, (id) => !this.#wiped.has(id));
  }

  /** Records the hello of an admitted peer. */
  recordHello(peer: PeerHello): void {
    this.#disconnected.delete(peer.member);
    this.#hellos.set(peer.member, peer);
  }

  connected(peer: PeerHello): void {
    this.recordHello(peer);
    this.#connected.add(peer.member);
  }

  disconnected(peer: MemberId): void {
    this.#connected.delete(peer);
  }

  /** Records that an incoming or outgoing connection closed. Returns true if `targets` changed. */
  lost(peer: MemberId): boolean {
    if (!this.isMember(this.#self)) return false;
    this.#disconnected.add(peer);
    const wasTarget = this.isUnknownPeer(peer);
    this.#forgetIfGone(peer);
    return wasTarget;
  }

  /** Records a message from the peer. Returns true if `targets` may have changed. */
  recordMessage(peer: MemberId): boolean {
    const hello = this.#hellos.get(peer);
    const { lifecycle } = this.#log;
    // A hello from before the bootstrap names no cluster, but this node must be able to respond to its sender.
    if (hello && hello.clusterId === undefined && lifecycle.kind === "initialized" && !this.isMember(peer)) {
      this.recordHello({ ...hello, clusterId: lifecycle.bootstrap.clusterId });
      return true;
    }
    return this.#disconnected.size > 0 && this.#disconnected.delete(peer);
  }

  isConnected(peer: MemberId): boolean {
    return this.#connected.has(peer);
  }

  /** Returns undefined if the peer is not connected. */
  priorityOf(peer: MemberId): number | undefined {
    return this.#connected.has(peer) ? this.#hellos.get(peer)?.priority : undefined;
  }

  /** Returns true if the peer is in another cluster. This can happen if the two nodes connected before bootstrap. */
  isOfOtherCluster(peer: MemberId): boolean {
    return this.#isOtherCluster(this.#hellos.get(peer)?.clusterId);
  }

  #isOtherCluster(theirs: string | undefined): boolean {
    const { lifecycle } = this.#log;
    return (
      lifecycle.kind === "initialized" && theirs !== undefined && theirs !== lifecycle.bootstrap.clusterId
    );
  }

  /**
   * Returns the address in the member's hello. If there is no hello, returns the first address that this node dials to
   * reach the member.
   */
  addressOf(member: MemberId): string | undefined {
    const known = this.#members.find(({ id }) => id === member);
    return this.#hellos.get(member)?.address ?? (known && this.#addressesOf(known)[0]?.address);
  }

  /** Returns the entries of the `peers` option that differ from the configuration in the log. */
  differences(): readonly { readonly peer: NodeId; readonly given: string; readonly inLog: string }[] {
    return this.#configured.flatMap(({ nodeId, address }) => {
      const inLog = this.#members.find(({ id }) => nodeIdOf(id) === nodeId)?.address ?? "not a member";
      return inLog === address ? [] : [{ peer: nodeId, given: address, inLog }];
    });
  }

  /**
   * Returns the nodes to stay connected to. Before bootstrap, they come from the `peers` option. Afterwards, they come
   * from the configuration in the log.
   */
  targets(): readonly PeerTarget[] {
    const own = nodeIdOf(this.#self);
    const addresses = new Map<NodeId, string[]>();
    const members = this.#targetMembers()?.flatMap((member) => this.#addressesOf(member)) ?? this.#configured;
    for (const { nodeId, address } of [...members, ...this.#absentCoordinators()]) {
      const known = addresses.get(nodeId) ?? [];
      if (nodeId !== own && !known.includes(address)) addresses.set(nodeId, [...known, address]);
    }
    return [...addresses].map(([nodeId, list]) => ({
      nodeId,
      addresses: list,
      members: this.#members.map(({ id }) => id).filter((id) => nodeIdOf(id) === nodeId),
    }));
  }

  /**
   * Returns the non-members that would coordinate a bootstrap if they started with an empty directory. This node dials
   * them so that they learn of the existing cluster. They cannot find the cluster themselves if their `peers` option
   * lists no current member.
   */
  #absentCoordinators(): readonly PeerAddress[] {
    const { lifecycle } = this.#log;
    if (!this.#dialsCoordinators || lifecycle.kind !== "initialized") return [];
    const original = lifecycle.bootstrap.configuration.voters
      .slice(0, 1)
      .flatMap((one) => this.#addressesOf(one));
    const skipped = this.#members.map(({ id }) => nodeIdOf(id));
    return [...original, ...this.#configured.slice(0, 1)].filter(({ nodeId }) => !skipped.includes(nodeId));
  }

  /**
   * The `peers` option overrides the address that a member had at bootstrap. An address from a later membership change
   * may be newer or older than the address in `peers`, so both addresses are tried.
   */
  #addressesOf({ id, address }: Member): readonly PeerAddress[] {
    const { lifecycle } = this.#log;
    const nodeId = nodeIdOf(id);
    const initialVoters = lifecycle.kind === "initialized" ? lifecycle.bootstrap.configuration.voters : [];
    const isUnmoved = initialVoters.some(
      (coordinator) => coordinator.id === id && coordinator.address === address,
    );
    const configured = this.#configured.filter((peer) => peer.nodeId === nodeId);
    return isUnmoved && configured.length > 0 ? configured : [{ nodeId, address }, ...configured];
  }

  /**
   * Returns the members to dial, including connected peers of this cluster that are not in the local configuration.
   * Such a peer may have joined and become leader or candidate while this node was offline. This node needs an outgoing
   * connection to respond to that peer.
   */
  #targetMembers(): readonly Member[] | undefined {
    const { lifecycle } = this.#log;
    if (lifecycle.kind !== "initialized") return undefined;
    const members = this.#view?.peers ?? membersOf(lifecycle.bootstrap.configuration);
    return [...members, ...this.unknownPeers()];
  }

  /** Returns the connected peers of this cluster that are not in the local configuration. */
  unknownPeers(): readonly Member[] {
    return [...this.#hellos.values()]
      .filter(({ member }) => this.isUnknownPeer(member) && !this.#disconnected.has(member))
      .map(({ member, address }) => ({ id: member, address }));
  }
}

function outdatedMessage(name: NodeId, known: number, required: number): string {
  return (
    `${name} supports only cluster version ${known}, but this cluster requires ` +
    `version ${required}. Upgrade the node and keep its data directory`
  );
}

function refuse(code: RefusalCode, message: string): Refusal {
  return { kind: "refuse", code, reason: `${message}.` };
}
