/** The interface that an application implements for `quorate/raft`. */
import type { Readable } from "node:stream";
import type { Entry, Index } from "@quorate/raft";

/** A committed command. */
export interface CommandEntry extends Entry {
  readonly kind: "command";
  /** A copy of the bytes that were proposed. */
  readonly data: Buffer;
  /** Identifies the entry and its cluster, and is the same on every node. See `StateMachine.lastApplied`. */
  readonly position: string;
}

/** The content of a snapshot: one chunk, or a stream or an iterable of chunks. A string is encoded as UTF-8. */
export type SnapshotSource =
  | string
  | Uint8Array
  | Iterable<string | Uint8Array>
  | AsyncIterable<string | Uint8Array>;

export interface SnapshotContext {
  /** The index of the last entry that the snapshot covers. */
  readonly index: Index;
  /** Aborts if the snapshot is cancelled or fails. The node then also destroys the stream, or ends the iterator. */
  readonly signal: AbortSignal;
  /**
   * Lets the node apply further commands while it reads the snapshot. Call this function only once those commands can
   * no longer change the content, for example after copying the state.
   */
  readonly resume: () => void;
}

export interface RestoreContext {
  /** The index of the last entry that the snapshot covers. */
  readonly index: Index;
  /** Aborts if the node stops. */
  readonly signal: AbortSignal;
}

/**
 * The state that a node replicates. Every method may be asynchronous. The node waits for each call before it makes the
 * next one, and keeps sending heartbeats meanwhile. Without `snapshot` and `restore`, the log is never compacted.
 */
export interface StateMachine<Result> {
  /**
   * Applies a committed command. The result and the new state must depend only on the entry and the previous state. If
   * this method throws or rejects, the node stops with `STATE_MACHINE_FAILED`. Throw if only a later release knows the
   * command, because a node that skips it differs from the others.
   */
  apply(entry: CommandEntry): Result | PromiseLike<Result>;
  /**
   * Returns the whole state. The node applies no command until it has read the content to its end, or until `resume` is
   * called. If this method or its stream fails, the node reports a warning and tries again later.
   */
  snapshot?(context: SnapshotContext): SnapshotSource | PromiseLike<SnapshotSource>;
  /**
   * Replaces the whole state, and must read `source` to its end. The chunks can end at any byte. If this method throws
   * or rejects, the node stops with `STATE_MACHINE_FAILED`. An interrupted restore is repeated at the next start.
   */
  restore?(source: Readable, context: RestoreContext): unknown;
  /**
   * For a state that survives restarts. Returns the `position` that was stored last, or nothing if the state is empty.
   * Store each position atomically with the changes of its command. The node calls this method when it starts, and
   * continues after that position (Dissertation §5.2).
   *
   * The position is part of the state, so a snapshot must contain it. If this method returns an earlier position after
   * `restore` than it did before `snapshot`, or one beyond the snapshot, the node stops with `STATE_MACHINE_FAILED`.
   */
  lastApplied?(): string | null | undefined | PromiseLike<string | null | undefined>;
}
