/** Limits on the resources that clients can use on one node. */
import { defaultStoreLimits, maxHttpRequests, type StoreLimits } from "@quorate/protocol";

export interface ServerLimits {
  /** The maximum number of concurrent client connections. */
  readonly maxConnections: number;
  /** The maximum number of requests in flight on one connection. */
  readonly maxRequestsPerConnection: number;
  /** The maximum number of requests in flight on all connections. */
  readonly maxRequests: number;
  /** The maximum number of long polls (requests that wait for something to change) on one connection. */
  readonly maxWaitsPerConnection: number;
  /** The maximum number of long polls on all connections (see `unitsOf`). */
  readonly maxWaits: number;
  /** Bytes of the requests in flight on all connections. */
  readonly maxPendingBytes: number;
  /** Bytes of the keep-alives that may be in flight regardless of the other limits on requests. */
  readonly maxKeepAliveBytes: number;
  /** The maximum number of HTTP requests in progress, not counting those of administrators. */
  readonly maxHttpRequests: number;
  /** The maximum number of calls in progress on the etcd port, including streams. */
  readonly maxEtcdCalls: number;
  /** Bytes of the requests in flight on the etcd port. */
  readonly maxEtcdBytes: number;
  /** Bytes of incomplete frames on all connections (see `RequestReader`). */
  readonly maxPartialBytes: number;
  /** How many connections can receive or decode a large frame at once. At the limit, further large frames wait. */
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
  /** The number of sessions that a single log entry may expire, renew or record as idle. */
  readonly maxSessionsPerBatch: number;
  /**
   * The maximum number of session expiry batches that are proposed but not yet applied. A write may have to wait for
   * all of these batches.
   */
  readonly maxBatchesInFlight: number;
  /** The maximum number of open watches on one connection. */
  readonly maxWatchesPerConnection: number;
  /** The maximum number of open watches on all ports (see `unitsOf`). */
  readonly maxWatches: number;
}

export const defaultServerLimits: ServerLimits = Object.freeze({
  maxConnections: 4_096,
  maxRequestsPerConnection: 8_192,
  maxRequests: 32_768,
  maxWaitsPerConnection: 32_768,
  maxWaits: 131_072,
  maxPendingBytes: 32 * 1024 * 1024,
  maxKeepAliveBytes: 8 * 1024 * 1024,
  maxHttpRequests,
  maxEtcdCalls: 16_384,
  maxEtcdBytes: 32 * 1024 * 1024,
  maxPartialBytes: 64 * 1024 * 1024,
  maxLargeFrames: 16,
  maxWriteWeight: 4 * 1024 * 1024,
  busyBytes: 4 * 1024 * 1024,
  maxUnsentBytes: 32 * 1024 * 1024,
  maxRelayedBytes: 16 * 1024 * 1024,
  maxStalledMs: 10_000,
  maxSessionsPerBatch: 256,
  maxBatchesInFlight: 2,
  maxWatchesPerConnection: 65_536,
  maxWatches: 131_072,
});

const bufferLimits = [
  "maxPendingBytes",
  "maxKeepAliveBytes",
  "maxEtcdBytes",
  "maxPartialBytes",
  "maxUnsentBytes",
  "maxRelayedBytes",
] as const;
const maxBufferFactor = 4;

/** Returns limits whose buffer sizes grow with a raised quota, so that the quota alone sizes a node. */
export function followingQuota(limits: ServerLimits, store: { readonly limits: StoreLimits }): ServerLimits {
  const factor = (): number =>
    Math.min(maxBufferFactor, Math.max(1, store.limits.quotaBytes / defaultStoreLimits.quotaBytes));
  const following = { ...limits };
  for (const name of bufferLimits) {
    Object.defineProperty(following, name, { get: () => Math.floor(limits[name] * factor()) });
  }
  return following;
}
