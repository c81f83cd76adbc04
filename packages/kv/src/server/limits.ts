/** Limits on the resources that clients can use on one node. */

export interface ServerLimits {
  /** Concurrent client connections. */
  readonly maxConnections: number;
  /** Requests in flight, per connection and in total. */
  readonly maxRequestsPerConnection: number;
  readonly maxRequests: number;
  /** Requests of one connection that wait for something to change. */
  readonly maxWaitsPerConnection: number;
  /** Requests on all connections that wait for something to change. */
  readonly maxWaits: number;
  /** Bytes of the requests in flight on all connections. */
  readonly maxPendingBytes: number;
  /** Connections that are receiving or decoding a large frame. At the limit, further large frames wait. */
  readonly maxLargeFrames: number;
  /**
   * The total weight of writes that are proposed and not yet applied (see `writeCost`). At the limit, further writes
   * wait.
   */
  readonly maxWriteWeight: number;
  /** A connection's reads, writes and watches pause while it has at least this many bytes of unsent responses. */
  readonly busyBytes: number;
  /** Bytes of unsent responses on all connections (see `UnsentResponses`). */
  readonly maxUnsentBytes: number;
  /** Bytes buffered by all relayed connections together. */
  readonly maxRelayedBytes: number;
  /** How long a client with a backlog of responses may go without reading before it is disconnected. */
  readonly maxStalledMs: number;
  /** The number of sessions that a single log entry may expire, checkpoint or renew. */
  readonly maxSessionsPerBatch: number;
  /** Batches of session expiries that are proposed but not yet applied. A write may have to wait for all of them. */
  readonly maxBatchesInFlight: number;
  /** Open watches, per connection and in total. */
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
  maxRelayedBytes: 64 * 1024 * 1024,
  maxStalledMs: 10_000,
  maxSessionsPerBatch: 256,
  maxBatchesInFlight: 2,
  maxWatchesPerConnection: 65_536,
  maxWatches: 131_072,
});
