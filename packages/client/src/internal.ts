/** Unstable API for other Quorate packages and tests. Does not load the WebSocket library. */
export { type ClientOptions, type ResolvedClientOptions, resolveClientOptions } from "./clientOptions.ts";
export { ConflictError } from "./conflictError.ts";
export {
  type ClientCluster,
  type ClusterOptions,
  type ClusterPorts,
  createCluster,
} from "./createCluster.ts";
export {
  readRequests,
  readResponses,
  requestBytes,
  requestFrames,
  requestsIn,
  responseBytes,
  responseFrames,
} from "./frames.ts";
export { HeldLease, type HeldLeaseParams, type LeaseOperations } from "./heldLease.ts";
export { clientHello, clientRole, machineOf, serverHello, validateClientHello } from "./hello.ts";
export { CompactedError, clusterChanged, OverflowError } from "./historyErrors.ts";
export { holdProcess } from "./holdProcess.ts";
export { allowanceMs } from "./leaseDeadline.ts";
export { checkOptionsIn, clientOptions, type OptionsByCall } from "./optionNames.ts";
export { pauseFor } from "./recipes/pause.ts";
export { type ClusterMetrics, metricsOf } from "./seen/clusterMetrics.ts";
export { type Metric, metricsText, metricsType, type Sample } from "./seen/metric.ts";
