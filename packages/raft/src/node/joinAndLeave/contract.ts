/** The states, inputs and outputs of the state machine in `transition.ts`. The package's README has its diagram. */

import type { Notice, QuorateError } from "@quorate/base";
import type { Index, MemberId } from "../../core/index.ts";
import type {
  Departure,
  MemberRequest,
  MemberResponse,
  PeerAddress,
  SurveyedNode,
} from "../../ports/index.ts";

/** What a node without data has found out about its cluster. */
export interface Search {
  /** Why the node is not a member yet. */
  readonly reason: Notice;
  readonly members: readonly PeerAddress[];
  /** True if the caller waits for the result. The node then fails instead of trying for ever. */
  readonly hasDeadline: boolean;
  /** The cluster that last responded to a join request. The application's client uses that cluster. */
  readonly clusterId?: string | undefined;
  readonly quorumLostSinceMs?: number | undefined;
  /** True if the leader refused the latest request that failed. */
  readonly wasRefused?: boolean;
  /** True once a join request has gone unanswered. The leader may have added the node. */
  readonly mayBeAdded?: boolean;
}

export interface Bootstrapping {
  readonly kind: "bootstrapping";
  /**
   * The node with the lowest id is `unreached` until a connection arrives at its address, and then `delaying`, so that
   * an existing cluster can contact it first. The other nodes are `promising`.
   */
  readonly step: "promising" | "unreached" | "delaying" | "coordinating";
}

export type Searching =
  | { readonly kind: "joining" | "added"; readonly search: Search }
  /** `polls` counts the join requests in a row that have returned the configuration at `index`. */
  | { readonly kind: "client"; readonly search: Search; readonly index: number; readonly polls: number };

export interface Running {
  readonly kind: "unconfirmed" | "learner" | "voter";
  /** Whether the previous check found no leader. */
  readonly wasLeaderless: boolean;
  /** Defined while the node asks whether it is still a member. Holds the nodes that have responded. */
  readonly asked: readonly SurveyedNode[] | undefined;
}

export interface Stopping {
  readonly kind: "stopping";
  readonly departure: Departure;
  readonly step: "transferring" | "listing" | "departing" | "done";
  /** The members that the node had found while it had no data. */
  readonly members: readonly PeerAddress[];
  readonly lastError?: string | undefined;
  /** How many requests have timed out. */
  readonly timeouts: number;
}

/** A standing, with what the node must remember in it. */
export type StandingState =
  | Bootstrapping
  | Searching
  | Running
  | Stopping
  | { readonly kind: "removed"; readonly error: QuorateError }
  | { readonly kind: "recovering" | "starting" | "rejoining" }
  | { readonly kind: "closed" };

export type Observation =
  | MemberResponse
  /** The time of the last `setTimer` action has passed. */
  | { readonly kind: "timer" }
  /** A node without a cluster has connected to this node's address. */
  | { readonly kind: "reached" }
  /** A member of some cluster has sent a hello. */
  | { readonly kind: "contacted"; readonly by: PeerAddress }
  /** A connection that carried requests has closed. */
  | { readonly kind: "connectionLost" }
  /** The cluster's bootstrap record is durable. */
  | { readonly kind: "initialized" }
  /** The core has started, or a configuration was appended, truncated or committed. */
  | { readonly kind: "configured"; readonly as: Running["kind"] }
  | { readonly kind: "stopRequested"; readonly departure: Departure }
  /** The `transferLeadership` action has ended, successfully or not. */
  | { readonly kind: "transferred" }
  /** The caller no longer waits for the departure. It follows `transferred`. */
  | { readonly kind: "stopAborted" }
  | { readonly kind: "closed" };

/** A node has one timer and one request. A new one replaces the old one. */
export type Action =
  | { readonly kind: "send"; readonly request: MemberRequest; readonly afterMs: number }
  | { readonly kind: "setTimer"; readonly afterMs: number }
  /** Ends the timer and the request, and closes the connections for requests. */
  | { readonly kind: "cancel" }
  | { readonly kind: "log"; readonly level: "info" | "warn"; readonly message: string }
  | { readonly kind: "coordinateBootstrap" }
  /** Records in the data directory that it must never take part in a bootstrap. */
  | { readonly kind: "ruleOutBootstrap" }
  /** The members refuse a node until it is added, and then they open the connections themselves. */
  | { readonly kind: "stopDialling" }
  | { readonly kind: "rejoin"; readonly members: readonly PeerAddress[] }
  | { readonly kind: "transferLeadership" }
  /** Lets the shutdown continue. `error` says why the departure has failed. */
  | { readonly kind: "finishStop"; readonly error?: QuorateError | undefined }
  | { readonly kind: "fail"; readonly error: QuorateError };

export interface Transition {
  readonly state: StandingState;
  readonly actions: readonly Action[];
}

/** The options on which a node's standing depends. They never change. */
export interface Settings {
  readonly self: MemberId;
  readonly address: string;
  /** The `peers` option, sorted by id. */
  readonly peers: readonly PeerAddress[];
  readonly electionTimeoutMaxMs: number;
  readonly bootstrapDelayMs: number;
  /** False for a node without `MemberRequests`. Its application manages the membership. */
  readonly sendsRequests: boolean;
  readonly hasAutopilot: boolean;
}

/** The settings, and what the node knows at the time of an observation. */
export interface Facts extends Settings {
  readonly nowMs: number;
  readonly clusterId: string | undefined;
  readonly hasLeader: boolean;
  /** True if the newest configuration in the local log gives this node a vote. */
  readonly isVoter: boolean;
  readonly commitIndex: number;
  /** The index of the committed entry in the local log that removed this node. */
  readonly removedAt: Index | undefined;
  /** Every address at which another member is known or was seen. */
  readonly others: readonly PeerAddress[];
  /** True if the cluster has a spare, and this node is connected to a quorum. */
  readonly mayHandOver: boolean;
}

export function to(state: StandingState, ...actions: readonly Action[]): Transition {
  return { state, actions };
}

/** Returns the members that a node without data has found. */
export function foundMembers(state: StandingState): readonly PeerAddress[] {
  if ("search" in state) return state.search.members;
  return state.kind === "stopping" ? state.members : [];
}

export function addressesOf(nodes: readonly PeerAddress[]): string[] {
  return [...new Set(nodes.map(({ address }) => address))];
}

/** A survey ends sooner if every node has responded or has failed to connect. */
export const surveyTimeoutMs = 3_000;
