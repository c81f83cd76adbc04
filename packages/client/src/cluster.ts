import type { Clock } from "@quorate/raft";
import type { Lease, LeaseStore } from "./leaseApi.ts";
import type { Format, MembershipChange, StoreLimits } from "./protocol/index.ts";
import type { Election } from "./recipes/election.ts";
import type { ElectionOptions } from "./recipes/electionOptions.ts";
import type { Lock } from "./recipes/lock.ts";
import type { OnceOptions, OnceResult } from "./recipes/once.ts";
import type { ClusterMetrics } from "./seen/clusterMetrics.ts";
import type { ClusterHealth } from "./seen/health.ts";
import type { SessionLostEvent } from "./sessionLoss.ts";
import type { Txn } from "./transaction.ts";
import type { Watch, WatchEvent, WatchOptions } from "./watching.ts";

/** UTF-8 text or raw bytes, 1 to 4,096 bytes long. Text with a lone surrogate is rejected. */
export type Key = string | Uint8Array;

/** A single key, a prefix, or a range. `to` is exclusive. */
export type KeySet = string | { readonly prefix: Key } | { readonly from: Key; readonly to: Key };

export type Json =
  | null
  | boolean
  | number
  | string
  | readonly Json[]
  | { readonly [key: string]: Json | undefined };

/**
 * A `Uint8Array` is stored as bytes, a string as text, and everything else as JSON. At most 1 MiB. The value is copied
 * at the call. As in JSON, `toJSON()` is called and `undefined` properties are omitted. Anything else that would not
 * read back unchanged, such as `NaN`, a `Map` or a class instance, is rejected with `INVALID_ARGUMENT` and its path.
 */
export type Value = Uint8Array | Json;

export interface RequestOptions {
  /** Cancels the call with `ABORTED`. If a write was already sent, its outcome is unknown. */
  readonly signal?: AbortSignal;
  /**
   * Timeout for the call, including retries. Default: the client's `requestTimeoutMs`. By default, a call
   * that is fenced by a lease of this client waits as long as the lease is valid, and then rejects with
   * `LeaseLostError`.
   */
  readonly timeoutMs?: number;
}

export interface ReadOptions extends RequestOptions {
  /**
   * A `linearizable` read (the default) sees every write that was acknowledged before the call. A `local`
   * read returns the state of one node, which may be stale.
   */
  readonly consistency?: "linearizable" | "local";
  /**
   * Reads the store as of this revision. Every node returns the same result. Rejects with `CompactedError`
   * (`COMPACTED`) if the revision is too old, or with `FUTURE_REVISION` if it does not exist yet.
   */
  readonly revision?: number;
}

export interface WriteOptions extends RequestOptions {
  /** Writes only if the key has this `modRevision`. Otherwise rejects with `ConflictError`. */
  readonly ifRevision?: number;
  /** Writes only if the key does not exist. Otherwise rejects with `ConflictError`. */
  readonly ifAbsent?: boolean;
  /**
   * Writes only if the cluster finds this lease still held with this term. Otherwise rejects with
   * `StaleTermError`.
   */
  readonly fence?: { readonly name: string; readonly term: number; readonly clusterId?: string };
}

export interface PutOptions extends WriteOptions {
  /** Deletes the key when this client's session ends (see `onSessionLost`). Default: false. */
  readonly attached?: boolean;
}

export interface ListOptions extends ReadOptions {
  /** Maximum entries per page, from 1 to 10,000. Default: 1,000. */
  readonly limit?: number;
  /** The `cursor` of the previous page. */
  readonly cursor?: string;
  readonly order?: "ascending" | "descending";
  readonly keysOnly?: boolean;
  /** Also returns the total number of matching keys. Allowed only for the first page. */
  readonly count?: boolean;
}

export interface KeyValue {
  /** The key as text. Invalid UTF-8 is replaced with U+FFFD; `keyBytes` has the exact bytes. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /** A `Uint8Array`, a string or parsed JSON, depending on `format`. Undefined with `keysOnly`. */
  readonly value: unknown;
  readonly bytes: Uint8Array;
  readonly format: Format;
  /** The revision that created the key. `modRevision` is that of its last write, and `version` counts its writes. */
  readonly createRevision: number;
  readonly modRevision: number;
  readonly version: number;
  /** The session that the key is attached to, or null. */
  readonly session: number | null;
}

export interface Page {
  readonly entries: readonly KeyValue[];
  /** Pass this as the `cursor` option to get the next page. Undefined on the last page. */
  readonly cursor: string | undefined;
  /** The revision at which this page was read. Pass it with `cursor` to get consistent pages. */
  readonly revision: number;
  /** The total number of matching keys, if the `count` option was set. */
  readonly count?: number;
}

export interface KeyValueStore {
  /** Returns the entry, or undefined if the key does not exist. */
  get(key: Key, options?: ReadOptions): Promise<KeyValue | undefined>;
  put(key: Key, value: Value, options?: PutOptions): Promise<{ readonly revision: number }>;
  delete(key: Key, options?: WriteOptions): Promise<{ readonly revision: number; readonly deleted: boolean }>;
  /** Returns one page of entries, sorted by key in byte order. */
  list(keys: KeySet, options?: ListOptions): Promise<Page>;
  /** Returns the number of matching keys. */
  count(keys: KeySet, options?: ReadOptions): Promise<{ readonly count: number; readonly revision: number }>;
  /** Deletes the keys atomically. Above 2,048 keys or 4 MiB, rejects with `TOO_LARGE` and deletes nothing. */
  deleteRange(
    keys: KeySet,
    options?: RequestOptions,
  ): Promise<{ readonly revision: number; readonly deleted: number }>;
  /** Starts building a transaction. See `Txn`. */
  txn(): Txn;
  /** Streams changes to the keys. See `Watch`. */
  watch(keys: KeySet, options: WatchOptions & { readonly progress: true }): Watch<WatchEvent>;
  watch(keys: KeySet, options?: WatchOptions): Watch;
  /** Updates the given limits for the whole cluster, and returns all current limits. */
  limit(limits: Partial<StoreLimits>, options?: RequestOptions): Promise<StoreLimits>;
}

export interface NodeReport {
  readonly id: string;
  /** Null if the node is unreachable. */
  readonly pid: number | null;
  /** Null if the node is unreachable or does not belong to a cluster yet. */
  readonly clusterId: string | null;
  readonly role: "leader" | "follower" | "candidate" | "recovering" | "uninitialized" | "unreachable";
  readonly term: number | null;
  readonly commitIndex: number | null;
  readonly appliedIndex: number | null;
  readonly endpoint: string;
  /** Problems that prevent the node from working normally. */
  readonly warnings: readonly string[];
}

export interface ClusterStatus {
  readonly clusterId: string | null;
  /** The leader's node id, according to most of the nodes in the highest term. */
  readonly leader: string | null;
  readonly term: number;
  readonly revision: number;
  readonly nodes: readonly NodeReport[];
}

export interface TransferOptions extends RequestOptions {
  /** The id of the node that should become leader. Default: the most up-to-date voter. */
  readonly target?: string;
}

/** The leader and its Raft term after a leadership transfer. */
export interface TransferResult {
  readonly leader: string;
  readonly term: number;
}

export interface ClusterMember {
  /** The node's id. */
  readonly id: string;
  /** The node's id plus the incarnation of its data directory. Changes if the directory is wiped. */
  readonly member: string;
  readonly endpoint: string;
  /** A learner replicates the log but does not vote. */
  readonly role: "voter" | "learner";
  /** True for a voter that the current membership change is removing. */
  readonly leaving: boolean;
  /** True for a learner that will be promoted when it has caught up. */
  readonly promotes: boolean;
  /** The `member` that is removed when this learner is promoted. */
  readonly replaces: string | null;
}

export interface MemberList {
  readonly clusterId: string;
  /** The log index of this configuration, or 0 for the bootstrap configuration. */
  readonly index: number;
  readonly members: readonly ClusterMember[];
}

export interface MemberChangeOptions extends RequestOptions {
  /** Rejects the change with `MEMBERSHIP_CHANGE_REJECTED` unless this is still the current `MemberList.index`. */
  readonly ifIndex?: number;
}

/** `member` is a node id. If two members share an id, include the incarnation. */
export type MemberAction = MembershipChange;

/**
 * Lists and changes the cluster's members. To add a node, start it with the `seeds` option.
 *
 * A change resolves when it is committed. `MEMBERSHIP_CHANGE_REJECTED` means that it was not started. If the
 * response is lost, the call rejects with outcome `unknown`; list the members to check.
 */
export interface ClusterMembers {
  /** Returns the current members. The read is linearizable. */
  list(options?: RequestOptions): Promise<MemberList>;
  /** Promotes a learner to a voter as soon as it has caught up. */
  promote(member: string, options?: MemberChangeOptions): Promise<MemberList>;
  /** Demotes a voter to a learner. */
  demote(member: string, options?: MemberChangeOptions): Promise<MemberList>;
  /** Removes a member. The node stops and keeps its data. The last voter cannot be removed. */
  remove(member: string, options?: MemberChangeOptions): Promise<MemberList>;
  /** Changes the address that other nodes use to reach a member. */
  move(member: string, endpoint: string, options?: MemberChangeOptions): Promise<MemberList>;
  /** Applies several changes atomically. */
  change(actions: readonly MemberAction[], options?: MemberChangeOptions): Promise<MemberList>;
}

export interface SessionInfo {
  /** The session id. Ids are never reused. */
  readonly session: number;
  /** `Infinity` if the session does not expire. */
  readonly ttlMs: number;
  /** Time without a renewal, as last recorded in the log. Short idle times are reported as 0. */
  readonly idleMs: number;
  /** The number of granted acquires. `waiting` is the number of queued ones. */
  readonly held: number;
  readonly waiting: number;
  /** The number of attached keys. */
  readonly keys: number;
  /** The `holder` of one of the session's acquires, or "" if none has one. */
  readonly holder: string;
}

export interface SessionListOptions extends RequestOptions {
  /** Lists only sessions opened after this one. To paginate, pass the last id of the previous page. */
  readonly after?: number;
  /** Maximum number of results, up to 10,000. Default: 1,000. */
  readonly limit?: number;
}

/** Administrative access to the sessions of all clients. */
export interface ClusterSessions {
  /** Lists sessions, oldest first. The read is linearizable. */
  list(options?: SessionListOptions): Promise<readonly SessionInfo[]>;
  /**
   * Closes a session and deletes its attached keys. Returns false if it had already ended.
   *
   * Rejects with `REFUSED` if the session holds or waits for leases, because its client could keep using
   * them. Break those leases first.
   */
  close(session: number, options?: RequestOptions): Promise<boolean>;
}

/** A point-in-time copy of the whole store. */
export interface StoreSnapshot {
  /** The index of the last log entry in the snapshot. */
  readonly index: number;
  /** The node's Raft term when it took the snapshot. */
  readonly term: number;
  readonly revision: number;
  readonly members: MemberList;
  /**
   * Streams the snapshot in chunks of at most 1 MiB. Can be called only once. Rejects with `INVALID_ARGUMENT`
   * if the node restarts or the stream is not read for a minute. In that case, take another snapshot.
   */
  content(): AsyncIterable<Uint8Array>;
}

export interface Cluster extends AsyncDisposable {
  readonly kv: KeyValueStore;
  readonly lease: LeaseStore;
  /** Returns a candidate in the named leader election. Throws `INVALID_OPTIONS`. */
  election(name: string, options?: ElectionOptions): Election;
  lock(name: string): Lock;
  /**
   * Runs `work` while holding all the named locks, like redlock's `using`. The locks are acquired atomically,
   * have a TTL of `ms`, and are renewed until `work` settles.
   */
  using<Result>(
    names: string | readonly string[],
    ms: number,
    work: (signal: AbortSignal, lease: Lease) => Result | Promise<Result>,
    options?: RequestOptions,
  ): Promise<Result>;
  /**
   * Runs `work` and stores its result under `key`. Later calls with that key return the stored result. If the
   * process dies after the work but before the result is stored, the next call runs the work again.
   *
   * If the result cannot be stored, the call rejects with outcome `unknown`. Later calls reject with
   * `REFUSED` and do not run the work again.
   */
  once<Result extends Json>(
    key: string,
    work: (lease: Lease) => Result | Promise<Result>,
    options?: OnceOptions,
  ): Promise<OnceResult<Result>>;
  readonly members: ClusterMembers;
  readonly sessions: ClusterSessions;
  /**
   * Calls `listener` each time this object learns that its session has ended, except through `close()`. The session's
   * attached keys and leases are gone. The next write opens a new session, so the listener can write the keys again.
   * If the listener throws or rejects, a process warning is emitted. Returns a function that removes the listener.
   */
  onSessionLost(listener: (event: SessionLostEvent) => unknown): () => void;
  readonly clock: Clock;
  /** Returns the status of every known node. Resolves even if no node responds. */
  status(options?: RequestOptions): Promise<ClusterStatus>;
  /** Returns this client's metrics. Sends no requests. */
  metrics(): ClusterMetrics;
  /**
   * Checks every node and the quorum. The default timeout is one second. Problems are reported in the result;
   * the call rejects only with `ABORTED` or `CLOSED`.
   */
  health(options?: RequestOptions): Promise<ClusterHealth>;
  /**
   * Transfers Raft leadership to another voter, and resolves when that node is leader. Writes pause for a few
   * milliseconds.
   *
   * Besides the usual request errors, rejects with `INVALID_ARGUMENT` if the target is not a voter. Rejects
   * with `TRANSFER_FAILED` if there is no other voter, or the target does not take over within an election
   * timeout.
   */
  transferLeadership(options?: TransferOptions): Promise<TransferResult>;
  /**
   * Takes a backup for `quorate snapshot restore`. It includes every write acknowledged before the call, and
   * the node keeps serving requests. The options apply to each underlying request.
   */
  snapshot(options?: RequestOptions): Promise<StoreSnapshot>;
  /** Closes the session and all connections. Pending calls reject with `CLOSED`. Idempotent; never rejects. */
  close(): Promise<void>;
}
