/**
 * Connect to a cluster or embed a node. Use keys, elections, locks, schedules and queues.
 *
 * **Stability: Stable.**
 *
 * `join()` runs a cluster node in this process. `connect()` creates a client. Both provide the `Cluster` API.
 *
 * @module
 */

export {
  type ErrorCode,
  type ErrorInfo,
  errorCodes,
  type LogFields,
  type Logger,
  type Notice,
  type Outcome,
  type ProblemCode,
  QuorateError,
  type ReservedLogKey,
  type Standing,
  type WarningCode,
} from "@quorate/base";
export * from "@quorate/client";
export type {
  AutopilotOptions,
  CloseOptions,
  EnvironmentOptions,
  EtcdOptions,
  Isolation,
  JoinOptions,
  MachineSource,
  NodeCluster,
  NodeControl,
  NodeStatus,
  SnapshotOptions,
  TuningOptions,
} from "@quorate/node";
export { join } from "./join.ts";
