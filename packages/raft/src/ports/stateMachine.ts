import type { Entry, Index, LastIncluded } from "../core/types.ts";

/** A point-in-time view of the whole state. Applying later entries does not change it. */
export interface StateView {
  /**
   * Lazily produces the snapshot in chunks of about 64 KiB. Producing one chunk should take at most a few milliseconds.
   * Equal states need not produce equal chunks. This method is called only once, so the view may release the data that
   * it has already produced.
   */
  chunks(): Iterable<Uint8Array>;
}

/** Builds a new state from a snapshot without affecting the current state. */
export interface StateRestoration {
  /**
   * Adds the next chunk, and throws if the data is malformed. A chunk can end at any byte of the snapshot. The caller
   * may reuse the chunk's buffer, so copy any bytes that you keep.
   */
  add(chunk: Uint8Array): void;
  /** Replaces the current state. If the snapshot is incomplete, throws and changes nothing. */
  finish(): void;
}

/** The methods that a state machine must implement to allow log compaction. */
export interface Snapshotting {
  /** Returns a view as of the last applied entry. Must take O(1) time, for example by using copy-on-write. */
  view(): StateView;
  restore(): StateRestoration;
  /**
   * Estimates the size of a snapshot in O(1) time, so that the node can keep enough disk space free. Without this
   * method, the node expects the size of the previous snapshot.
   */
  sizeBytes?(): number;
  /** Estimates how much the application may write to the log at once, without being able to refuse it. */
  burstBytes?(): number;
  /** Corrects both estimates, which may take long. Called every few seconds while disk space is low. */
  measure?(): void;
}

/**
 * Versions for rolling upgrades. The version increases with each release that adds kinds of entries. The state machine
 * uses log entries to record the cluster's version. A release that does not support the cluster's version would misread
 * the log.
 */
export interface ClusterVersions {
  /** The highest version that this release supports, starting at 1. It is advertised to peers. */
  readonly known: number;
  /**
   * The version that the entries in the log use, or are about to use. It can increase at run time. Peers that do not
   * support this version are refused.
   */
  readonly required: number;
}

/**
 * A synchronous state machine that applies committed entries. Without `Snapshotting`, the log is never compacted and is
 * replayed in full at every start.
 */
export interface StateMachine<Result> extends Partial<Snapshotting> {
  /** If omitted, the version is always 1. */
  readonly versions?: ClusterVersions | undefined;
  /**
   * Called in order for every committed entry of any kind. After a restart, the entries that the restored
   * snapshot does not cover are applied again. The result must depend only on the entry and the state. An
   * exception stops the node.
   */
  apply(entry: Entry): Result;
  /** If this returns a reason, the command does not enter the log, and `propose` rejects with `INVALID_ARGUMENT`. */
  validate?(data: Uint8Array): string | undefined;
  /**
   * Lets the state machine do the work of a slow entry in steps, between which the node sends heartbeats. The steps run
   * before `apply`, and must have no visible effect. They are abandoned if a snapshot is installed.
   */
  prepare?(entry: Entry): Iterator<void, void> | undefined;
  /**
   * Returns the number of commands in the entry that produced `result`. Each command counts as one entry towards
   * `snapshotEntries`. Default: 1.
   */
  commandCount?(result: Result): number;
  /** Resolves once the work is done that the applied entries have left for later. The node is not ready before. */
  caughtUp?(): Promise<unknown> | undefined;
}

/** A `StateView` that may be asynchronous. */
export interface ViewPort {
  chunks(): Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
  /** Called once the snapshot has ended, even if it was never read. */
  release?(): void;
}

/** A `StateRestoration` whose methods may return promises. */
export interface RestorationPort {
  add(chunk: Uint8Array): unknown;
  finish(): unknown;
}

export interface SnapshottingPort extends Omit<Snapshotting, "view" | "restore"> {
  /** Called between entries. `signal` aborts if the snapshot is cancelled or fails. */
  view(index: Index, signal: AbortSignal): ViewPort;
  /** May be called while the promise of an entry is pending. The restoration must then wait for that entry. */
  restore(lastIncluded: LastIncluded): RestorationPort;
}

/** What a node accepts: a `StateMachine`, which may also be asynchronous or keep its state on disk. */
export interface MachinePort<Result>
  extends Omit<StateMachine<Result>, "apply" | keyof Snapshotting>,
    Partial<SnapshottingPort> {
  /**
   * Set if the state survives restarts. The value is the last entry that the state included when the node started, or
   * 0. Such a machine receives only entries that are durable in the local log, so it is never ahead after a crash.
   */
  readonly storedIndex?: Index | undefined;
  /** If this returns a promise, the next entry waits for it. */
  apply(entry: Entry): Result | Promise<Result>;
  /** Returns a reason while a call hangs. The node then refuses reads, and a transfer of the leadership to it. */
  stallReason?(): string | undefined;
  /** Called when the node stops, before the log is closed. Must not reject. */
  close?(): Promise<void>;
}

/** Returns true if the state machine supports snapshots. */
export function isSnapshotting<Result>(
  machine: MachinePort<Result>,
): machine is MachinePort<Result> & SnapshottingPort {
  return machine.view !== undefined && machine.restore !== undefined;
}

/** Returns true if a machine that has stored the entries up to `storedIndex` needs no snapshot to start. */
export function continuesFromLog(
  storedIndex: Index | undefined,
  logStart: LastIncluded,
): storedIndex is Index {
  return storedIndex !== undefined && storedIndex > 0 && storedIndex >= logStart.index;
}
