import type { KeyValue } from "./types.ts";

export interface WatchOptions {
  /**
   * The first revision to deliver. It must not have been compacted. By default, the watch starts after all writes that
   * were acknowledged before the call.
   */
  readonly from?: number | undefined;
  /** Includes the previous entry in each event. */
  readonly prevKv?: boolean;
  /** Delivers only puts or only deletes. Default: both. */
  readonly filter?: "puts" | "deletes";
  /** Delivers periodic progress events during periods in which the watched keys do not change. */
  readonly progress?: boolean;
  /** If this signal aborts, the watch ends with `ABORTED`. */
  readonly signal?: AbortSignal;
}

interface Change {
  readonly key: string;
  readonly keyBytes: Uint8Array;
  /** The store revision of the change. */
  readonly revision: number;
  /** True if this is the last event that this watch delivers for this revision. */
  readonly last: boolean;
  /** The previous entry, if `prevKv` is set and the key existed. */
  readonly previous: KeyValue | undefined;
}

export interface PutEvent extends Change {
  readonly kind: "put";
  readonly entry: KeyValue;
}

export interface DeleteEvent extends Change {
  readonly kind: "delete";
}

/** All changes up to this revision have been delivered. */
export interface ProgressEvent {
  readonly kind: "progress";
  readonly revision: number;
}

export type ChangeEvent = PutEvent | DeleteEvent;
export type WatchEvent = ChangeEvent | ProgressEvent;

/**
 * A stream of changes in revision order, without gaps or duplicates. The watch starts as soon as it is created. If the
 * node that serves the watch fails or falls behind, the watch resumes on another node. Without a quorum, it waits.
 * Leaving a `for await` loop closes the watch.
 * `cluster.close()` ends the iteration.
 *
 * On failure, the iterator first delivers all buffered events. It then rejects with `COMPACTED`
 * (`CompactedError`), `OVERFLOW` (`OverflowError`), `CLUSTER_CHANGED`, `ABORTED`, `CLOSED`, `OVERLOADED`,
 * `UNAUTHENTICATED` or `PROTOCOL_MISMATCH`.
 */
export interface Watch<Event extends WatchEvent = ChangeEvent>
  extends AsyncIterableIterator<Event>,
    AsyncDisposable {
  /**
   * Resolves when a node has accepted the watch. The watch delivers every change after the returned `revision`. If this
   * call rejects with `TIMED_OUT`, the watch keeps trying to connect.
   */
  started(options?: { readonly timeoutMs?: number }): Promise<{ readonly revision: number }>;
  return(): Promise<IteratorResult<Event, undefined>>;
  [Symbol.asyncIterator](): Watch<Event>;
}
