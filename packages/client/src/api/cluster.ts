import type { Logger, Notice, Standing } from "@quorate/base";
import type {
  ClusterHealth,
  ClusterMetrics,
  FencedOptions,
  Json,
  KeyValueStore,
  Lease,
  LeaseStore,
  RequestOptions,
  Value,
} from "@quorate/client-base";
import type { MembershipChange, StoreLimits } from "@quorate/protocol";
import type {
  Barrier,
  DoubleBarrier,
  DoubleBarrierOptions,
  Election,
  ElectionOptions,
  Group,
  Lock,
  OnceOptions,
  OnceResult,
  OnceValue,
  Queue,
  QueueOptions,
  ReadWriteLock,
  Schedule,
  ScheduleControl,
  ScheduleInfo,
  ScheduleJob,
  ScheduleListOptions,
  ScheduleOptions,
  Semaphore,
  SemaphoreOptions,
  Shards,
  ShardsOptions,
  StopOptions,
} from "@quorate/recipes";
import type { CredentialOptions, TokenOptions } from "@quorate/transport";
import type { ClusterRoles, ClusterUsers } from "./access.ts";
import type { MachineDefinition, ReplicatedMachine } from "./machine.ts";

export interface NodeReport {
  /** Null for a configured endpoint that does not respond, and that belongs to no known member. */
  readonly id: string | null;
  /** Null if the node is unreachable. */
  readonly pid: number | null;
  /** Null if the node is unreachable or does not belong to a cluster yet. */
  readonly clusterId: string | null;
  /** The node's place in its cluster, as the node sees it. Null if the node is unreachable. */
  readonly standing: Standing | null;
  /** A `client` is a node that holds no data, because the cluster already has enough members. */
  readonly role:
    | "leader"
    | "follower"
    | "candidate"
    | "recovering"
    | "uninitialized"
    | "client"
    | "unreachable";
  readonly raftTerm: number | null;
  readonly commitIndex: number | null;
  readonly appliedIndex: number | null;
  /** The release of Quorate that the node runs, such as `"1.2.3"`. Null if the node is unreachable. */
  readonly release: string | null;
  /** The newest cluster version that the node supports. Null if the node is unreachable. */
  readonly supportedVersion: number | null;
  readonly endpoint: string;
  /** Why the node is not ready, or null if it is. Once a restarted node is ready, you may stop the next node. */
  readonly notReadyReason: string | null;
  /** Problems that prevent the node from working normally. */
  readonly warnings: readonly Notice[];
  /** The application-defined machines that the node stores. Empty if the caller lacks `monitor` access. */
  readonly machines: readonly {
    readonly name: string;
    /** The highest version of any command. */
    readonly version: number;
    /** The size of the state when it was last saved. */
    readonly imageBytes: number;
    /** The size of the commands since then, including 256 bytes for each. */
    readonly commandBytes: number;
  }[];
}

export interface ClusterStatus {
  readonly clusterId: string | null;
  /**
   * The leader's id, according to the nodes that have the highest Raft term. If they disagree, the most common answer
   * is used.
   */
  readonly leader: string | null;
  readonly raftTerm: number;
  readonly revision: number;
  /** The cluster version. Only a release that supports it can run a member. Null if no member has responded. */
  readonly version: number | null;
  readonly nodes: readonly NodeReport[];
}

export interface TransferOptions extends RequestOptions {
  /** The id of the node that should become leader. Default: the most up-to-date voter. */
  readonly target?: string;
}

/** The leader and its Raft term after a leadership transfer. */
export interface TransferResult {
  readonly leader: string;
  readonly raftTerm: number;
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
  /** The `member` value of the member that will be removed when this learner is promoted. */
  readonly replaces: string | null;
}

export interface MemberList {
  readonly clusterId: string;
  /** The log index of this configuration, or 0 for the bootstrap configuration. */
  readonly index: number;
  readonly members: readonly ClusterMember[];
  /** The number of voters that autopilot maintains. */
  readonly targetVoters: number;
  /** The last 64 members that were removed with `remove()`. They cannot rejoin with their old data directories. */
  readonly removed: readonly string[];
}

export interface MemberChangeOptions extends RequestOptions {
  /** If the current `MemberList.index` differs from this value, the call rejects with `MEMBERSHIP_CHANGE_REJECTED`. */
  readonly ifIndex?: number;
}

/**
 * Lists and changes the cluster's members. To add a node, start it with `peers` or `seeds`.
 *
 * A change resolves when it is committed. `MEMBERSHIP_CHANGE_REJECTED` means that the change was not started. If the
 * response is lost, the call rejects with outcome `unknown`. With `ifIndex`, it is safe to repeat.
 */
export interface ClusterMembers {
  /** Returns the current members. The read is linearizable. */
  list(options?: RequestOptions): Promise<MemberList>;
  /** Promotes a learner to a voter as soon as it has caught up. Autopilot will not demote this member later. */
  promote(member: string, options?: MemberChangeOptions): Promise<MemberList>;
  /** Demotes a voter to a learner. Autopilot will not promote this member later. */
  demote(member: string, options?: MemberChangeOptions): Promise<MemberList>;
  /** Removes a member. The node stops and keeps its data. The last voter cannot be removed. */
  remove(member: string, options?: MemberChangeOptions): Promise<MemberList>;
  /** Changes the address that other nodes use to reach a member. */
  move(member: string, endpoint: string, options?: MemberChangeOptions): Promise<MemberList>;
  /**
   * Sets the number of voters that autopilot maintains, from 1 to 7. After this call, autopilot may demote any voter,
   * including one that `promote()` added. The call does not wait for the cluster to reach the new number.
   */
  setTargetVoters(count: number, options?: MemberChangeOptions): Promise<MemberList>;
  /** Applies several changes atomically. `member` is a node id. If two members share an id, include the incarnation. */
  change(actions: readonly MembershipChange[], options?: MemberChangeOptions): Promise<MemberList>;
}

export interface SessionInfo {
  /** The session id. Ids are never reused. */
  readonly session: number;
  /**
   * The name of the user who opened the session. It is `#` and a number if that user has been removed, and "" if the
   * client had full access.
   */
  readonly user: string;
  /** `Infinity` if the session does not expire. */
  readonly ttlMs: number;
  /**
   * How long the session has gone without a renewal, according to the latest record in the log. Short idle times are
   * reported as 0.
   */
  readonly idleMs: number;
  /** How many of the session's lease requests are currently granted. */
  readonly held: number;
  /** How many of the session's lease requests are still queued. */
  readonly waiting: number;
  /** The number of attached keys. */
  readonly keys: number;
  /** The `holder` name from one of the session's lease requests, or "" if no request specifies a holder. */
  readonly holder: string;
}

export interface SessionListOptions extends RequestOptions {
  /**
   * Lists only sessions that were opened after the session with this id. To paginate, pass the last id of the previous
   * page.
   */
  readonly cursor?: number;
  /** Maximum number of results. Default: all. */
  readonly limit?: number;
}

export interface SessionCloseOptions extends RequestOptions {
  /**
   * Closes the session even if it holds or waits for leases. Its leases are reassigned immediately, although its client
   * may still use them. Requires the role `admin`. Default: false.
   */
  readonly force?: boolean;
}

/** Administrative access to the sessions of all clients. */
export interface ClusterSessions {
  /** Lists sessions, oldest first. The read is linearizable. */
  list(options?: SessionListOptions): Promise<readonly SessionInfo[]>;
  /**
   * Closes a session and deletes its attached keys. Returns false if the session had already ended.
   *
   * Rejects with `IN_USE` if the session holds or waits for leases, because its client could keep using the leases
   * after the session is closed. Break those leases first, or set `force`.
   */
  close(session: number, options?: SessionCloseOptions): Promise<boolean>;
}

/** A point-in-time copy of the whole store. */
export interface StoreSnapshot {
  /** The index of the last log entry in the snapshot. */
  readonly index: number;
  /** The node's Raft term when it took the snapshot. */
  readonly raftTerm: number;
  readonly revision: number;
  readonly members: MemberList;
  /** The ids of the nodes that an operator has promoted or demoted. A node of 0.1.0 reports none. */
  readonly pinned: { readonly voters: readonly string[]; readonly learners: readonly string[] };
  /**
   * Streams the snapshot in chunks of at most 1 MiB. Can be called only once. Rejects with `INVALID_ARGUMENT`
   * if the node restarts or the stream is not read for a minute. In that case, take another snapshot.
   */
  content(): AsyncIterable<Uint8Array>;
}

/** The result of `namespace()`. Its methods also cover the namespaces that are nested in it. */
export interface PrefixedNamespace extends Namespace {
  /** Returns the bytes of the quota that the keys, messages and records of recipes of this namespace use. */
  usage(options?: RequestOptions): Promise<number>;
  /**
   * Deletes the keys and messages of this namespace, and every record of its recipes. Rejects with `IN_USE`, and names
   * the work, while one of its leases is held or one of its queues has a receiver. The operation is not atomic. If it
   * is interrupted, call it again. `timeoutMs` applies to each of its requests.
   */
  remove(options?: FencedOptions): Promise<void>;
}

/** A client's view of keys, leases and recipes. The view covers either all names or only those with a given prefix. */
export interface Namespace {
  /**
   * Returns a view that adds `prefix` to every key, lease name and recipe name. The names in returned entries, events
   * and `LeaseInfo` objects omit the prefix. The `name` of a handle, such as a `Lock` or a `Queue`, includes it. So
   * does that of an acquired `Lease`, so that the lease can also fence resources outside the namespace. The view
   * refuses such a full name where it would add the prefix again.
   *
   * Throws `INVALID_ARGUMENT` unless the prefix ends with a separator, as `tenant1/` does. A separator is any character
   * other than a letter or digit. A prefix must not start with `quorate/`, which holds the records of all recipes.
   */
  namespace(prefix: string): PrefixedNamespace;
  readonly kv: KeyValueStore;
  readonly lease: LeaseStore;
  /**
   * Starts a replica of a schedule. Several processes can each start a replica with the same `name`. For each
   * occurrence of the `cron` expression, one of the replicas runs `job`. The completion of each occurrence is recorded
   * only once. If a replica dies during a run, another replica resumes the run. Side effects can therefore repeat
   * unless they are fenced or idempotent.
   *
   * The expression has five fields, or six if it includes seconds. It can also be an interval, such as `"@every 45s"`
   * or `"@every 1h30m"`, which counts from the call that first stored it.
   *
   * The cluster stores the expression and the time zone, and the latest call on any replica sets them for all replicas.
   *
   * Throws `INVALID_ARGUMENT` for an invalid name, expression or option. Throws `IN_USE` if this client has a replica
   * of the schedule that it has not closed. If `options.signal` has aborted, only checks the arguments.
   *
   * @example
   * ```js
   * import { join } from "quorate";
   *
   * const cluster = await join({ id: "demo" });
   * process.on("SIGTERM", () => cluster.close());
   *
   * // This job runs every second. For 03:00 UTC each day, use "0 3 * * *".
   * cluster.schedule("report", "* * * * * *", async (run) => {
   *   await cluster.kv.put("reports/latest", run.id);
   *   console.log(`Wrote ${run.id}.`);
   * });
   * ```
   */
  schedule(name: string, cron: string, job: ScheduleJob, options?: ScheduleOptions): Schedule;
  /** Inspects, triggers or removes a schedule without running its job in this process. */
  schedule(name: string): ScheduleControl;
  /** Lists the schedules sorted by name, whichever process runs them. In a namespace, each `name` omits the prefix. */
  listSchedules(options?: ScheduleListOptions): Promise<readonly ScheduleInfo[]>;
  /** Returns a group for membership and service discovery. */
  group<Data extends Json = Json>(name: string): Group<Data>;
  barrier(name: string): Barrier;
  doubleBarrier(name: string, options: DoubleBarrierOptions): DoubleBarrier;
  /**
   * Returns a candidate in the named leader election. Throws `INVALID_ARGUMENT` if an option is invalid.
   *
   * @example
   * ```js
   * import { setTimeout as sleep } from "node:timers/promises";
   * import { join } from "quorate";
   *
   * const cluster = await join({ id: "demo" });
   * process.on("SIGTERM", () => cluster.close());
   *
   * await cluster.election("billing").lead(async (lease) => {
   *   while (!lease.signal.aborted) {
   *     const invoice = await cluster.kv.increment("invoices");
   *     console.log(`Billed invoice ${invoice} in term ${lease.term}.`);
   *     await sleep(1_000, undefined, { signal: lease.signal });
   *   }
   * });
   * ```
   */
  election(name: string, options?: ElectionOptions): Election;
  /**
   * Returns a lock that has one holder at a time. To acquire it, call `run()` or `acquire()`.
   *
   * @example
   * ```js
   * import { join } from "quorate";
   *
   * const cluster = await join({ id: "demo" });
   * await cluster.lock("billing").run(async (lease) => {
   *   // The write fails if the lock has been lost.
   *   await cluster.kv.put("invoices/7", "billed");
   *   console.log(`Billed in term ${lease.term}.`);
   * });
   * await cluster.close();
   * ```
   */
  lock(name: string): Lock;
  /** Returns a lock for many readers or one writer. Its write lock is the same lease as `lock(name)`. */
  readWriteLock(name: string): ReadWriteLock;
  /** Returns a lock for up to `capacity` holders. Throws `INVALID_ARGUMENT` if an option is invalid. */
  semaphore(name: string, options: SemaphoreOptions): Semaphore;
  /** Returns a set of shards that workers divide among themselves. Throws if the name or an option is invalid. */
  shards(name: string, options?: ShardsOptions): Shards;
  /**
   * Runs `work` and stores its result under `key`. For `retentionMs`, later calls with that key return the stored
   * result. If the process dies after the work but before the result is stored, the next call runs it again.
   *
   * The result is stored under `quorate/once/` followed by the namespace and `key`. To run the work again, delete that
   * record outside any namespace. Deleting `key` itself does not do that.
   *
   * As an idempotency key, use `lease.name`, because other namespaces can have the same `key`. It is the same in every
   * run of the work, also after `retentionMs` or a restore from a backup.
   *
   * If the result cannot be stored, the call rejects with outcome `unknown`. If the cause is an invalid result, an
   * oversized result or an exceeded quota, the work is still recorded as done. Later calls with the same key then
   * reject with `RESULT_LOST` and do not run the work again.
   *
   * If `work` calls `once` on the same client with the same key, the inner call rejects with `INVALID_STATE`.
   *
   * @example
   * ```js
   * import { join } from "quorate";
   *
   * const cluster = await join({ id: "demo" });
   * const createAccount = () => ({ id: crypto.randomUUID() });
   *
   * const first = await cluster.once("accounts/ada", createAccount, { retentionMs: 86_400_000 });
   * const second = await cluster.once("accounts/ada", createAccount, { retentionMs: 86_400_000 });
   * console.log(first.ran, second.ran); // true false
   * console.log(first.result.id === second.result.id); // true
   * await cluster.close();
   * ```
   */
  once<Result extends OnceValue>(
    key: string,
    work: (lease: Lease) => Result | Promise<Result>,
    options: OnceOptions,
  ): Promise<OnceResult<Result>>;
  /**
   * Returns a work queue. `Body` is the type of its messages, which is not checked at run time.
   *
   * @example
   * ```js
   * import { join } from "quorate";
   *
   * const cluster = await join({ id: "demo" });
   * process.on("SIGTERM", () => cluster.close());
   *
   * const mail = cluster.queue("mail");
   * await mail.send({ to: "ada@example.com" });
   * // If the handler returns, the message is acknowledged. If it throws, the message is retried.
   * mail.process(async (message) => {
   *   console.log("Sending", message.body); // Sending { to: 'ada@example.com' }
   * });
   * ```
   */
  queue<Body = Value>(name: string, options?: QueueOptions): Queue<Body>;
}

/** A client. `connect()`, `join()` and the simulator all return this interface. */
export interface Cluster extends Namespace, AsyncDisposable {
  readonly members: ClusterMembers;
  readonly sessions: ClusterSessions;
  readonly users: ClusterUsers;
  readonly roles: ClusterRoles;
  /**
   * Returns a client of a state machine that the nodes host through `join({ machines })`. Throws `INVALID_ARGUMENT` if
   * the definition is invalid.
   */
  machine<State, Command, Result, Queries>(
    definition: MachineDefinition<State, Command, Result, Queries>,
  ): ReplicatedMachine<Command, Result, Queries>;
  /**
   * Calls `listener` each time this client learns that its session has ended, unless `close()` ended the session. The
   * session's attached keys and leases are gone. The next write opens a new session, so the listener can write the keys
   * again. If the listener throws or rejects, a process warning is emitted. Returns a function that removes the
   * listener. If attached keys are lost and there is no listener, the client emits the warning `QUORATE_KEYS_LOST`.
   */
  onSessionLost(listener: (event: SessionLostEvent) => unknown): () => void;
  /**
   * Discards the history of the whole store before `revision`, and returns the store revision. You can still read at
   * `revision` and start a watch from it. Rejects with `FUTURE_REVISION` if `revision` does not exist yet. Rejects with
   * `COMPACTED` if an earlier call used the same or a higher revision. Requires the admin role.
   */
  compact(revision: number, options?: RequestOptions): Promise<{ readonly revision: number }>;
  /**
   * Raises the store revision to at least `revision`, and returns the store revision. The maximum is 8 * 10^15. All
   * later fencing tokens are higher than `revision`. The increase cannot be undone. Requires the admin role.
   */
  raiseRevision(revision: number, options?: RequestOptions): Promise<{ readonly revision: number }>;
  /** Updates the given limits of the store, and returns all current limits. */
  setLimits(limits: Partial<StoreLimits>, options?: RequestOptions): Promise<StoreLimits>;
  /**
   * Ends the grace period after a restore, so that leases can be granted immediately. Call it only if no
   * process still uses a lease from the old cluster. Returns false if no grace period was running.
   */
  skipGracePeriod(options?: RequestOptions): Promise<boolean>;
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
   * with `TRANSFER_FAILED` if there is no other voter. If the target does not take over, the transfer is repeated
   * until the call times out.
   */
  transferLeadership(options?: TransferOptions): Promise<TransferResult>;
  /**
   * Raises the cluster version to the newest one that a member supports, and returns it. Releases that do not support
   * that version can then no longer run a member. Without this call, the version rises when a client first uses
   * something that needs it. Requires the `admin` role.
   *
   * Besides the usual request errors, rejects with `UPGRADE_PENDING` if the version must rise, and a member is not
   * connected or does not support the version.
   */
  upgrade(options?: RequestOptions): Promise<number>;
  /**
   * Takes a backup that `quorate snapshot restore` can restore. The backup includes every write that was acknowledged
   * before the call. The node keeps serving requests during the backup. The options apply to each underlying request.
   * Requires the `backup` or `admin` role.
   */
  snapshot(options?: RequestOptions): Promise<StoreSnapshot>;
  /**
   * Drains all work, and then closes the sessions and all connections. Runs, messages, and the work of `once()` and of
   * a lock's `run()` may finish, while leaders and shards are asked to stop at once. The lease of work that does not
   * stop expires instead of being released. Then `lead()` and `shards.run()` resolve, watches end, and other pending
   * calls reject with `CLOSED`. Idempotent. Rejects only with `INVALID_ARGUMENT`.
   */
  close(options?: StopOptions): Promise<void>;
}

/** The argument of an `onSessionLost` listener. */
export interface SessionLostEvent {
  /** The id of the session that ended. */
  readonly session: number;
  /**
   * `expired`: the session was not renewed within its TTL, or an administrator closed it. `clusterChanged`: a restored
   * or new cluster has replaced the cluster that opened the session.
   */
  readonly reason: "expired" | "clusterChanged";
  /**
   * The keys that this client had attached to the session. A key is included only if its write was acknowledged. Keys
   * that this client later deleted or detached are omitted.
   */
  readonly keys: readonly string[];
}

export interface ClientOptions {
  /** Node addresses, as `ws://host:port` or `wss://host:port`. At least one must be reachable. */
  readonly endpoints: readonly string[];
  /** Timeout for each request, including retries. Default: 5,000. */
  readonly requestTimeoutMs?: number;
  /** How long the client's session survives without a renewal. Default: 15,000. */
  readonly sessionTtlMs?: number;
  /**
   * What ends the client's sessions before their TTL if its process dies. Sessions with an infinite TTL are exempt.
   *
   * - `witness`: a node on the same host has proof that the process has ended. A live holder is never affected.
   * - `connection`: as `witness`, and also if the client's connection to the leader breaks and the client does not
   *   return within 500 ms. Two holders can then pass `check()` at once, so use it only for fenced or idempotent work.
   * - `ttl`: nothing. Use it if the work can outlive the process.
   *
   * Default: `witness`.
   */
  readonly failureDetector?: "witness" | "connection" | "ttl" | undefined;
  /**
   * If true, the client sends its writes through a session, so that each write is executed exactly once despite
   * retries. If false, a write whose response is lost is not retried and fails with `outcome: "unknown"`. Default:
   * true.
   */
  readonly session?: boolean;
  /**
   * Lets a running client switch to a cluster that was not restored or rebuilt from its own, such as a development
   * cluster that was started again without data. Otherwise requests fail with `WRONG_CLUSTER`. Default: false.
   */
  readonly followUnrelatedCluster?: boolean | undefined;
}

export interface ConnectOptions extends ClientOptions, CredentialOptions, TokenOptions {
  /** A pino-compatible logger. By default, nothing is logged. */
  readonly logger?: Logger;
}

/** Environment variables by name. */
export type Environment = Readonly<Record<string, string | undefined>>;

/** Options for `connect()`. Missing addresses and credentials are read from `QUORATE_*` environment variables. */
export interface ConnectEnvironmentOptions extends Partial<ConnectOptions> {
  /**
   * The variables, usually `process.env`. The client reads `QUORATE_ENDPOINTS`, `QUORATE_TLS_CA`, `QUORATE_TLS_CERT`,
   * `QUORATE_TLS_KEY`, `QUORATE_ALLOW_PLAINTEXT_TOKEN`, and the first of `QUORATE_TOKEN_FILE`, `QUORATE_TOKEN`,
   * `QUORATE_SECRET_FILE` and `QUORATE_SECRET`. An option that is set takes precedence over its variable.
   */
  readonly env: Environment;
}
