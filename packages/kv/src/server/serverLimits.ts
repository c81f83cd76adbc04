/** The bounds of what clients may take of a node. Each has an error of its own when it is hit. */

export interface ServerLimits {
  /** Client connections at once. */
  readonly maxConnections: number;
  /** Requests under way, on one connection and on all. */
  readonly maxRequestsPerConnection: number;
  readonly maxRequests: number;
  /** Requests of one connection that wait for something to change. */
  readonly maxWaitsPerConnection: number;
  /** The same on all connections. */
  readonly maxWaits: number;
  /** Bytes of the requests in flight on all connections. */
  readonly maxPendingBytes: number;
  /** Connections that are receiving or decoding a large frame. Others wait. */
  readonly maxLargeFrames: number;
  /** The total weight of writes that are proposed and not yet applied (see `writeCost`). Others wait. */
  readonly maxWriteWeight: number;
  /** Bytes of unsent responses of one connection, above which its reads, writes and watches wait. */
  readonly busyBytes: number;
  /** Bytes of unsent responses of the node (see `UnsentResponses`). */
  readonly maxUnsentBytes: number;
  /** How long a client with unsent responses may read nothing. */
  readonly maxStalledMs: number;
  /** Sessions in one entry that ends them, marks their silence or renews them. */
  readonly maxExpiriesAtOnce: number;
  /** Such entries that are not applied yet: what a write may have to wait for, on each node. */
  readonly maxExpiriesUnderWay: number;
  /** Open watches, on one connection and on all. */
  readonly maxWatchesPerConnection: number;
  readonly maxWatches: number;
}

export const defaultServerLimits: ServerLimits = Object.freeze({
  maxConnections: 4_096,
  maxRequestsPerConnection: 8_192,
  maxRequests: 32_768,
  maxWaitsPerConnection: 32_768,
  maxWaits: 262_144,
  maxPendingBytes: 128 * 1024 * 1024,
  maxLargeFrames: 16,
  maxWriteWeight: 4 * 1024 * 1024,
  busyBytes: 4 * 1024 * 1024,
  maxUnsentBytes: 128 * 1024 * 1024,
  maxStalledMs: 10_000,
  maxExpiriesAtOnce: 256,
  maxExpiriesUnderWay: 2,
  maxWatchesPerConnection: 65_536,
  maxWatches: 131_072,
});
