import type { ConfigurationAt, Index, LastIncluded, SnapshotHeader } from "../core/types.ts";

/** Writes a local snapshot. Only one writer can be active, and it must end with either `finish` or `abort`. */
export interface SnapshotWriter {
  readonly lastIncluded: LastIncluded;
  /** Appends a chunk of any size. Wait for the result before writing the next one. */
  write(chunk: Uint8Array): Promise<void>;
  /** Resolves when the snapshot is durable and listed in `kept`. Removes all but the two newest snapshots. */
  finish(): Promise<SnapshotHeader>;
  /** Discards the snapshot. Idempotent, and allowed after a failure. */
  abort(): Promise<void>;
}

/** Stores a snapshot from a peer. Receiving a different snapshot discards an unfinished one. */
export interface SnapshotReceiver {
  readonly header: SnapshotHeader;
  /** Bytes stored so far, including those from an earlier receiver of the same snapshot. */
  readonly offset: number;
  /** Appends a chunk. Rejects with `INVALID_ARGUMENT` unless `offset` equals this receiver's offset. */
  write(offset: number, chunk: Uint8Array): Promise<void>;
  /**
   * Resolves when the snapshot is durable and ready for `LogStore.install`. If its length or checksum is
   * wrong, deletes it and rejects with `SNAPSHOT_CORRUPT`.
   */
  finish(): Promise<void>;
  /** Discards the received data, so the transfer cannot be resumed. Idempotent. */
  abort(): Promise<void>;
}

export interface SnapshotStore {
  /** Up to two snapshots, newest first. The log contains all entries after each of them. */
  readonly kept: readonly SnapshotHeader[];
  /** The compaction limit: the last index of the older snapshot. Undefined if there are fewer than two. */
  readonly compactableTo: Index | undefined;
  /** `lastIncluded` must be an applied entry in the log, and `configuration` must be effective at that entry. */
  write(lastIncluded: LastIncluded, configuration: ConfigurationAt): Promise<SnapshotWriter>;
  receive(header: SnapshotHeader): Promise<SnapshotReceiver>;
  /**
   * Reads up to `maxBytes` (at most 1 MiB) starting at `offset`. The data is not verified, because the
   * checksum covers the whole snapshot. Rejects with `UNAVAILABLE` if the snapshot was removed.
   */
  read(header: SnapshotHeader, offset: number, maxBytes: number): Promise<Uint8Array>;
  /** Keeps a snapshot readable until the returned function is called, even if two newer ones exist. */
  retain(header: SnapshotHeader): () => void;
}
