/**
 * Sends a node's own membership requests. It uses the client protocol and the router, which finds the leader, but has
 * no sessions, leases or background work.
 */

import { isSameLineage, type Network, QuorateError } from "@quorate/base";
import type { ClusterStatus, MemberList } from "@quorate/client";
import {
  CallTracker,
  connectionLimits,
  fetchClusterStatus,
  Retrier,
  Router,
  type RouterPorts,
  requestMembers,
} from "@quorate/client/internal";
import type { RequestOf } from "@quorate/protocol";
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

interface SenderOptions {
  readonly member: MemberId;
  readonly address: string;
  /** False if the node joins as a permanent learner. */
  readonly votes: boolean;
  /** The addresses of the other `peers`, or the `seeds`. */
  readonly configured: readonly string[];
  /** A seed may be a name for several nodes, including this one, as that of a headless Service is. */
  readonly seeds: readonly string[];
  readonly followUnrelatedCluster: boolean | undefined;
}

/** A survey may span several clusters, but the other requests must reach the leader of one. */
type Purpose = "survey" | "leader";

/** An aborted call ends a moment after the call that replaces it has begun. */
const maxCalls = 16;

export class MemberRequestSender implements MemberRequests {
  readonly #ports: RouterPorts;
  readonly #options: SenderOptions;
  readonly #calls: CallTracker;
  /** The connections outlast a request that fails, because a slow link may need several attempts to connect. */
  readonly #open = new Map<Purpose, { readonly router: Router; readonly clusterId: string | undefined }>();

  constructor(ports: RouterPorts, options: SenderOptions) {
    this.#ports = { ...ports, network: rotating(ports.network, options.seeds) };
    this.#options = options;
    this.#calls = new CallTracker(ports.clock, maxCalls, () => () => {});
  }

  async send(request: MemberRequest, signal: AbortSignal, lost: () => void): Promise<MemberResponse> {
    const { kind, timeoutMs } = request;
    const router = this.#routerFor(request, lost);
    try {
      if (kind === "survey") {
        return this.#survey(await this.#fetchStatus(router, timeoutMs, signal), request, router);
      }
      const ports = { calls: this.#calls, retrier: new Retrier(router), requestTimeoutMs: timeoutMs };
      const list = await requestMembers(ports, this.#body(kind), { signal });
      this.#close("survey");
      return this.#listing(list);
    } catch (error) {
      if (!(error instanceof QuorateError)) throw error;
      this.#leaveEmptySeeds(router);
      return { kind: "failed", error };
    }
  }

  /** Repeats the query for as long as the seeds lead only to other nodes without a cluster. */
  async #fetchStatus(router: Router, timeoutMs: number, signal: AbortSignal): Promise<ClusterStatus> {
    const { seeds } = this.#options;
    const seen = new Set<string | null>();
    for (;;) {
      const status = await fetchClusterStatus(router, this.#calls, { signal, timeoutMs });
      this.#leaveEmptySeeds(router);
      const unseen = status.nodes.filter(
        ({ id, endpoint, role }) => seeds.includes(endpoint) && role !== "unreachable" && !seen.has(id),
      );
      if (status.clusterId !== null || unseen.length === 0) return status;
      for (const { id } of unseen) seen.add(id);
    }
  }

  /** If a seed has led to a node without a cluster, its next connection goes to another address. */
  #leaveEmptySeeds(router: Router): void {
    for (const seed of this.#options.seeds) router.disconnectIfUninitialized(seed);
  }

  disconnect(): void {
    for (const purpose of this.#open.keys()) this.#close(purpose);
  }

  #close(purpose: Purpose): void {
    const open = this.#open.get(purpose);
    this.#open.delete(purpose);
    open?.router.close();
  }

  #routerFor({ kind, addresses, clusterId }: MemberRequest, lost: () => void): Router {
    const purpose = kind === "survey" ? "survey" : "leader";
    const open = this.#open.get(purpose);
    const isKnown = (address: string): boolean => open?.router.endpointSet.all.includes(address) === true;
    if (open !== undefined && open.clusterId === clusterId && addresses.every(isKnown)) return open.router;
    this.#close(purpose);
    const connectionClosed = (): void => {
      if (this.#open.get(purpose)?.router === router) lost();
    };
    const endpoints = [...new Set([...this.#options.configured, ...addresses])];
    const router = new Router(
      { ...this.#ports, connectionClosed },
      { endpoints, clusterId, preferred: undefined, limits: connectionLimits, omitsWarnings: true },
    );
    this.#open.set(purpose, { router, clusterId });
    return router;
  }

  #body(
    kind: Exclude<MemberRequest["kind"], "survey">,
  ): RequestOf<"listMembers" | "joinCluster" | "changeMembers"> {
    const { member, address: endpoint, votes } = this.#options;
    if (kind === "list") return { kind: "listMembers" };
    if (kind === "join") return { kind: "joinCluster", member, endpoint, votes };
    return { kind: "changeMembers", changes: [{ kind, member }], ifIndex: -1 };
  }

  #survey({ nodes: reports }: ClusterStatus, request: MemberRequest, router: Router): Survey {
    const own = this.#options.followUnrelatedCluster ? undefined : request.clusterId;
    const nodes = reports.flatMap(({ id, endpoint, clusterId, role, commitIndex, warnings }) => {
      if (clusterId === null || commitIndex === null || id === null || !isNodeId(id)) return [];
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
    return { kind: "surveyed", nodes, error: nodes.length > 0 ? undefined : noCluster(router) };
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

/** Returns a network in which each dial of a seed starts at the next address of its name. */
function rotating(network: Network, seeds: readonly string[]): Network {
  const dials = new Map<string, number>();
  return {
    dial(address, hello, options) {
      if (!seeds.includes(address)) return network.dial(address, hello, options);
      const rotation = dials.get(address) ?? 0;
      dials.set(address, rotation + 1);
      return network.dial(address, hello, { ...options, rotation });
    },
    listen: (address, accept) => network.listen(address, accept),
  };
}

function noCluster({ endpointSet }: Router): QuorateError {
  const code = endpointSet.refusalCode;
  return code === undefined
    ? new QuorateError("UNAVAILABLE", `No member responds: ${endpointSet.report()}.`, { retryable: true })
    : new QuorateError(code, `The cluster refused this node: ${endpointSet.report()}.`);
}
