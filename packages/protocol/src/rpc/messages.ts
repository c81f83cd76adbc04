/** The request and response types of the client protocol. */

import type { CommandResult } from "../commands/results.ts";
import { pairOverheadBytes } from "../limits.ts";
import type { RangeQuery } from "../rangeQuery.ts";
import type { ByteString, KeyRange, StoredKeyValue } from "../types.ts";
import type { CandidateReport, LeaseReport, LeaseSet, PastGrant, SessionReport } from "./lease.ts";

export type Consistency = "linearizable" | "local";

export type RequestBody =
  /** Leader only. `proposal` is an encoded `Proposal`. */
  | { readonly kind: "execute"; readonly proposal: Uint8Array }
  | {
      readonly kind: "get";
      readonly key: ByteString;
      readonly consistency: Consistency;
      /** The revision to read (at least 1). Default: the current state. */
      readonly revision?: number;
    }
  /** A page is limited to 10,000 entries and to `maxPageBytes`. */
  | (RangeQuery & { readonly kind: "list"; readonly consistency: Consistency })
  /** Leader only. Returns the time until the session may expire. Does not renew the session. */
  | { readonly kind: "sessionTime"; readonly session: number }
  /**
   * Leader only. Checks whether the session is still alive, and if so, renews it. The check is linearizable.
   */
  | { readonly kind: "keepAlive"; readonly session: number }
  | { readonly kind: "status" }
  /**
   * Leader only. Completes when another node is leader. `target` is a node id, or "" to let the leader choose a voter.
   */
  | { readonly kind: "transfer"; readonly target: string }
  /** Linearizable and leader only, like all membership requests. */
  | { readonly kind: "listMembers" }
  | {
      readonly kind: "changeMembers";
      readonly changes: readonly MembershipChange[];
      /** The expected index of the current configuration, or -1 for any. */
      readonly ifIndex: number;
    }
  /** Adds a node, or replaces the member that has the same id. Succeeds if the node is already a member. */
  | {
      readonly kind: "joinCluster";
      /** The node's id and its directory's incarnation: `d.9f86d081884c7d65`. */
      readonly member: string;
      readonly endpoint: string;
      /** If true, the node is promoted when it has caught up. If false, the node stays a learner. */
      readonly votes: boolean;
    }
  /** A linearizable read of all users and roles. */
  | { readonly kind: "listAccess" }
  | MachineQuery
  | SnapshotRequest
  | LeaseRequest
  | WatchMessage;

/**
 * `watch` opens a stream of responses, which all carry the id of that request. `watchCredit` and `unwatch` get no
 * response.
 */
export type WatchMessage =
  | WatchRequest
  /** Reports the total bytes that the client has consumed from this stream. */
  | { readonly kind: "watchCredit"; readonly watch: number; readonly consumedBytes: number }
  /**
   * Closes a stream or cancels a long poll. `watch` is the id of the request that started it. Responses in flight may
   * still arrive.
   */
  | { readonly kind: "unwatch"; readonly watch: number };

/** Runs a query of an application-defined machine. The response is `executed`, with a `machineResult`. */
export interface MachineQuery {
  readonly kind: "queryMachine";
  readonly name: string;
  /** The lowest version of the machine that may answer. */
  readonly version: number;
  readonly query: string;
  /** The argument as JSON, or empty for `undefined`. */
  readonly data: Uint8Array;
  readonly consistency: Consistency;
}

/** A backup of the whole store, from one node. */
export type SnapshotRequest =
  /** Linearizable. Any node can serve it. */
  | { readonly kind: "takeSnapshot" }
  /** Parts must be requested in order, from 0. The latest part may be requested again. */
  | { readonly kind: "snapshotPart"; readonly snapshot: string; readonly part: number };

/** Session and lease requests. `version` and `changed` are the latest values that the client has seen. */
export type LeaseRequest =
  /** Leader only. Like `keepAlive`, but also returns the session's leases if they have changed since `version`. */
  | { readonly kind: "renew"; readonly session: number; readonly version: number }
  /** Renews 1 to 1,024 sessions with one quorum check. `versions[i]` belongs to `sessions[i]`. */
  | { readonly kind: "renewAll"; readonly sessions: readonly number[]; readonly versions: readonly number[] }
  /**
   * Leader only. A long poll that waits until the session's leases have changed since `version`. It also returns if the
   * session ends or the request times out. There is no quorum check, so the result may be stale.
   */
  | { readonly kind: "awaitSession"; readonly session: number; readonly version: number }
  | { readonly kind: "getLease"; readonly name: ByteString; readonly consistency: Consistency }
  /** Returns the lease and its recorded past grants. */
  | { readonly kind: "leaseHistory"; readonly name: ByteString; readonly consistency: Consistency }
  /** A long poll, like `awaitSession`. It waits for the lease to change after the log index `changed`. */
  | { readonly kind: "awaitLease"; readonly name: ByteString; readonly changed: number }
  /**
   * A linearizable long poll. It waits until a lease whose name starts with `prefix` changes after the log index
   * `changed`.
   */
  | { readonly kind: "awaitLeases"; readonly prefix: ByteString; readonly changed: number }
  | {
      readonly kind: "listLeases";
      readonly range: KeyRange;
      readonly limit: number;
      readonly consistency: Consistency;
    }
  /** Returns the holder, followed by the waiters in grant order. */
  | {
      readonly kind: "listCandidates";
      readonly name: ByteString;
      readonly limit: number;
      readonly consistency: Consistency;
    }
  /** Returns sessions, oldest first, starting at the id `from`. */
  | {
      readonly kind: "listSessions";
      readonly from: number;
      readonly limit: number;
      readonly consistency: Consistency;
    };

/** `member` is a node id. If two members share that id, `member` must include the incarnation. */
export type MembershipChange =
  | { readonly kind: "promote" | "demote" | "remove"; readonly member: string }
  /** Like `remove`, but the node joins again if it keeps running or restarts. */
  | { readonly kind: "leave"; readonly member: string }
  /**
   * Announces that the member is about to stop. If the member is a voter, it exchanges roles with a healthy spare. A
   * node sends this change when it closes. It cannot be combined with other changes.
   */
  | { readonly kind: "handOver"; readonly member: string }
  | { readonly kind: "setTargetVoters"; readonly count: number }
  | { readonly kind: "move"; readonly member: string; readonly endpoint: string };

export interface Request {
  /** Chosen by the client, unique on its connection. */
  readonly id: number;
  /** The server drops the request after this long, because the client is no longer waiting. */
  readonly timeoutMs: number;
  readonly body: RequestBody;
}

export interface ReportedMember {
  readonly id: string;
  readonly endpoint: string;
}

export interface MemberReport {
  readonly id: string;
  /** The node id with its incarnation. */
  readonly member: string;
  readonly endpoint: string;
  readonly role: "voter" | "learner";
  /** True for a voter that the current membership change is removing. */
  readonly leaving: boolean;
  /** True for a learner that will be promoted when it has caught up. */
  readonly promotes: boolean;
  /** The `member` that is removed when this learner is promoted, or "". */
  readonly replaces: string;
}

/** The membership defined by the configuration entry at `index`. */
export interface MembershipReport {
  readonly clusterId: string;
  readonly index: number;
  readonly members: readonly MemberReport[];
  readonly targetVoters: number;
  /** The members that an operator removed most recently. */
  readonly removed: readonly string[];
}

/** A node's local view of itself and the cluster. */
export interface ReportedStatus {
  readonly id: string;
  readonly pid: number;
  /** `client` means that the node is a plain client: it holds no data, because the cluster has enough members. */
  readonly lifecycle: "uninitialized" | "metadataLost" | "initialized" | "closed" | "client";
  /** Empty while the node is uninitialized. */
  readonly clusterId: string;
  readonly role: "follower" | "preCandidate" | "candidate" | "leader";
  readonly term: number;
  /** The leader's node id, or "" if unknown. */
  readonly leader: string;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  readonly revision: number;
  readonly recovering: boolean;
  /** Empty if the node is ready. */
  readonly notReadyReason: string;
  readonly members: readonly ReportedMember[];
  readonly warnings: readonly string[];
}

/** The wire form of a `QuorateError`, with a leader hint. */
export interface Failure {
  readonly code: string;
  readonly message: string;
  readonly retryable: boolean;
  readonly outcome: "none" | "unknown";
  /** Empty if the leader is unknown. */
  readonly leaderEndpoint: string;
}

export type SnapshotResponse =
  | {
      readonly kind: "snapshotTaken";
      /** The handle for `snapshotPart` requests. Valid only on this node. */
      readonly snapshot: string;
      /** The index of the last included entry. */
      readonly index: number;
      /** A Raft term that is at least the term of the last included entry. */
      readonly term: number;
      readonly revision: number;
      readonly membership: MembershipReport;
    }
  /** One part of the snapshot. `bytes` is empty if all parts have already been sent. */
  | { readonly kind: "snapshotPart"; readonly bytes: Uint8Array };

export type ResponseBody =
  | SnapshotResponse
  | { readonly kind: "executed"; readonly result: CommandResult }
  /** `revision` is the store revision of the read. */
  | { readonly kind: "got"; readonly pair: StoredKeyValue | undefined; readonly revision: number }
  | {
      readonly kind: "listed";
      readonly pairs: readonly StoredKeyValue[];
      /** True if more entries follow this page. */
      readonly more: boolean;
      readonly revision: number;
      /** Present only if requested. */
      readonly count?: number;
    }
  /** `listing` is an encoded `AccessListing`. */
  | { readonly kind: "access"; readonly listing: Uint8Array }
  /** `remainingMs` is -1 if the session has ended, and 2^53 - 1 if it does not expire. */
  | { readonly kind: "sessionTime"; readonly remainingMs: number }
  | { readonly kind: "keptAlive"; readonly alive: boolean }
  | { readonly kind: "status"; readonly status: ReportedStatus }
  | { readonly kind: "failed"; readonly failure: Failure }
  | { readonly kind: "transferred"; readonly leader: string; readonly term: number }
  /** The response to every membership request. */
  | { readonly kind: "members"; readonly membership: MembershipReport }
  /** `set` is undefined if the client's version is current. */
  | { readonly kind: "sessionState"; readonly alive: boolean; readonly set: LeaseSet | undefined }
  /**
   * The client must renew each session in `excluded` with a separate request. All other sessions were renewed, and
   * their leases are unchanged.
   */
  | { readonly kind: "renewedAll"; readonly excluded: readonly number[] }
  | { readonly kind: "lease"; readonly lease: LeaseReport; readonly revision: number }
  /**
   * The leases that changed, up to the log index `changed`. If `complete` is false, some changes are missing, and the
   * client must use `listLeases` instead.
   */
  | {
      readonly kind: "leaseChanges";
      readonly leases: readonly LeaseReport[];
      readonly complete: boolean;
      readonly changed: number;
    }
  /** `past` is in the order in which the grants ended. */
  | {
      readonly kind: "leaseHistory";
      readonly lease: LeaseReport;
      readonly past: readonly PastGrant[];
      readonly current: readonly CandidateReport[];
      readonly revision: number;
    }
  | {
      readonly kind: "leases";
      readonly leases: readonly LeaseReport[];
      readonly more: boolean;
      readonly revision: number;
    }
  | {
      readonly kind: "candidates";
      readonly candidates: readonly CandidateReport[];
      readonly more: boolean;
      readonly revision: number;
    }
  | {
      readonly kind: "sessions";
      readonly sessions: readonly SessionReport[];
      readonly more: boolean;
      readonly revision: number;
    }
  /** The requested history is older than `oldestRevision`. Ends a watch. */
  | { readonly kind: "compacted"; readonly oldestRevision: number }
  /** Ends a watch whose client reads too slowly. `revision` is the first unsent revision. */
  | { readonly kind: "overflowed"; readonly revision: number }
  /** The watch has started, and will deliver all changes after `revision`. */
  | { readonly kind: "watching"; readonly revision: number }
  /** The matching changes of one revision. If `more` is true, the revision continues in the next response. */
  | {
      readonly kind: "changed";
      readonly revision: number;
      readonly changes: readonly WatchedChange[];
      readonly more: boolean;
    }
  /**
   * Sent with id 0. The server has sent all changes up to `revision` to each watch that has started on this connection.
   */
  | { readonly kind: "watchProgress"; readonly revision: number };

export interface Response {
  readonly id: number;
  readonly body: ResponseBody;
}

// The watch protocol. One request opens a stream of responses, which all carry the id of that request. The stream ends
// with `compacted`, `overflowed` or `failed`, or when the client sends `unwatch`.
//
// Flow control pauses a watch when the client has `watchWindowBytes` of data that it has not consumed. This bounds the
// memory use of both the client and the server. The server does not buffer changes for a paused watch. It reads those
// changes from the store's history when the watch resumes.

/** Selects the changes that a watch delivers. */
export type WatchFilter = "all" | "puts" | "deletes";

export interface WatchRequest {
  readonly kind: "watch";
  readonly range: KeyRange;
  /** The first revision to deliver, or 0 to start after all acknowledged writes. */
  readonly from: number;
  readonly filter: WatchFilter;
  /** Includes the previous entry with each change. */
  readonly previous: boolean;
}

/** One key's change in a revision. */
export interface WatchedChange {
  readonly key: ByteString;
  /** The new entry, or undefined for a delete. */
  readonly pair: StoredKeyValue | undefined;
  /** The previous entry, if it was requested and the key existed. */
  readonly previous: StoredKeyValue | undefined;
}

/** The flow control window. The server pauses a watch that has this many unconsumed bytes. */
export const watchWindowBytes = 262_144;

/** If the changes of one revision exceed this many bytes, they are split across several responses. */
export const maxChangesBytes = 1_048_576;
/** If one revision has more than this many changes, they are split across several responses. */
export const maxChangesInResponse = 10_240;

/**
 * Returns the number of bytes that a change takes up in the flow control window. The client and server must compute the
 * same size.
 */
export function changeBytes({ key, pair, previous }: WatchedChange): number {
  return pairOverheadBytes + key.length + (pair?.value.length ?? 0) + (previous?.value.length ?? 0);
}

export function passes(filter: WatchFilter, isDelete: boolean): boolean {
  return filter === "all" || (filter === "deletes") === isDelete;
}
