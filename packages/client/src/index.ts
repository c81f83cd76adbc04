/** @quorate/client connects to a Quorate cluster over the network. It needs no native module. */

export type {
  CompareOperator,
  Format,
  GrantEnd,
  Latency,
  RequestKind,
  RequestMetrics,
  StoreLimits,
} from "@quorate/protocol";
export type * from "./api/access.ts";
export type * from "./api/barrier.ts";
export type * from "./api/cache.ts";
export type * from "./api/cluster.ts";
export type * from "./api/counter.ts";
export type * from "./api/group.ts";
export type * from "./api/kv.ts";
export type * from "./api/lease.ts";
export type * from "./api/machine.ts";
export type * from "./api/metrics.ts";
export type * from "./api/queue.ts";
export type * from "./api/recipes.ts";
export type * from "./api/schedule.ts";
export type * from "./api/shards.ts";
export type * from "./api/types.ts";
export type * from "./api/watch.ts";
export { connect } from "./connect.ts";
export { CompactedError, ConflictError, LeaseLostError, type LossReason, OverflowError } from "./errors.ts";
export { StaleTermError } from "./fencing/term.ts";
export { parseSequencer } from "./lease/lease.ts";
export { defineMachine } from "./machine.ts";
export { prometheusText } from "./metrics/prometheus.ts";
