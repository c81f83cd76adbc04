/** @quorate/raft: a pure Raft core, the runtime that drives it, and the interfaces (ports) for its I/O. */
export * from "./core/index.ts";
export { notCurrent } from "./node/driver/waiters.ts";
export { type Features, fitness, formatFeatures, maxFeatures, parseFeatures } from "./node/features.ts";
export { startNode } from "./node/node.ts";
export { maxPriority, type RaftOptions } from "./node/options.ts";
export type * from "./node/raftNode.ts";
export type { MembershipOptions, StartOptions } from "./node/startOptions.ts";
export * from "./ports/index.ts";
