/** The requests with which a node joins its cluster, confirms its own removal, and leaves. */

import type { Notice, QuorateError } from "@quorate/base";
import type { PeerAddress } from "./transport.ts";

/** What a stopping node asks of the leader: to remove it, to move its vote to a spare, or nothing. */
export type Departure = "leave" | "handOver" | "none";

export interface MemberRequest {
  /** `survey` asks every node for its status. The other requests go to the leader, which returns the member list. */
  readonly kind: "survey" | "list" | "join" | "leave" | "handOver";
  /** Where to look for the cluster, in addition to the configured addresses. */
  readonly addresses: readonly string[];
  /** The node's cluster, if it knows one. */
  readonly clusterId: string | undefined;
  readonly timeoutMs: number;
}

/** A node that responded to a survey, and belongs to a cluster. */
export interface SurveyedNode extends PeerAddress {
  readonly clusterId: string;
  /** True if the asking node must not move from the cluster of the request to this node's cluster. */
  readonly isUnrelated: boolean;
  readonly isLeader: boolean;
  readonly commitIndex: number;
  readonly warnings: readonly Notice[];
}

export interface Survey {
  readonly kind: "surveyed";
  readonly nodes: readonly SurveyedNode[];
  /** Why `nodes` is empty, if it is. The error is not retryable if the nodes refuse this node's credentials. */
  readonly error: QuorateError | undefined;
}

/** The leader's newest configuration, which may not be committed yet. */
export interface MemberListing {
  readonly kind: "listed";
  readonly clusterId: string;
  readonly index: number;
  readonly members: readonly PeerAddress[];
  /** What the configuration says about the asking node. `removed` means that an operator removed it. */
  readonly self: "member" | "absent" | "removed";
}

export type MemberResponse =
  | Survey
  | MemberListing
  | { readonly kind: "failed"; readonly error: QuorateError };

export interface MemberRequests {
  /** Sends one request at a time. The connections stay open for the next one, and `lost` is called if one closes. */
  send(request: MemberRequest, signal: AbortSignal, lost: () => void): Promise<MemberResponse>;
  /** Closes the connections. A later request opens new ones. */
  disconnect(): void;
}
