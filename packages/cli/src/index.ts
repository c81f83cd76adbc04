/** `join()` runs a cluster node in this process. `connect()` creates a client. Both provide the `Cluster` API. */

export { type ErrorCode, errorCodes, type Outcome, QuorateError } from "@quorate/base";
export * from "@quorate/client";
export {
  type EnvironmentOptions,
  type EtcdOptions,
  type Isolation,
  type JoinOptions,
  join,
  type NodeCluster,
  type NodeControl,
} from "@quorate/node";
