/**
 * Ports for a node's persistent state: its identity, bootstrap record, hard state, log and snapshots.
 *
 * A `LogStore` write resolves only when both the batch and the superblock are durable. If it rejects, its
 * outcome is unknown, every later call rejects, and the node must stop.
 */
import type { Persist, RestoredState } from "../core/contract.ts";
import type {
  Configuration,
  Entry,
  Index,
  MemberId,
  NodeId,
  RecoveryTarget,
  SnapshotHeader,
} from "../core/types.ts";
import type { SnapshotStore } from "./snapshotStore.ts";

export interface Identity {
  readonly nodeId: NodeId;
  /** 16 random hexadecimal digits, generated when the directory is created. */
  readonly incarnation: string;
}

/** The id and initial configuration of a cluster. Identical on every member. */
export interface BootstrapRecord {
  /** 32 random hexadecimal digits. */
  readonly clusterId: string;
  readonly configuration: Configuration;
}

export type Lifecycle =
  /** The node was never a member. If `promisedTo` is set, it accepts only that coordinator. */
  | { readonly kind: "uninitialized"; readonly promisedTo: MemberId | undefined }
  /** The node lost its bootstrap record. It must get the record from a member and never bootstraps a new cluster. */
  | { readonly kind: "metadataLost"; readonly clusterId: string; readonly recoveryTarget: RecoveryTarget }
  | { readonly kind: "initialized"; readonly bootstrap: BootstrapRecord; readonly restored: RestoredState };

/**
 * The highest counters that a peer has reported. Every restart increases both, so a new run that reports no
 * increase has a rolled-back data directory.
 */
export interface PeerWatermark {
  /** The run that reported the counters: 16 random hexadecimal digits. */
  readonly runId: string;
  readonly bootCount: number;
  readonly sequence: number;
}

export interface LogStore {
  readonly identity: Identity;
  /** Number of times the directory was opened, including this time. */
  readonly bootCount: number;
  /** Sequence number of the last write that is recorded in the superblock. */
  readonly sequence: number;
  readonly lifecycle: Lifecycle;
  /** The stored watermarks, including updates from `recordPeer`. */
  readonly peerWatermarks: ReadonlyMap<MemberId, PeerWatermark>;
  readonly snapshots: SnapshotStore;

  /**
   * Persists a promise to a bootstrap coordinator. Rejects with `REFUSED` if another coordinator has the
   * promise.
   */
  promise(coordinator: MemberId): Promise<void>;
  /** Persists the bootstrap record, which makes the lifecycle `initialized`. Idempotent for an equal record. */
  initialize(bootstrap: BootstrapRecord): Promise<RestoredState>;
  /** Writes atomically and durably. The caller must have at most one write outstanding. */
  write(persist: Persist): Promise<void>;
  /**
   * Reads and verifies entries `from`..`to` (inclusive): up to `maxBytes` of data, but at least one entry.
   * Returns an empty array if `from` was compacted.
   */
  read(from: Index, to: Index, maxBytes: number): Promise<readonly Entry[]>;
  /**
   * Deletes the entries up to `upTo` in bounded batches, so that other writes can run in between. Idempotent.
   * `upTo` must not exceed `snapshots.compactableTo`.
   */
  compact(upTo: Index): Promise<void>;
  /**
   * Atomically replaces the log up to `header.lastIncluded` with a received snapshot. Later entries are kept
   * only if the log matches the snapshot at that index. The caller then restores the state machine.
   */
  install(header: SnapshotHeader): Promise<RestoredState>;
  /** Raises a peer's watermark. It is persisted only if the boot count or run id changed. */
  recordPeer(peer: MemberId, watermark: PeerWatermark): Promise<void>;
  /** Permanently marks the directory as unusable. Opening it again fails with `reason`. */
  quarantine(reason: string): Promise<void>;
  /** Waits for the write in flight and closes the store. Idempotent. */
  close(): Promise<void>;
}
