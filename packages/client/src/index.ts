/**
 * @quorate/client connects to a Quorate cluster over the network. It needs no native module.
 */

export * from "@quorate/client-base";
export type {
  CompareOperator,
  Consistency,
  Format,
  GrantEnd,
  Latency,
  MembershipChange,
  RequestKind,
  RequestMetrics,
  StoreLimits,
} from "@quorate/protocol";
export type * from "@quorate/recipes";
export type { CredentialOptions, TlsOptions, TokenOptions } from "@quorate/transport";
export type * from "./api/access.ts";
export type * from "./api/cluster.ts";
export type * from "./api/machine.ts";
export { connect } from "./connect.ts";
export { parseSequencer } from "./lease/lease.ts";
export { defineMachine } from "./machine.ts";
export { prometheusText } from "./monitoring/prometheus.ts";
export { type SharedCluster, shared } from "./shared.ts";
