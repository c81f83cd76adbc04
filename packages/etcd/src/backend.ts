/** What the services need from a node. `@quorate/kv` implements it. */
import type {
  AccessLevel,
  ByteString,
  Command,
  CommandResult,
  Principal,
  RangeQuery,
  RequestBody,
  Requirement,
  ResponseBody,
  StoredKeyValue,
  Transaction,
  WatchRequest,
} from "@quorate/protocol";
import type {
  Caller,
  Cancel,
  Clock,
  Logger,
  MemberId,
  RaftNode,
  Random,
  Refusal,
  Steps,
} from "@quorate/raft";

export interface Backend {
  readonly node: Pick<RaftNode<unknown>, "status" | "scheduler">;
  readonly clock: Clock;
  readonly random: Random;
  readonly logger: Logger;
  /** The advertised URL of this port. */
  readonly clientUrl: string;
  readonly minLeaseTtlMs: number;
  /** The same limits as on the native port. */
  readonly limits: Readonly<
    Record<
      | "maxRequests"
      | "maxRequestsPerConnection"
      | "maxPendingBytes"
      | "maxWatches"
      | "maxWatchesPerConnection"
      | "maxUnsentBytes",
      number
    >
  >;
  /** The node's bound on unread responses, which all ports share. */
  readonly unsent: {
    hasRoom(unreadBytes: number, bytes: number): boolean;
    track(recipient: Recipient, bytes: number): void;
    progressed(recipient: Recipient): void;
    forget(recipient: Recipient): void;
    startPolling(): void;
  };
  /** The local state, which may be stale. */
  readonly store: {
    readonly revision: number;
    readonly bytes: number;
    readonly access: { readonly users: { readonly size: number } };
  };
  /** Live watches have been sent everything up to `deliveredRevision`. */
  readonly watches: { readonly size: number; readonly deliveredRevision: number };
  /** Resolves once the store has all writes that were acknowledged before the call, and a revision of at least 1. */
  catchUp(): Promise<void>;
  authenticate(caller: Caller): Guard | Refusal;
  forwarder(caller: Caller, principal: Principal | undefined): Forwarder;
  revisionStatus(revision: number): "readable" | "compacted" | "future";
  /** Reads the state at the first step, whose revision must be readable. Stops early at `maxBytes`. */
  readRange(query: RangeQuery & { readonly maxBytes: number }): Steps<RangeResult>;
  readOnlyTransaction(transaction: Transaction): CommandResult;
  watch(request: WatchRequest, sink: WatchSink): BackendWatch;
  /** An etcd lease is a session with an alias. */
  lease(id: bigint): { readonly session: number; readonly ttlMs: number; keys(): ByteString[] } | undefined;
  /** Later changes do not affect the iterator. */
  leaseIds(): Iterable<bigint>;
  clientUrlOf(member: MemberId): string | undefined;
  /** Returns true if the store is at its quota. */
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

/** The permissions of an authenticated caller. */
export interface Guard {
  /** Undefined if the caller has full access. */
  readonly principal: Principal | undefined;
  lacks(required: AccessLevel | readonly Requirement[]): string | undefined;
  /** Records a denial in the audit log. */
  deny(action: string, lacking: string): unknown;
  onRevoked(listener: () => void): Cancel;
}

/** Sends requests to the leader. A command is executed at most once, even across a leader change. */
export interface Forwarder {
  execute(command: Command): Promise<CommandResult>;
  request(body: RequestBody): Promise<ResponseBody>;
}

export interface WatchSink {
  /** After it has returned false, the watch waits for `resume`. */
  awaitRoom(): boolean;
  send(body: ResponseBody): void;
}

export interface BackendWatch {
  /** False while the watch waits for room or catches up from the history. */
  readonly isLive: boolean;
  /** The start revision, or the revision after the last one that was sent. */
  readonly next: number;
  start(): void;
  resume(): void;
  remove(): void;
}
