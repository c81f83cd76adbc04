/**
 * The replicated state. It is the same on all nodes that have applied the same entries, so it must not depend
 * on time, randomness or the local node.
 */
import {
  type ByteString,
  type CommandResult,
  defaultStoreLimits,
  machineVersion,
  type StoreLimits,
} from "@quorate/client/protocol";
import { createHistory, type History } from "./history.ts";
import type { Acquisition, LeaseState } from "./leaseState.ts";
import { createKeyMap, createNumberMap, type OrderedMap } from "./orderedMap.ts";
import { Keyspace } from "./pairMap.ts";
import { createDigest, type PairsDigest } from "./pairsDigest.ts";

/** A new field must also be added to `viewOf`, to `hashState` and to a snapshot section. */
export interface StoreState {
  /** Incremented by each entry that changes a key or grants a lease. */
  revision: number;
  pairs: Keyspace;
  /** Bytes of all pairs (see `bytesOfPair`). Counts towards the quota. Recomputed on restore. */
  bytes: number;
  /** Recomputed on restore. */
  digest: PairsDigest;
  /** Bytes of all grants, waiters and lock delays. Counts towards the quota. Recomputed on restore. */
  leaseBytes: number;
  /** Bytes of the stored responses of all sessions. Recomputed on restore. */
  responseBytes: number;
  history: History;
  limits: StoreLimits;
  /** By session id, so oldest first. Use `mutableSession` to modify a session. */
  sessions: OrderedMap<number, SessionState>;
  leases: OrderedMap<ByteString, LeaseState>;
  /** The names of free leases by `idleKey`, so longest idle first. */
  idleLeases: OrderedMap<ByteString, ByteString>;
  /** The total number of `past` grants of all leases. Recomputed on restore. */
  pastGrants: number;
  /** The remaining grace period after a restore. No lease is granted until it is 0. */
  graceMs: number;
  /** The highest `version` that this node accepts. Not replicated. */
  readonly supportedVersion: number;
  /** The state machine version. Commands of a later version are not run. */
  version: number;
  /** The number of views taken. It is local to this node, and no result or digest depends on it. */
  generation: number;
}

export interface SessionState {
  /** The store's `generation` when this object was created. Views taken since then share the object. */
  generation: number;
  readonly ttlMs: number;
  /** The client has acknowledged the responses to all lower sequence numbers. Never decreases. */
  ackedBelow: number;
  /** Stored responses by sequence number, in [ackedBelow, ackedBelow + sessionWindow). */
  readonly responses: Map<number, CommandResult>;
  /** Bytes of the stored responses. Recomputed on restore. */
  responseBytes: number;
  /** The number of renewals that went through the log. */
  renewals: number;
  /** The idle time that leaders have recorded since the last logged renewal. */
  idleMs: number;
  /** The log index of the last change to `acquisitions`, or 0. */
  version: number;
  /** The session's grants and waiters by sequence number. `StoreState.leases` has the same objects. */
  readonly acquisitions: Map<number, Acquisition>;
  /** The keys that are attached to the session. */
  readonly keys: Set<ByteString>;
  /** Bytes of the attached pairs (see `removalBytes`). Recomputed on restore. */
  attachedBytes: number;
  /** The number of names in all acquisitions. Recomputed on restore. */
  leaseNames: number;
}

/** The fields of a committed entry that the state machine uses. */
export interface AppliedEntry {
  readonly index: number;
  readonly term: number;
  /** The state machine ignores all kinds except `command`. */
  readonly kind: string;
  readonly data: Uint8Array;
}

export function createStore(supportedVersion: number = machineVersion): StoreState {
  return {
    supportedVersion,
    revision: 0,
    pairs: new Keyspace(),
    bytes: 0,
    digest: createDigest(),
    leaseBytes: 0,
    responseBytes: 0,
    history: createHistory(),
    limits: defaultStoreLimits,
    sessions: createNumberMap(),
    leases: createKeyMap(),
    idleLeases: createKeyMap(),
    pastGrants: 0,
    graceMs: 0,
    version: 1,
    generation: 0,
  };
}

/**
 * Raises the revision to `revision` if it is lower, so that new fencing tokens are above those of a previous cluster.
 * Discards the history, because reads and watches need consecutive revisions.
 */
export function bumpRevision(state: StoreState, revision: number): void {
  if (revision <= state.revision) return;
  state.revision = revision;
  state.history = createHistory(revision);
}

export function createSession(ttlMs: number, generation: number): SessionState {
  return {
    generation,
    ttlMs,
    ackedBelow: 1,
    responses: new Map(),
    responseBytes: 0,
    renewals: 0,
    idleMs: 0,
    version: 0,
    acquisitions: new Map(),
    keys: new Set(),
    attachedBytes: 0,
    leaseNames: 0,
  };
}
