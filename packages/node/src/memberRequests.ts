/**
 * Sends a node's own membership requests. It uses the client protocol and the router, which finds the leader, but has
 * no sessions, leases or background work.
 */

import { type Clock, type Logger, type Network, QuorateError, type Random } from "@quorate/base";
import type { ClusterStatus, MemberList } from "@quorate/client";
import {
  CallTracker,
  connectionLimits,
  fetchClusterStatus,
  Retrier,
  Router,
  requestMembers,
} from "@quorate/client/internal";
import { isSameLineage, type RequestBody } from "@quorate/protocol";
import {
  isNodeId,
  type MemberId,
  type MemberListing,
  type MemberRequest,
  type MemberRequests,
  type MemberResponse,
  type PeerAddress,
  type Survey,
} from "@quorate/raft";

interface SenderPorts {
  readonly network: Network;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
}

interface SenderOptions {
  readonly member: MemberId;
  readonly address: string;
  /** False if the node joins as a permanent learner. */
  readonly votes: boolean;
  /** The addresses of the other `peers`, or the `seeds`. */
  readonly configured: readonly string[];
  readonly followUnrelatedCluster: boolean | undefined;
}

/** An aborted call ends a moment after the call that replaces it has begun. */
const maxCalls = 16;

export class MemberRequestSender implements MemberRequests {
  readonly #ports: SenderPorts;
  readonly #options: SenderOptions;
  readonly #calls: CallTracker;
  /** The open connections, and the request that opened them. */
  #open: { readonly router: Router; readonly first: MemberRequest } | undefined;

  constructor(ports: SenderPorts, options: SenderOptions) {
    this.#ports = ports;
    this.#options = options;
    this.#calls = new CallTracker(ports.clock, maxCalls, () => () => {});
  }

  async send(request: MemberRequest, signal: AbortSignal, lost: () => void): Promise<MemberResponse> {
    const { kind, timeoutMs } = request;
    const router = this.#routerFor(request, lost);
    try {
      if (kind === "survey")
        return this.#survey(
          await fetchClusterStatus(router, this.#calls, { signal, timeoutMs }),
          request,
          router,
        );
      const ports = { calls: this.#calls, retrier: new Retrier(router), requestTimeoutMs: timeoutMs };
      const resend = kind === "list" || kind === "join" ? "always" : "ifNone";
      const policy = { target: "leader", resend, hasEffect: kind !== "list" } as const;
      return this.#listing(await requestMembers(ports, this.#body(kind), policy, { signal }));
    } catch (error) {
      if (error instanceof QuorateError) return { kind: "failed", error };
      throw error;
    }
  }

  disconnect(): void {
    const router = this.#open?.router;
    this.#open = undefined;
    router?.close();
  }

  /** A survey always starts afresh, because an address may now lead to another host. */
  #routerFor(request: MemberRequest, lost: () => void): Router {
    const { kind, addresses, clusterId, mayRelay } = request;
    const open = this.#open;
    if (kind !== "survey" && open?.first.mayRelay === mayRelay && open.first.clusterId === clusterId)
      return open.router;
    this.disconnect();
    const connectionClosed = (): void => {
      if (this.#open?.router === router) lost();
    };
    const endpoints = [...new Set([...this.#options.configured, ...addresses])];
    const router = new Router(
      { ...this.#ports, connectionClosed },
      { endpoints, clusterId, mayRelay, preferred: undefined, limits: connectionLimits },
    );
    this.#open = { router, first: request };
    return router;
  }

  #body(kind: Exclude<MemberRequest["kind"], "survey">): RequestBody {
    const { member, address: endpoint, votes } = this.#options;
    if (kind === "list") return { kind: "listMembers" };
    if (kind === "join") return { kind: "joinCluster", member, endpoint, votes };
    return { kind: "changeMembers", changes: [{ kind, member }], ifIndex: -1 };
  }

  #survey({ nodes: reports, leader }: ClusterStatus, request: MemberRequest, router: Router): Survey {
    const own = this.#options.followUnrelatedCluster ? undefined : request.clusterId;
    const nodes = reports.flatMap(({ id, endpoint, clusterId, role, commitIndex, warnings }) => {
      if (clusterId === null || commitIndex === null || !isNodeId(id)) return [];
      const isUnrelated = own !== undefined && !isSameLineage(clusterId, own);
      return {
        nodeId: id,
        address: endpoint,
        clusterId,
        isUnrelated,
        isLeader: role === "leader",
        commitIndex,
        warnings,
      };
    });
    const [silentLeader] = peerAddresses(
      reports.filter(({ id, standing }) => id === leader && standing === null),
    );
    return { kind: "surveyed", nodes, silentLeader, error: nodes.length > 0 ? undefined : noCluster(router) };
  }

  #listing({ clusterId, index, members, removed }: MemberList): MemberListing {
    const { member } = this.#options;
    const absence = removed.includes(member) ? "removed" : "absent";
    const self = members.some((one) => one.member === member) ? "member" : absence;
    return { kind: "listed", clusterId, index, members: peerAddresses(members), self };
  }
}

function peerAddresses(nodes: readonly { readonly id: string; readonly endpoint: string }[]): PeerAddress[] {
  return nodes.flatMap(({ id, endpoint }) => (isNodeId(id) ? { nodeId: id, address: endpoint } : []));
}

function noCluster({ endpointSet }: Router): QuorateError {
  const code = endpointSet.refusalCode;
  return code === undefined
    ? new QuorateError("UNAVAILABLE", `No member responds: ${endpointSet.report()}.`, { retryable: true })
    : new QuorateError(code, `The cluster refused this node: ${endpointSet.report()}.`);
}
