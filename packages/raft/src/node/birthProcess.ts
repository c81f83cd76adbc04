/**
 * Bootstraps a new cluster, and sends the bootstrap record to members that lack it.
 *
 * The node with the lowest id is the coordinator. It creates the cluster only after every listed node has
 * durably promised to join it. A node that has made a promise or was ever a member accepts no other
 * coordinator. One peer list therefore never produces two clusters, even if a node is wiped.
 *
 * Messages may be lost, so they are repeated until a response arrives.
 */
import { unreachable } from "../core/invariant.ts";
import { votersOnly } from "../core/quorum.ts";
import { type Configuration, type Member, type MemberId, type NodeId, nodeIdOf } from "../core/types.ts";
import { QuorateError } from "../errors.ts";
import type { BirthMessage, PeerAddress } from "../ports/birthMessages.ts";
import {
  type Birth,
  type Cancel,
  type Clock,
  type LogStore,
  type Random,
  randomHex,
} from "../ports/index.ts";

export interface BirthPorts {
  readonly log: LogStore;
  readonly random: Random;
  readonly self: MemberId;
  /** All initial nodes, including this one, sorted by id. */
  readonly peers: readonly PeerAddress[];
  /** Id of the cluster that this node was added to. If set, the node never bootstraps a new cluster. */
  readonly joins: string | undefined;
  readonly clock: Clock;
  readonly electionTimeoutMaxMs: number;
  /** Returns true if the member is in the effective configuration. Called only on an initialized node. */
  isMember(member: MemberId): boolean;
  send(to: MemberId, message: BirthMessage): void;
  /** Called once, when the bootstrap record is durable. */
  born(birth: Birth): void;
  complain(sentence: string, peer: NodeId): void;
  failed(error: unknown): void;
}

const repeatMs = 200;
/** How many election timeouts a joining node waits for the bootstrap record. This leaves time for an election. */
const toldWithinTimeouts = 10;

export class BirthProcess {
  readonly #ports: BirthPorts;
  /** Connected peers that are not known to be initialized. */
  readonly #unborn = new Map<NodeId, MemberId>();
  readonly #promised = new Map<NodeId, MemberId>();
  #bearing = false;
  #cancelWait: Cancel | undefined;
  #cancelRepeat: Cancel | undefined;
  #isStopped = false;

  constructor(ports: BirthPorts) {
    this.#ports = ports;
  }

  start(): void {
    this.#foundWhenAllPromised();
    this.#waitToBeTold();
  }

  stop(): void {
    this.#isStopped = true;
    this.#cancelWait?.();
    this.#cancelRepeat?.();
  }

  linked(peer: MemberId, clusterId: string | undefined): void {
    if (clusterId !== undefined) this.heardAsMember(peer);
    else {
      this.#unborn.set(nodeIdOf(peer), peer);
      this.#speakTo(peer);
      this.#arrangeRepeat();
    }
  }

  /** Stops sending to the peer until it reconnects. */
  unlinked(peer: MemberId): void {
    this.heardAsMember(peer);
  }

  /** Records that the peer no longer needs bootstrap messages. */
  heardAsMember(peer: MemberId): void {
    if (this.#unborn.size === 0) return; // Fast path: this runs for every Raft message.
    if (this.#unborn.get(nodeIdOf(peer)) === peer) this.#unborn.delete(nodeIdOf(peer));
  }

  /** Repeats the messages until all connected peers are initialized. */
  #arrangeRepeat(): void {
    if (this.#cancelRepeat !== undefined || this.#isStopped || this.#unborn.size === 0) return;
    this.#cancelRepeat = this.#ports.clock.after(repeatMs, () => {
      this.#cancelRepeat = undefined;
      this.#speakToAll();
      this.#arrangeRepeat();
    });
  }

  #speakToAll(): void {
    for (const peer of this.#unborn.values()) this.#speakTo(peer);
  }

  received(from: MemberId, message: BirthMessage): void {
    switch (message.kind) {
      case "birthQuery":
        this.#answer(from, message.peers);
        return;
      case "birthPromise":
        this.#takePromise(from, message.founder, message.peers);
        return;
      case "birthRefusal":
        this.#ports.complain(
          `${nodeIdOf(from)} rejected the bootstrap: ${message.reason}`,
          nodeIdOf(from),
        );
        return;
      case "birthNotice":
        this.#takeNotice(from, message.birth);
        return;
      case "birthAck":
        if (message.clusterId === this.#clusterId) this.heardAsMember(from);
        return;
      default:
        unreachable(message);
    }
  }

  /** A joining node needs a timeout. If it is removed again before a member contacts it, nothing notifies it. */
  #waitToBeTold(): void {
    const { clock, electionTimeoutMaxMs, failed, joins, log, peers, self } = this.#ports;
    if (joins === undefined || log.standing.kind !== "unborn") return;
    const ownAddress = peers.find(({ nodeId }) => nodeId === nodeIdOf(self))?.address;
    const withinMs = toldWithinTimeouts * electionTimeoutMaxMs;
    this.#cancelWait = clock.after(withinMs, () => {
      const sentence =
        `${nodeIdOf(self)} was added to cluster ${joins}, but no member contacted it within ${withinMs} ms. Either no ` + `member can reach it at ${ownAddress}, or it was removed again. Restart it with a reachable listen address, ` + `or remove member ${nodeIdOf(self)} if it is still listed.`;
      failed(new QuorateError("TIMED_OUT", sentence, { retryable: true }));
    });
  }

  #speakTo(peer: MemberId): void {
    const { standing } = this.#ports.log;
    if (standing.kind === "born") {
      if (!this.#ports.isMember(peer)) return;
      this.#ports.send(peer, { kind: "birthNotice", birth: standing.birth });
    } else if (this.#isFounder() && this.#promised.get(nodeIdOf(peer)) !== peer) {
      this.#ports.send(peer, { kind: "birthQuery", peers: this.#ports.peers });
    }
  }

  #answer(founder: MemberId, theirs: readonly PeerAddress[]): void {
    const { log, peers, send, failed } = this.#ports;
    // The commit overtook this prepare, so no promise is needed.
    if (this.#bearing && log.standing.kind === "unborn") return;
    const reason = this.#reasonAgainst(founder, theirs);
    if (reason !== undefined) {
      send(founder, { kind: "birthRefusal", reason });
      return;
    }
    log.promise(founder).then(
      () => send(founder, { kind: "birthPromise", founder, peers }),
      (error: unknown) => {
        // An earlier queued write, of a bootstrap record or another promise, may have ruled out this promise.
        const late = isRefusal(error) ? this.#reasonAgainst(founder, theirs) : undefined;
        if (late === undefined) failed(error);
        else send(founder, { kind: "birthRefusal", reason: late });
      },
    );
  }

  #reasonAgainst(founder: MemberId, theirs: readonly PeerAddress[]): string | undefined {
    const { log, peers } = this.#ports;
    const { standing } = log;
    if (standing.kind === "born") {
      const { clusterId } = standing.birth;
      return `it is already a member of cluster ${clusterId}. A wiped node cannot bootstrap the cluster again.`;
    }
    if (standing.kind === "lost")
      return "it lost its cluster metadata and must get it from an existing member.";
    if (this.#ports.joins !== undefined) return `it is joining cluster ${this.#ports.joins}.`;
    if (!sameNodes(peers, theirs)) {
      return `its peers are ${list(peers)}, but the coordinator's are ${list(theirs)}. Give every node the same peers.`;
    }
    if (peers[0]?.nodeId !== nodeIdOf(founder))
      return `only the node with the lowest id (${String(peers[0]?.nodeId)}) can be the coordinator.`;
    if (standing.promisedTo !== undefined && standing.promisedTo !== founder) {
      return `it already accepted coordinator ${standing.promisedTo}. Wipe its data directory, which has no data yet.`;
    }
    return undefined;
  }

  #takePromise(from: MemberId, founder: MemberId, theirs: readonly PeerAddress[]): void {
    if (founder !== this.#ports.self || !sameNodes(this.#ports.peers, theirs)) return;
    if (!this.#ports.peers.some((peer) => peer.nodeId === nodeIdOf(from))) return;
    this.#promised.set(nodeIdOf(from), from);
    this.#foundWhenAllPromised();
  }

  #foundWhenAllPromised(): void {
    const { log, peers, random, self } = this.#ports;
    if (log.standing.kind !== "unborn" || this.#bearing || !this.#isFounder()) return;
    const voters: Member[] = [];
    for (const { nodeId, address } of peers) {
      const id = nodeId === nodeIdOf(self) ? self : this.#promised.get(nodeId);
      if (id === undefined) return;
      voters.push({ id, address });
    }
    this.#bear({ clusterId: randomHex(random, 32), configuration: votersOnly(voters) });
  }

  /** The commit is acknowledged when it is repeated, once the record is durable. */
  #takeNotice(from: MemberId, birth: Birth): void {
    const { log, self, send } = this.#ports;
    const { clusterId } = birth;
    if (clusterId === this.#clusterId) send(from, { kind: "birthAck", clusterId });
    if (log.standing.kind === "born" || this.#bearing) return;
    // A member that joined later is not in the bootstrap configuration, so it can only compare the cluster
    // id.
    const isOwn = log.standing.kind === "lost" && log.standing.clusterId === clusterId;
    if (isOwn || this.#ports.joins === clusterId || names(birth.configuration, self)) this.#bear(birth);
  }

  get #clusterId(): string | undefined {
    const { standing } = this.#ports.log;
    return standing.kind === "born" ? standing.birth.clusterId : undefined;
  }

  #bear(birth: Birth): void {
    const { log, born, failed } = this.#ports;
    this.#bearing = true;
    this.#cancelWait?.();
    log
      .bear(birth)
      .then(() => {
        born(birth);
        this.#speakToAll();
      })
      .catch(failed);
  }

  #isFounder(): boolean {
    return (
      this.#ports.log.standing.kind === "unborn" &&
      this.#ports.joins === undefined &&
      this.#ports.peers[0]?.nodeId === nodeIdOf(this.#ports.self)
    );
  }
}

function isRefusal(error: unknown): boolean {
  return error instanceof QuorateError && error.code === "REFUSED";
}

function names(configuration: Configuration, member: MemberId): boolean {
  return configuration.voters.some((voter) => voter.id === member);
}

/**
 * Compares only ids. Addresses may legitimately differ between nodes (DNS names, proxies), and the handshake
 * detects a wrong one.
 */
function sameNodes(a: readonly PeerAddress[], b: readonly PeerAddress[]): boolean {
  return a.length === b.length && a.every((peer, position) => peer.nodeId === b[position]?.nodeId);
}

function list(peers: readonly PeerAddress[]): string {
  return peers.map((peer) => peer.nodeId).join(", ");
}
