/** The requests with which a node joins and leaves its cluster. */
import type { MemberList, NodeReport } from "@quorate/client";
import { type createCluster, pauseFor } from "@quorate/client/internal";
import {
  type Clock,
  isNodeId,
  type JoinProgress,
  type Logger,
  nodeIdOf,
  QuorateError,
  type RaftNode,
} from "@quorate/raft";
import { quorumLostWarning } from "@quorate/raft/internal";

type Client = ReturnType<typeof createCluster>;

export interface MembershipPorts {
  readonly node: Pick<RaftNode<unknown>, "member" | "status" | "joining">;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Opens a client that uses this node's credentials. The client connects to the other configured nodes and to
   * `endpoints`.
   */
  connect(endpoints: readonly string[]): Client;
}

export interface JoinerOptions {
  readonly address: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly votes: boolean;
  readonly electionTimeoutMaxMs: number;
}

/** How long to wait for the response to a join request, in election timeouts. */
const requestTimeouts = 6;
/** The pause between join requests while the cluster does not need this node, in election timeouts. */
const clientPollTimeouts = 5;
/**
 * A member with an outdated log can report a lost quorum by mistake, so the joining node gives up only if such reports
 * continue for this many election timeouts.
 */
const quorumLostTimeouts = 15;

/**
 * Looks for an existing cluster while the node is uninitialized, and asks that cluster to add the node. The node can
 * take part in a bootstrap at the same time. If the cluster already has enough members, the node keeps asking, so that
 * it joins as soon as the cluster needs another member.
 */
export class Joiner {
  readonly #ports: MembershipPorts;
  readonly #options: JoinerOptions;
  readonly #signal: AbortSignal;
  #wasClient = false;
  #quorumLostSinceMs: number | undefined;
  #lastReason = "";

  constructor(ports: MembershipPorts, options: JoinerOptions, signal: AbortSignal) {
    this.#ports = ports;
    this.#options = options;
    this.#signal = signal;
  }

  /** Resolves when the node is initialized or the signal aborts. Rejects with `DATA_LOST` or `REMOVED`. */
  async run(): Promise<void> {
    const { node, clock, connect } = this.#ports;
    while (this.#isActive()) {
      const client = connect(node.status().discovered.map(({ address }) => address));
      try {
        await this.#attempt(client);
      } catch (error) {
        if (this.#isActive()) throw error;
      } finally {
        await client.close();
      }
      if (this.#isActive()) await pauseFor(clock, this.#options.electionTimeoutMaxMs, this.#signal);
    }
  }

  #isActive(): boolean {
    return !this.#signal.aborted && this.#ports.node.status().lifecycle === "uninitialized";
  }

  async #attempt(client: Client): Promise<void> {
    const { node, clock } = this.#ports;
    const { peers, electionTimeoutMaxMs } = this.#options;
    const { nodes, leader } = await client.status({ signal: this.#signal });
    const members = nodes.filter(({ clusterId }) => clusterId !== null);
    // Do not join if a node with an unexpected id responds at a peer's address. That node may be in an unrelated
    // cluster.
    const isMisplaced = ({ id, endpoint }: NodeReport): boolean =>
      peers[id] !== endpoint && Object.values(peers).includes(endpoint);
    if (members.length === 0 || members.some(isMisplaced)) return;
    this.#checkQuorum(leader === null ? members : []);
    if (node.status().discovered.length === 0)
      this.#report({ reason: "This node is joining an existing cluster." }, members);
    try {
      while (this.#isActive() && !(await this.#request(client))) {
        await pauseFor(clock, clientPollTimeouts * electionTimeoutMaxMs, this.#signal);
      }
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code === "REMOVED") throw error;
      const cause = error.code === "TIMED_OUT" ? "No leader responds." : error.message;
      this.#report({ reason: `This node cannot join its cluster yet. ${cause}` }, members, "warn");
    }
  }

  /** Returns false if the cluster does not need this node. */
  async #request(client: Client): Promise<boolean> {
    const { member } = this.#ports.node;
    const { address, votes, electionTimeoutMaxMs } = this.#options;
    const { clusterId, members } = await client.requestJoin(
      { member, endpoint: address, votes },
      { signal: this.#signal, timeoutMs: requestTimeouts * electionTimeoutMaxMs },
    );
    this.#quorumLostSinceMs = undefined;
    this.#wasClient = !members.some((one) => one.member === member);
    this.#report(
      this.#wasClient
        ? { isClient: true, reason: "The cluster has enough members, so this node is a plain client." }
        : {
            addedTo: clusterId,
            reason: `This node was added, and waits for a member to contact it at ${address}.`,
          },
      members,
    );
    return !this.#wasClient;
  }

  /**
   * Throws `DATA_LOST` if members keep reporting a lost quorum. If this node was a plain client, it had no data to
   * lose, so it keeps waiting instead.
   */
  #checkQuorum(members: readonly NodeReport[]): void {
    const { node, clock } = this.#ports;
    const survivors = members.filter(({ warnings }) => warnings.includes(quorumLostWarning));
    if (survivors.length === 0 || this.#wasClient) {
      this.#quorumLostSinceMs = undefined;
      return;
    }
    this.#quorumLostSinceMs ??= clock.nowMs();
    if (clock.nowMs() - this.#quorumLostSinceMs < quorumLostTimeouts * this.#options.electionTimeoutMaxMs)
      return;
    throw new QuorateError(
      "DATA_LOST",
      `Node ${nodeIdOf(node.member)} has no data and cannot join. ${quorumLostWarning} ` +
        `Reported by: ${survivors.map(({ id }) => id).join(", ")}.`,
    );
  }

  #report(
    progress: Omit<JoinProgress, "members">,
    found: readonly Pick<NodeReport, "id" | "endpoint">[],
    level: "info" | "warn" = "info",
  ): void {
    if (!this.#isActive()) return;
    const members = found.flatMap(({ id, endpoint }) =>
      isNodeId(id) ? [{ nodeId: id, address: endpoint }] : [],
    );
    this.#ports.node.joining({ ...progress, members });
    if (progress.reason !== this.#lastReason) this.#ports.logger[level]({}, progress.reason);
    this.#lastReason = progress.reason;
  }
}

const leaveTimeoutMs = 5_000;
const leaveRetryMs = 100;

/**
 * Removes the node from its cluster. Logs a warning if that fails, and never rejects. Does nothing if the node is the
 * only member.
 */
export async function leaveCluster(
  { node, clock, logger, connect }: MembershipPorts,
  address: string,
): Promise<void> {
  const { member, peers, discovered, membership } = node.status();
  const others = [...peers, ...discovered].map((peer) => peer.address);
  if (others.length === 0 || membership === "client") return;
  const deadlineMs = clock.nowMs() + leaveTimeoutMs;
  const remaining = () => ({ timeoutMs: Math.max(1, Math.ceil(deadlineMs - clock.nowMs())) });
  const canLeave = ({ members }: MemberList): boolean =>
    members.length > 1 && members.some((one) => one.member === member);
  const client = connect([...others, address]);
  for (;;) {
    try {
      if (canLeave(await client.members.list(remaining())))
        await client.members.change([{ kind: "leave", member }], remaining());
      break;
    } catch (error) {
      // Retry even after a rejection, because the rejection may be temporary. For example, the only remaining voter
      // cannot leave until autopilot has promoted a spare.
      if (clock.nowMs() + leaveRetryMs >= deadlineMs) {
        logger.warn({ err: String(error) }, "Could not leave the cluster. This node may still be a member.");
        break;
      }
      await pauseFor(clock, leaveRetryMs, undefined);
    }
  }
  await client.close();
}
