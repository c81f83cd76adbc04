/** The requests with which a node joins and leaves its cluster. */

import { type Clock, type Logger, type Notice, QuorateError, sleep } from "@quorate/base";
import type { MemberList, NodeReport } from "@quorate/client";
import type { createCluster } from "@quorate/client/internal";
import { departureTimeoutMs, isSameLineage } from "@quorate/protocol";
import {
  hasQuorum,
  isNodeId,
  type JoinProgress,
  type NodeStatus,
  nodeIdOf,
  type RaftNode,
} from "@quorate/raft";
import { isConnected } from "./autopilot.ts";
import { sparesOf } from "./policy.ts";

type Client = ReturnType<typeof createCluster>;

export interface MembershipPorts {
  readonly node: Pick<RaftNode<unknown>, "member" | "status" | "joining">;
  readonly clock: Clock;
  readonly logger: Logger;
  /**
   * Opens a client that uses this node's credentials. The client connects to the other configured nodes and to
   * `endpoints`. If `clusterId` is set, the client ignores the nodes of other clusters.
   */
  connect(endpoints: readonly string[], clusterId?: string): Client;
}

export interface JoinerOptions {
  readonly address: string;
  readonly peers: Readonly<Record<string, string>>;
  readonly votes: boolean;
  readonly followUnrelatedCluster?: boolean | undefined;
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
  /** The cluster that last responded to a join request. The application's client uses that cluster. */
  #clusterId: string | undefined;
  /** How many join requests in a row have returned the configuration with this index. */
  #unchanged = { index: -1, polls: 0 };
  #quorumLostSinceMs: number | undefined;
  #lastReason = "";

  constructor(ports: MembershipPorts, options: JoinerOptions, signal: AbortSignal) {
    this.#ports = ports;
    this.#options = options;
    this.#signal = signal;
  }

  /** Resolves when the node is initialized or the signal aborts. Rejects with `DATA_LOST` or `REMOVED`. */
  async run(): Promise<void> {
    while (this.#isActive()) {
      try {
        const members = await this.#findMembers();
        if (members.length > 0) await this.#join(members);
      } catch (error) {
        if (this.#isActive()) throw error;
      }
      if (this.#isActive()) await sleep(this.#ports.clock, this.#options.electionTimeoutMaxMs, this.#signal);
    }
  }

  #isActive(): boolean {
    return !this.#signal.aborted && this.#ports.node.status().lifecycle === "uninitialized";
  }

  /** Returns the reachable members of the cluster to join. */
  async #findMembers(): Promise<readonly NodeReport[]> {
    const { node, connect } = this.#ports;
    const { discovered } = node.status();
    const client = connect(discovered.map(({ address }) => address));
    const { nodes } = await client.status({ signal: this.#signal }).finally(() => client.close());
    const own = this.#options.followUnrelatedCluster ? undefined : this.#clusterId;
    const initialized = nodes.filter(({ clusterId }) => clusterId !== null);
    const members = initialized.filter(
      ({ clusterId }) => own === undefined || isSameLineage(clusterId ?? "", own),
    );
    if (members.length === 0 && initialized.length > 0) {
      const reason =
        `This node cannot reach its cluster ${own}, and does not join the unrelated cluster ` +
        `${initialized[0]?.clusterId}. Restore its cluster, or restart this node.`;
      this.#report({ reason }, [], "warn");
    }
    const clusters = candidateClusters(members, this.#options.peers, discovered);
    if (clusters.length > 1) {
      const reason =
        `This node cannot join, because its peers belong to the clusters ${clusters.join(" and ")}. ` +
        "Stop the nodes of the cluster that lacks your data.";
      const found = members.filter(({ clusterId }) => clusters.includes(clusterId ?? ""));
      this.#report({ reason }, found, "warn");
    }
    return clusters.length === 1 ? members.filter(({ clusterId }) => clusterId === clusters[0]) : [];
  }

  async #join(members: readonly NodeReport[]): Promise<void> {
    const { node, connect } = this.#ports;
    this.#checkQuorum(members.some(({ role }) => role === "leader") ? [] : members);
    if (node.status().discovered.length === 0)
      this.#report({ reason: "This node is joining an existing cluster." }, members);
    const client = connect(
      members.map(({ endpoint }) => endpoint),
      members[0]?.clusterId ?? undefined,
    );
    try {
      while (this.#isActive() && !(await this.#request(client))) await this.#pause(client);
    } catch (error) {
      if (!(error instanceof QuorateError) || error.code === "REMOVED" || error.code === "DATA_LOST")
        throw error;
      const cause = error.code === "TIMED_OUT" ? "No leader responds." : error.message;
      this.#report({ reason: `This node cannot join its cluster yet. ${cause}` }, [], "warn");
    } finally {
      await client.close();
    }
  }

  /**
   * The pause is short while members stop or change. The cluster may then need this node, and may soon have none of the
   * members that this node knows.
   */
  async #pause(client: Client): Promise<void> {
    let before = client.metrics().connections;
    for (let waited = 0; waited < clientPollTimeouts; waited += 1) {
      await sleep(this.#ports.clock, this.#options.electionTimeoutMaxMs, this.#signal);
      const { connections } = client.metrics();
      if (connections < before || this.#unchanged.polls < clientPollTimeouts) return;
      before = connections;
    }
  }

  /** Returns false if the cluster does not need this node. */
  async #request(client: Client): Promise<boolean> {
    const { member } = this.#ports.node;
    const { address, votes, electionTimeoutMaxMs } = this.#options;
    const { clusterId, index, members } = await client.requestJoin(
      { member, endpoint: address, votes },
      { signal: this.#signal, timeoutMs: requestTimeouts * electionTimeoutMaxMs },
    );
    this.#clusterId = clusterId;
    this.#quorumLostSinceMs = undefined;
    this.#unchanged = { index, polls: index === this.#unchanged.index ? this.#unchanged.polls + 1 : 0 };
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
    const isQuorumLost = ({ code }: Notice): boolean => code === "QUORUM_LOST";
    const survivors = members.filter(({ warnings }) => warnings.some(isQuorumLost));
    const cause = survivors[0]?.warnings.find(isQuorumLost);
    if (cause === undefined || this.#wasClient) {
      this.#quorumLostSinceMs = undefined;
      return;
    }
    this.#quorumLostSinceMs ??= clock.nowMs();
    if (clock.nowMs() - this.#quorumLostSinceMs < quorumLostTimeouts * this.#options.electionTimeoutMaxMs)
      return;
    throw new QuorateError(
      "DATA_LOST",
      `Node ${nodeIdOf(node.member)} has no data and cannot join. ${cause.message} ` +
        `Reported by: ${survivors.map(({ id }) => id).join(", ")}.`,
      // The simulator tells this failure from a damaged directory by its cause.
      { cause },
    );
  }

  /** If `found` is empty, the node keeps the members that it found earlier. */
  #report(
    progress: Omit<JoinProgress, "members">,
    found: readonly Pick<NodeReport, "id" | "endpoint">[],
    level: "info" | "warn" = "info",
  ): void {
    if (!this.#isActive()) return;
    const members = found.flatMap(({ id, endpoint }) =>
      isNodeId(id) ? [{ nodeId: id, address: endpoint }] : [],
    );
    const { node } = this.#ports;
    node.joining({ ...progress, members: members.length > 0 ? members : node.status().discovered });
    if (progress.reason !== this.#lastReason) this.#ports.logger[level]({}, progress.reason);
    this.#lastReason = progress.reason;
  }
}

/**
 * Returns the ids of the clusters that this node may be meant to join. If a node with an unexpected id responds at a
 * peer's address, that node may be in an unrelated cluster. Only the nodes with the expected ids count in that case.
 * A cluster with a leader takes precedence, because nodes of a replaced cluster may still run.
 */
function candidateClusters(
  members: readonly NodeReport[],
  peers: JoinerOptions["peers"],
  discovered: NodeStatus["discovered"],
): readonly string[] {
  const isExpected = ({ id, endpoint }: NodeReport): boolean =>
    peers[id] === endpoint || discovered.some(({ nodeId, address }) => nodeId === id && address === endpoint);
  const isMisplaced = (one: NodeReport): boolean =>
    !isExpected(one) && Object.values(peers).includes(one.endpoint);
  const trusted = members.some(isMisplaced) ? members.filter(isExpected) : members;
  const all = [...new Set(trusted.map(({ clusterId }) => clusterId ?? ""))];
  const withLeader = all.filter((id) =>
    members.some(({ clusterId, role }) => clusterId === id && role === "leader"),
  );
  return withLeader.length > 0 ? withLeader : all;
}

const departureRetryMs = 25;
/** How long to wait for the response to a handover before checking again for a quorum, in election timeouts. */
const handOverTimeouts = 3;

/**
 * Tells the leader that this node is stopping. With `leave`, the leader removes the node, unless it is the only
 * member. With `handOver`, the leader moves the node's vote to a spare, and does not make the node a voter. Logs a
 * warning if the request fails, and never rejects.
 */
export async function depart(
  { node, clock, logger, connect }: MembershipPorts,
  { address, electionTimeoutMaxMs }: JoinerOptions,
  kind: "leave" | "handOver",
): Promise<void> {
  const { member, clusterId, peers, discovered, membership } = node.status();
  const others = [...peers, ...discovered].map((peer) => peer.address);
  const isPossible = (): boolean => kind === "leave" || mayHandOver(node.status());
  if (others.length === 0 || membership === "client" || !isPossible()) return;
  const deadlineMs = clock.nowMs() + departureTimeoutMs;
  const attemptMs = kind === "leave" ? departureTimeoutMs : handOverTimeouts * electionTimeoutMaxMs;
  const remaining = () => ({
    timeoutMs: Math.max(1, Math.ceil(Math.min(attemptMs, deadlineMs - clock.nowMs()))),
  });
  const isListed = ({ members }: MemberList): boolean =>
    members.length > 1 && members.some((one) => one.member === member);
  const client = connect([...others, address], clusterId);
  while (isPossible()) {
    try {
      if (isListed(await client.members.list(remaining())))
        await client.members.change([{ kind, member }], remaining());
      break;
    } catch (error) {
      // Retry even after a rejection, because the rejection may be temporary. For example, the only remaining voter
      // cannot leave until autopilot has promoted a spare.
      if (clock.nowMs() + departureRetryMs >= deadlineMs) {
        logger.warn({ err: String(error) }, departureFailures[kind]);
        break;
      }
      await sleep(clock, departureRetryMs);
    }
  }
  await client.close();
}

const departureFailures = {
  leave: "Could not leave the cluster. This node may still be a member.",
  handOver: "Could not tell the leader that this node is stopping. This node may still be a voter.",
};

/** Returns false if the cluster has no spare or no quorum. A node then stops without delay. */
function mayHandOver(status: NodeStatus): boolean {
  const { lifecycle, configuration } = status;
  if (lifecycle !== "initialized" || configuration === undefined) return false;
  return sparesOf(configuration).length > 0 && hasQuorum(configuration, (id) => isConnected(status, id));
}
