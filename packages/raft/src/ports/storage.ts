/**
 * Ports for a node's persistent state: its identity, bootstrap record, hard state, log and snapshots.
 *
 * A `LogStore` write resolves only when it is durable. If a write rejects, its outcome is unknown. Every later call
 * then rejects, and the node must stop.
 */
import type { RequiredVersion } from "@quorate/base";
import type { Persist, RestoredState } from "../core/contract.ts";
import type {
  Configuration,
  ConfigurationAt,
  Entry,
  Index,
  LastIncluded,
  MemberId,
  NodeId,
  RecoveryTarget,
  SnapshotHeader,
} from "../core/types.ts";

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
  /** The newest cluster version that all listed peers supported at the bootstrap. Omitted for version 1. */
  readonly firstVersion?: number | undefined;
}

export type Lifecycle =
  /**
   * The node was never a member. If `promisedTo` is set, the node accepts only that bootstrap coordinator. If
   * `isJoinOnly` is set, it accepts none.
   */
  | { readonly kind: "uninitialized"; readonly promisedTo: MemberId | undefined; readonly isJoinOnly?: true }
  /** The node lost its bootstrap record. It must get the record from a member. It never bootstraps a new cluster. */
  | { readonly kind: "metadataLost"; readonly clusterId: string; readonly recoveryTarget: RecoveryTarget }
  | { readonly kind: "initialized"; readonly bootstrap: BootstrapRecord; readonly restored: RestoredState };

/**
 * The highest `bootCount` and `sequence` that a peer has reported. Every restart increases both counters. If a
 * restarted peer reports no increase, its data directory was rolled back.
 */
export interface PeerWatermark {
  /** Identifies the peer's run (the time from one start to the next): 16 random hexadecimal digits. */
  readonly runId: string;
  readonly bootCount: number;
  readonly sequence: number;
}

/** The claim of other members that this directory was rolled back. */
export interface RollbackReport {
  readonly reporters: readonly NodeId[];
  /** This node's own counters. They are taken from the start of the run during which the node was refused. */
  readonly run: PeerWatermark;
}

export interface LogStore {
  readonly identity: Identity;
  /** Number of times the directory was opened, including this time. */
  readonly bootCount: number;
  /** Sequence number of the last write that is recorded in the superblock or the journal. */
  readonly sequence: number;
  readonly lifecycle: Lifecycle;
  /** The stored watermarks, including updates from `recordPeer`. */
  readonly peerWatermarks: ReadonlyMap<MemberId, PeerWatermark>;
  readonly rollbackReport: RollbackReport | undefined;
  /** True if a state machine that keeps its state on disk has begun to restore a snapshot, and has not finished. */
  readonly isRestoring: boolean;
  readonly snapshots: SnapshotStore;

  /**
   * Durably records that this node accepts only `coordinator` as its bootstrap coordinator. Rejects with `CONFLICT` if
   * the node has already recorded another coordinator, or has ruled out a bootstrap.
   */
  promise(coordinator: MemberId): Promise<void>;
  /** Durably records that this node can only join an existing cluster. Does nothing if it already belongs to one. */
  ruleOutBootstrap(): Promise<void>;
  /** Persists the bootstrap record, which makes the lifecycle `initialized`. Idempotent for an equal record. */
  initialize(bootstrap: BootstrapRecord): Promise<RestoredState>;
  /** Writes atomically and durably. The caller must have at most one write outstanding. */
  write(persist: Persist): Promise<void>;
  /** Moves the entries that are only in the journal to the batch store. They are durable in either place. */
  checkpoint(): Promise<void>;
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
  /**
   * Raises a peer's watermark. Persists the watermark if `mustPersist` is true, or if the boot count or run id changed.
   * Otherwise, updates it only in memory.
   */
  recordPeer(peer: MemberId, watermark: PeerWatermark, mustPersist?: boolean): Promise<void>;
  /** Durably replaces or removes `rollbackReport`. */
  setRollbackReport(report: RollbackReport | undefined): Promise<void>;
  /** Durably sets `isRestoring`. */
  setRestoring(isRestoring: boolean): Promise<void>;
  /** Durably records that the cluster at `address` takes precedence over this one. The log never opens again. */
  markDuplicate(address: string): Promise<void>;
  /** Returns the message with which the log then refuses to open. The node stops with the same one. */
  duplicateMessage(address: string): string;
  /** Records that the data needs a version, so that a release without it refuses the store before changing anything. */
  requireVersion?(required: RequiredVersion): Promise<void>;
  /** Waits for the write in flight, makes a checkpoint and closes the store. Idempotent. */
  close(): Promise<void>;
}

/** Writes a local snapshot. Only one writer can be active, and it must end with either `finish` or `abort`. */
export interface SnapshotWriter {
  readonly lastIncluded: LastIncluded;
  /** Appends a chunk of any size. Wait for the result before writing the next chunk. */
  write(chunk: Uint8Array): Promise<void>;
  /** Resolves when the snapshot is durable and listed in `kept`. Removes all but the two newest snapshots. */
  finish(): Promise<SnapshotHeader>;
  /** Discards the snapshot. Idempotent, and allowed after a failure. */
  abort(): Promise<void>;
}

/** Stores a snapshot from a peer. Starting to receive a different snapshot discards any partly received snapshot. */
export interface SnapshotReceiver {
  readonly header: SnapshotHeader;
  /** Bytes stored so far, including those from an earlier receiver of the same snapshot. */
  readonly offset: number;
  /** Appends a chunk. Rejects with `INVALID_ARGUMENT` unless `offset` equals this receiver's offset. */
  write(offset: number, chunk: Uint8Array): Promise<void>;
  /**
   * Resolves when the snapshot is durable and ready for `LogStore.install`. If its length or checksum is
   * wrong, deletes the snapshot and rejects with `SNAPSHOT_CORRUPT`.
   */
  finish(): Promise<void>;
  /** Discards the received data, so the download cannot be resumed. Idempotent. */
  abort(): Promise<void>;
}

/**
 * Stores the two newest snapshots. If the newer snapshot is corrupt, the state is rebuilt from the older
 * snapshot and the log. Each snapshot is synced under a temporary name and then renamed, so it appears
 * atomically. A failed write is cleaned up and can be retried.
 */
export interface SnapshotStore {
  /** Up to two snapshots, newest first. The log contains all entries after each of them. */
  readonly kept: readonly SnapshotHeader[];
  /**
   * The compaction limit: the last index of the older snapshot, or of the only snapshot after `dropOlder`. Otherwise
   * undefined.
   */
  readonly compactableTo: Index | undefined;
  /** Measures the disk. Undefined if the snapshots are not stored on a disk. */
  readonly space?: (() => Promise<DiskSpace>) | undefined;
  /** Frees space: keeps only the newest snapshot, and allows compaction up to it. This gives up the fallback. */
  dropOlder(): void;
  /** `lastIncluded` must be an applied entry in the log, and `configuration` must be effective at that entry. */
  write(lastIncluded: LastIncluded, configuration: ConfigurationAt): Promise<SnapshotWriter>;
  receive(header: SnapshotHeader): Promise<SnapshotReceiver>;
  /**
   * Reads up to `maxBytes` (at most 1 MiB) starting at `offset`. The data is not verified, because there is only one
   * checksum for the whole snapshot. Rejects with `UNAVAILABLE` if the snapshot was removed.
   */
  read(header: SnapshotHeader, offset: number, maxBytes: number): Promise<Uint8Array>;
  /** Keeps a snapshot readable until the returned function is called, even if two newer ones exist. */
  retain(header: SnapshotHeader): () => void;
}

/** The size of a file system, and the part of it that this process can still use. */
export interface VolumeSpace {
  readonly freeBytes: number;
  readonly sizeBytes: number;
}

export interface DiskSpace extends VolumeSpace {
  /** The size of the snapshots that are being written or received. */
  readonly partialBytes: number;
  /** The size of the snapshot that `dropOlder` would remove. */
  readonly fallbackBytes: number;
}

export type BatchOperation =
  | { readonly kind: "put"; readonly key: Uint8Array; readonly value: Uint8Array }
  | { readonly kind: "delete"; readonly key: Uint8Array };

/**
 * An ordered key-value store beneath the log store, implemented by LevelDB or by the simulator. A batch is
 * atomic and is durable when `write` resolves. Batches become durable in order.
 *
 * A corrupt store may silently lose any batch, not only the last ones, and may return wrong values. Callers
 * must verify what they read.
 */
export interface BatchStore {
  /**
   * Iterates over the operations once, and may yield to the event loop during a large batch. The caller must not modify
   * the keys and values afterwards. Rejects if the iterator throws.
   *
   * After one failure, all later writes reject. The failed batch may still be present when the store is
   * reopened.
   */
  write(operations: Iterable<BatchOperation>): Promise<void>;
  get(key: Uint8Array): Promise<Uint8Array | undefined>;
  /** Returns up to `limit` pairs with `from` ≤ key < `to`, in byte order. */
  range(
    from: Uint8Array,
    to: Uint8Array,
    limit: number,
  ): Promise<readonly (readonly [Uint8Array, Uint8Array])[]>;
  /** Frees the space of the deleted keys from `from` to `to`, if deleting did not. Writes may run meanwhile. */
  reclaim?(from: Uint8Array, to: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

/** The number of a block of 4 KiB. Slots 0 and 1 are the superblock, and the other 256 are the journal. */
export type Slot = number;
export type SlotContents = readonly Uint8Array[];

/**
 * A file of slots that are overwritten in place. A torn write damages only its own slots. The caller must not modify
 * the bytes that it has read or written.
 */
export interface SlotFile {
  /** Returns all slots, or undefined if there is no file. */
  read(): Promise<SlotContents | undefined>;
  /** Overwrites whole slots from `first` on, and syncs. If there is no file, first creates one with empty slots. */
  write(first: Slot, content: Uint8Array): Promise<void>;
  close(): Promise<void>;
}

export interface SnapshotFile {
  /** At most 100 characters from `[A-Za-z0-9._-]`. */
  readonly name: string;
  readonly bytes: number;
}

/**
 * The files beneath the snapshot store, implemented by a directory or by the simulator. A crash may undo any append,
 * creation, rename or removal that was not synced, and stored data may become corrupt. Callers must verify what they
 * read.
 */
export interface SnapshotFiles {
  /** Lists the files in any order. */
  list(): Promise<readonly SnapshotFile[]>;
  /** Creates an empty file, replacing any existing one. */
  create(name: string): Promise<void>;
  /**
   * Appends to a file that was made with `create`. Calls for one file must not overlap. The data is durable after
   * `sync`.
   */
  append(name: string, bytes: Uint8Array): Promise<void>;
  /** Makes the file's content durable, but not its name. */
  sync(name: string): Promise<void>;
  /** Renames atomically, replacing any existing file. Durable after `syncNames`. */
  rename(from: string, to: string): Promise<void>;
  /** Removes the file if it exists. Durable after `syncNames`. */
  remove(name: string): Promise<void>;
  /** Makes all earlier calls of `create`, `rename` and `remove` durable. */
  syncNames(): Promise<void>;
  /** Reads `maxBytes` starting at `offset`, or fewer at the end of the file. Rejects if the file does not exist. */
  read(name: string, offset: number, maxBytes: number): Promise<Uint8Array>;
  /** Measures the file system that holds the files, if there is one. */
  space?(): Promise<VolumeSpace>;
  close(): Promise<void>;
}
