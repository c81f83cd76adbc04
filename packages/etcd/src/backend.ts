/** The interface through which the etcd services use a node. `@quorate/node` implements it. */

import type { Caller, Cancel, Clock, ErrorCode, Logger, Random, Refusal, Steps } from "@quorate/base";
import type {
  AccessLevel,
  ByteString,
  Command,
  CommandResult,
  Principal,
  RangeQuery,
  RequestBody,
  RequestOf,
  Requirement,
  ResponseBody,
  ResponseTo,
  StoredKeyValue,
  Transaction,
  WatchRequest,
} from "@quorate/protocol";
import type { MemberId, RaftNode } from "@quorate/raft";

export interface Backend {
  readonly node: Pick<RaftNode<unknown>, "status" | "scheduler" | "observe" | "hasCaughtUp" | "isCurrent">;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The advertised URL of this node's etcd port. */
  readonly clientUrl: string;
  readonly minLeaseTtlMs: number;
  readonly electionTimeoutMaxMs: number;
  /** The limits of the port that serves Quorate's own protocol. The same limits apply to the etcd port. */
  readonly limits: Readonly<
    Record<"maxRequestsPerConnection" | "maxWatchesPerConnection" | "maxUnsentBytes", number>
  >;
  /** Limits the memory used by responses that clients have not read yet. All ports of the node share the limit. */
  readonly unsent: {
    hasRoom(unreadBytes: number, bytes: number, account?: Account): boolean;
    track(recipient: Recipient, bytes: number): void;
    progressed(recipient: Recipient): void;
    forget(recipient: Recipient): void;
    startPolling(): void;
  };
  /** The local state, which may be stale. */
  readonly store: {
    readonly revision: number;
    readonly bytes: number;
    /** The cluster version. */
    readonly version: number;
    readonly pairs: { record(key: string): Pick<StoredKeyValue, "format"> | undefined };
    readonly access: { readonly users: { readonly size: number } };
  };
  /** Every watch of the account that is caught up has been sent all changes up to `deliveredRevision`. */
  readonly watches: { deliveredRevision(account: Account): number };
  /**
   * Resolves once the local store has applied every write that was acknowledged before the call. The store's revision
   * is then at least 1.
   */
  catchUp(): Promise<void>;
  authenticate(caller: Caller): Guard | Refusal;
  /** Records a refused caller in the audit log. */
  recordRefusal(caller: Caller, reason: string): void;
  forwarder(caller: Caller, principal: Principal | undefined): Forwarder;
  revisionStatus(revision: number): "readable" | "compacted" | "future";
  /**
   * Reads a range in steps, and stops early at `maxBytes`. All steps see the store as it was at the first step. The
   * query's revision must be readable at that time.
   */
  readRange(query: RangeQuery & { readonly maxBytes: number }): Steps<RangeResult>;
  /** Adds a local read to the request metrics of the node. */
  countRead(durationMs: number, failure?: ErrorCode): void;
  readOnlyTransaction(transaction: Transaction): CommandResult;
  watch(request: WatchRequest, sink: WatchSink, account: Account): BackendWatch;
  /** Looks up an etcd lease. The lease is stored as a Quorate session whose alias is the lease id. */
  lease(id: bigint): { readonly session: number; readonly ttlMs: number; keys(): ByteString[] } | undefined;
  /** Returns all etcd leases. Leases that are granted or revoked later do not affect the result. */
  leases(): Iterable<readonly [id: bigint, session: number]>;
  clientUrlOf(member: MemberId): string | undefined;
  /** Returns true if the store is at its quota, or a voter is low on disk space. */
  isFull(): boolean;
}

export interface RangeResult {
  readonly pairs: readonly StoredKeyValue[];
  readonly more: boolean;
  readonly count?: number | undefined;
}

interface Recipient {
  poll(): void;
  disconnect(reason: string): void;
}

type Resource = "etcdConnections" | "etcdCalls" | "etcdBytes" | "watches";

/** What one user holds of the node's shared limits. All callers with full access share one account. */
export interface Account {
  /** Undefined for callers with full access. */
  readonly user: string | undefined;
  /** Returns why the caller cannot have more of `resource`, if it cannot. `portLimit` is the listener's own limit. */
  refusal(resource: Resource, portLimit?: number): string | undefined;
  isBusy(resource: Resource): boolean;
  add(resource: Resource, amount: number): void;
  total(resource: Resource): number;
}

/** The permissions of an authenticated caller. */
export interface Guard {
  /** Undefined if the caller has full access. */
  readonly principal: Principal | undefined;
  readonly account: Account;
  lacks(required: AccessLevel | readonly Requirement[]): string | undefined;
  /** Records a denial in the audit log. */
  deny(action: string, lacking: string): unknown;
  onRevoked(listener: () => void): Cancel;
}

/** Sends requests to the leader. A command is executed at most once, even across a leader change. */
export interface Forwarder {
  execute(command: Command): Promise<CommandResult>;
  request<Kind extends RequestBody["kind"]>(body: RequestOf<Kind>): Promise<ResponseTo<Kind>>;
}

export interface WatchSink {
  /** Returns true if `bytes` of events may be sent now. Otherwise, the watch pauses until `resume` is called. */
  awaitRoom(bytes: number): boolean;
  send(body: ResponseBody): void;
}

export interface BackendWatch {
  /** False while the watch is paused by backpressure or is catching up from the history. */
  readonly isLive: boolean;
  /** The next revision to send. Initially, this is the start revision. */
  readonly next: number;
  start(): void;
  resume(): void;
  remove(): void;
}
