/**
 * The replicated state. It is the same on all nodes that have applied the same entries, so it must not depend
 * on time, randomness or the local node.
 */

import type { Steps } from "@quorate/base/pure";
import {
  type ByteString,
  type CommandKind,
  type CommandOf,
  type CommandResult,
  defaultStoreLimits,
  type GrantEnd,
  type GrantFields,
  type LeaseEnding,
  type LeaseRef,
  latestClusterVersion,
  type PastGrant,
  type Rejected,
  type Removal,
  type Role,
  type StoreLimits,
  type TimerProgress,
  type User,
} from "@quorate/protocol";
import { createDigest, type PairsDigest } from "../mvcc/digest.ts";
import { createHistory, type History, historyView } from "../mvcc/history.ts";
import type { KeyBytes } from "../mvcc/keyBytes.ts";
import { Keyspace } from "../mvcc/keyspace.ts";
import { createKeyTimers, type KeyTimers, keyTimersView } from "../mvcc/keyTimers.ts";
import { defaultThresholds, type StoreThresholds } from "../mvcc/thresholds.ts";
import { createKeyMap, createNumberMap, createOrderedMap, type OrderedMap } from "../orderedMap.ts";
import { type HostedMachine, type MachineCode, machinesView } from "./machines.ts";
import { createQueues, type Queues, queuesView } from "./queues.ts";

/** The compiler requires a new field to be added to `viewOf` and to `sections`, which defines snapshot and hash. */
export interface StoreState {
  /** Incremented by each entry that changes a key, grants a lease, or sends or delivers a message. */
  revision: number;
  pairs: Keyspace;
  keyTimers: KeyTimers;
  queues: Queues;
  /** Bytes of all pairs (see `bytesOfPair`), timers and queues. Counts towards the quota. Recomputed on restore. */
  bytes: number;
  /** Recomputed on restore. */
  recordBytes: KeyBytes["recordBytes"];
  /** Recomputed on restore. */
  digest: PairsDigest;
  /** Bytes of all grants, waiters and lock delays. Counts towards the quota. Recomputed on restore. */
  leaseBytes: number;
  /** Bytes of the stored responses of all sessions. Recomputed on restore. */
  responseBytes: number;
  /** What each user holds of each shared limit, by user id. `keyBytes` and `headroomBytes` are in snapshots. */
  accounts: Readonly<Record<StoreResource, Map<number, number>>>;
  history: History;
  /** The revision of the last `compact` command, or 0. A read at an earlier revision fails. */
  compactRevision: number;
  /**
   * Where each node serves the etcd API, by node id, oldest record first. The map is immutable, so that views (see
   * `viewOf`) can share it.
   */
  etcdUrls: ReadonlyMap<string, string>;
  limits: StoreLimits;
  access: AccessState;
  /** Sorted by session id, so the oldest session is first. Use `mutableSession` to modify a session. */
  sessions: OrderedMap<number, SessionState>;
  /** Maps the alias of each open session to the session's id. Sessions without an alias are omitted. */
  aliases: OrderedMap<bigint, number>;
  leases: OrderedMap<ByteString, LeaseState>;
  /** The names of idle (free) leases, sorted by `idleKey`. The lease that has been idle longest is first. */
  idleLeases: OrderedMap<ByteString, ByteString>;
  /** The total number of `past` grants of all leases. Recomputed on restore. */
  pastGrants: number;
  /** The remaining grace period after a restore. Leases can be granted only when this value is 0. */
  graceMs: number;
  /**
   * Application-defined machines by name. `hashState` omits them, because a machine's representation depends on whether
   * the node has that machine's code.
   */
  machines: Map<string, HostedMachine>;
  /** The machines that this node can run. Not replicated. */
  machineCode: ReadonlyMap<string, MachineCode>;
  /** The highest `version` that this node accepts. Not replicated. */
  readonly supportedVersion: number;
  /** Not replicated. */
  readonly thresholds: StoreThresholds;
  /** The cluster version. Commands of a later version are not proposed. */
  version: number;
  /** The release of the leader that raised the version to `version`. Empty at version 1. */
  release: string;
  /**
   * How many times `viewOf` has been called. The count is local to this node, and no result or digest depends on it.
   */
  generation: number;
}

export type StoreResource =
  | "sessions"
  | "responseBytes"
  | "leases"
  | "leaseBytes"
  | "keyBytes"
  | "headroomBytes";

/**
 * The users and roles. The object is immutable, so views can share it and `!==` detects a change. Users and roles are
 * in creation order.
 */
export interface AccessState {
  readonly users: ReadonlyMap<string, User>;
  readonly roles: ReadonlyMap<string, Role>;
  /** The latest removal of each name, oldest first. Empty before cluster version 2. */
  readonly removals: ReadonlyMap<string, Removal>;
}

export interface SessionState {
  /** The id of the user who opened the session, or 0 if a peer opened it. */
  owner: number;
  /** The etcd lease id, if the session implements an etcd lease. See `openAliasedSession`. */
  alias: bigint | undefined;
  /** See `detectorFields`. */
  readonly lifeline: string | undefined;
  readonly clientId: string | undefined;
  /** The store's `generation` when this object was created. Any view that was taken later shares this object. */
  generation: number;
  readonly ttlMs: number;
  /** The client has acknowledged the responses to all sequence numbers below this value. The value never decreases. */
  ackedBelow: number;
  /** Stored responses by sequence number, in [ackedBelow, ackedBelow + sessionWindow). */
  readonly responses: Map<number, CommandResult>;
  /** The highest sequence number in `responses`, or 0. Recomputed on restore. */
  lastSequence: number;
  /** Bytes of the stored responses. Recomputed on restore. */
  responseBytes: number;
  /** The number of renewals that went through the log. */
  renewals: number;
  /** The idle time that leaders have recorded since the last renewal that went through the log. */
  idleMs: number;
  /** The log index of the last change to `acquisitions`, or 0. See `LeaseState.changed`. */
  version: number;
  /** The session's granted and queued acquisitions by sequence number. `StoreState.leases` has the same objects. */
  readonly acquisitions: OrderedMap<number, Acquisition>;
  /** The keys that are attached to the session. */
  readonly keys: OrderedMap<ByteString, true>;
  /** The total `keyWeight` of the attached keys. Recomputed on restore. */
  attachedWeight: number;
  /** The total number of lease names in the session's acquisitions. Recomputed on restore. */
  leaseNames: number;
  /** Recomputed on restore. */
  forbidden: Forbidden;
}

/** How many of a session's keys and acquisitions its owner may not write. An unclaimed grant counts as a waiter. */
export type Forbidden = Readonly<Record<"keys" | "grants" | "waiters", number>>;

export const nothingForbidden: Forbidden = { keys: 0, grants: 0, waiters: 0 };

/** The fields of a committed entry that the state machine uses. */
export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
  /** The kind of the entry. The state machine ignores all kinds except `command`. */
  readonly kind: string;
  readonly data: Uint8Array;
}

export function createStore(
  supportedVersion: number = latestClusterVersion,
  thresholds: StoreThresholds = defaultThresholds,
): StoreState {
  return {
    thresholds,
    supportedVersion,
    revision: 0,
    pairs: new Keyspace(thresholds.maxUnpackedKeys, thresholds.maxPageKeys),
    keyTimers: createKeyTimers(),
    queues: createQueues(),
    bytes: 0,
    recordBytes: new Map(),
    digest: createDigest(),
    leaseBytes: 0,
    responseBytes: 0,
    accounts: copyAccounts(),
    history: createHistory(0, thresholds.historyPageChanges),
    compactRevision: 0,
    etcdUrls: new Map(),
    limits: defaultStoreLimits,
    access: { users: new Map(), roles: new Map(), removals: new Map() },
    sessions: createNumberMap(),
    aliases: createOrderedMap((a, b) => Number(a - b)),
    leases: createKeyMap(),
    idleLeases: createKeyMap(),
    pastGrants: 0,
    graceMs: 0,
    machines: new Map(),
    machineCode: new Map(),
    version: 1,
    release: "",
    generation: 0,
  };
}

function copyAccounts(accounts?: StoreState["accounts"]): StoreState["accounts"] {
  return {
    sessions: new Map(accounts?.sessions),
    responseBytes: new Map(accounts?.responseBytes),
    leases: new Map(accounts?.leases),
    leaseBytes: new Map(accounts?.leaseBytes),
    keyBytes: new Map(accounts?.keyBytes),
    headroomBytes: new Map(accounts?.headroomBytes),
  };
}

/**
 * If the store's revision is below `revision`, raises it to `revision`, so that new fencing tokens are above those of a
 * previous cluster. Also discards the history, because that cluster may have made changes in the skipped revisions, and
 * this history does not contain them.
 */
export function bumpRevision(state: StoreState, revision: number): void {
  if (revision <= state.revision) return;
  state.revision = revision;
  state.history = createHistory(revision, state.history.pageLength);
}

export function createSession(ttlMs: number, generation: number, owner = 0): SessionState {
  return {
    owner,
    alias: undefined,
    lifeline: undefined,
    clientId: undefined,
    generation,
    ttlMs,
    ackedBelow: 1,
    lastSequence: 0,
    responses: new Map(),
    responseBytes: 0,
    renewals: 0,
    idleMs: 0,
    version: 0,
    acquisitions: createNumberMap(),
    keys: createKeyMap(),
    attachedWeight: 0,
    leaseNames: 0,
    forbidden: nothingForbidden,
  };
}

// Lease records are immutable, so views of the state can share them.

/** A session's request to acquire one or more leases. The request either waits for all of them or holds all of them. */
export interface Acquisition extends GrantFields {
  readonly session: number;
  /** The owner of the session. */
  readonly owner: number;
  /** The sequence number of the acquire command, which identifies the acquisition within the session. */
  readonly sequence: number;
  /** Gives the arrival order. It is above the ticket of every earlier waiter that shares a queue with this one. */
  readonly ticket: number;
  /** A shared acquisition is granted only if the lease has fewer holders than this. 0 if it is exclusive. */
  readonly capacity: number;
  /** The `timeMs` of the entry that made the grant, or 0 if the acquisition is still waiting. */
  readonly fromMs: number;
  /**
   * The fencing token for all of `names`. It is the store revision of the grant, or 0 if the acquisition is still
   * waiting.
   */
  readonly term: number;
  /** Whether the grant has been claimed. A grant to a waiter takes effect only after the waiter has claimed it. */
  readonly claimed: boolean;
  readonly ending: LeaseEnding;
  /** The time until the grant is revoked. Undefined unless a break with a delay was requested. */
  readonly breakAfterMs: number | undefined;
  /** Whether a handover was requested. */
  readonly handover: boolean;
}

export interface LeaseState {
  readonly name: ByteString;
  /** The lease term of the last grant, or 0. A lease term is a store revision, so it never decreases. */
  readonly term: number;
  /** The number of grants so far. */
  readonly transitions: number;
  /** The log index of the last change. The commands of an entry share it, so clients see only whole entries. */
  readonly changed: number;
  /** One exclusive grant, or shared grants. Their terms are distinct and ascending. */
  readonly grants: readonly Acquisition[];
  /** The waiters, in the order in which they will get the lease. */
  readonly queue: readonly Acquisition[];
  /**
   * The lock delay, if the last holder lost the lease without releasing it. The lease cannot be granted until `delayMs`
   * is reset to 0.
   */
  readonly delayMs: number;
  /** The user whose grant started the lock delay, or 0. The delay counts towards this user's share. */
  readonly delayOwner: number;
  /**
   * The recorded progress of timers. The kind (`what`) and the lease term are enough to identify a timer, because a
   * timer of each kind runs at most once per grant.
   */
  readonly timers: readonly Omit<TimerProgress, "name">[];
  /** The grants that ended most recently, oldest first. */
  readonly past: readonly PastGrant[];
}

/** Defines the order of waiters in every lease queue: by rank, then by arrival. */
export function comesBefore(a: Acquisition, b: Acquisition): boolean {
  return a.priority === b.priority ? a.ticket < b.ticket : a.priority > b.priority;
}

/** Returns the current grant with this term. */
export function grantOf(lease: LeaseState | undefined, term: number): Acquisition | undefined {
  return lease?.grants.find((grant) => grant.term === term);
}

/** The check for a fenced write: returns whether the grant with this term is current and claimed. */
export function holdsLease(state: StoreState, { name, term }: LeaseRef): boolean {
  return grantOf(state.leases.get(name), term)?.claimed === true;
}

export function isSame(a: ApplyContext["sender"], b: Acquisition): boolean {
  return a?.session === b.session && a.sequence === b.sequence;
}

/**
 * Returns a session that is safe to modify, copying the session first if a view shares it. This lets `viewOf` share the
 * sessions instead of copying them.
 */
export function mutableSession(state: StoreState, id: number): SessionState | undefined {
  const session = state.sessions.get(id);
  if (session === undefined || session.generation === state.generation) return session;
  const copy: SessionState = {
    ...session,
    generation: state.generation,
    responses: new Map(session.responses),
    acquisitions: session.acquisitions.clone(),
    keys: session.keys.clone(),
  };
  state.sessions.set(id, copy);
  return copy;
}

/**
 * Returns a copy-on-write view of the state, from which a snapshot can be written while entries are applied. Creating
 * the view copies no keys or values.
 *
 * The fields are listed explicitly, so that the compiler reports a missing one.
 */
export function viewOf(state: StoreState): StoreState {
  const { revision, bytes, digest, limits, pastGrants, graceMs, version, generation } = state;
  const view: StoreState = {
    revision,
    pairs: state.pairs.clone(),
    keyTimers: keyTimersView(state.keyTimers),
    queues: queuesView(state.queues),
    bytes,
    recordBytes: new Map(state.recordBytes),
    digest: { ...digest },
    leaseBytes: state.leaseBytes,
    responseBytes: state.responseBytes,
    accounts: copyAccounts(state.accounts),
    history: historyView(state.history),
    compactRevision: state.compactRevision,
    etcdUrls: state.etcdUrls,
    limits,
    access: state.access,
    sessions: state.sessions.clone(),
    aliases: state.aliases.clone(),
    leases: state.leases.clone(),
    idleLeases: state.idleLeases.clone(),
    pastGrants,
    graceMs,
    machines: machinesView(state.machines),
    machineCode: state.machineCode,
    version,
    release: state.release,
    supportedVersion: state.supportedVersion,
    thresholds: state.thresholds,
    generation,
  };
  state.generation += 1;
  return view;
}

/** Returns a writable copy of the state, which shares the application-defined machines. */
export function draftOf(state: StoreState): StoreState {
  const view = viewOf({ ...state, machines: new Map() });
  state.generation += 1;
  return Object.assign(view, { machines: state.machines, generation: state.generation });
}

/** Runs all steps. A step covers `keysPerStep` keys, and the state is consistent only after the last step. */
export function finish<Result>(steps: Steps<Result>): Result {
  let step = steps.next();
  while (!step.done) step = steps.next();
  return step.value;
}

export interface EndedGrant {
  readonly name: ByteString;
  readonly end: GrantEnd;
}

/** The entry that is being applied, and its effects so far. */
export interface ApplyContext {
  readonly state: StoreState;
  readonly index: number;
  /** The Raft term of the entry. */
  readonly term: number;
  /** See `Proposal.timeMs`. 0 if the entry has none. */
  readonly timeMs: number;
  /** The session and sequence number of the command, if it has any. */
  readonly sender: { readonly session: number; readonly sequence: number } | undefined;
  /** The id of the user who sent the command, or 0 if a peer sent it. */
  user: number;
  /** True if the sender may hold only a share of each shared limit. */
  isLimited: boolean;
  /** The revision that all writes and grants of the entry share. Undefined until the first write or grant. */
  revision: number | undefined;
  /** The attached keys of each session that ended. They are deleted after the command. */
  readonly orphans: SessionState["keys"][];
  /** The grants that ended, one item per lease name. */
  readonly ended: EndedGrant[];
  /** The number of sessions that expired. */
  expired: number;
  /**
   * Leases whose grant, queue or lock delay changed. `grantToWaiters` grants them to their next waiters at the end of
   * the entry, so a lease is granted at most once per revision.
   */
  readonly touched: Set<ByteString>;
  /** Sessions that ended or whose acquisitions changed. */
  readonly sessions: Set<number>;
  /** The queues that changed or were received from, each with the reason of a delivery that failed, or "". */
  queues: Map<ByteString, ByteString> | undefined;
}

export function createContext(
  state: StoreState,
  { index, term }: AppliedEntry,
  sender: ApplyContext["sender"],
  timeMs = 0,
): ApplyContext {
  return {
    state,
    index,
    term,
    sender,
    user: 0,
    isLimited: false,
    timeMs,
    revision: undefined,
    orphans: [],
    ended: [],
    expired: 0,
    touched: new Set(),
    sessions: new Set(),
    queues: undefined,
  };
}

/** Returns the revision for this entry's writes and grants. The first call increments the store revision. */
export function entryRevision(context: ApplyContext): number {
  if (context.revision === undefined) {
    context.state.revision += 1;
    context.revision = context.state.revision;
  }
  return context.revision;
}

export function rejected(reason: Rejected["reason"], bound: number): Rejected {
  return { kind: "rejected", reason, bound };
}

/** One handler per command. If a handler returns no value, the command's result has the kind `nothing`. */
export type Handlers<Kinds extends CommandKind> = {
  readonly [Kind in Kinds]: Handler<Kind, CommandResult> | Handler<Kind, void>;
};

type Handler<Kind extends CommandKind, Result> = (context: ApplyContext, command: CommandOf<Kind>) => Result;
