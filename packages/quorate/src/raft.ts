/**
 * Use Raft without the key-value store.
 *
 * **Stability: Stable**, except for the core, which is unstable and can change in any minor release. The core consists
 * of `createCore()`, `decodeConfiguration()`, their types and the Raft messages.
 *
 * @module
 */

export type { Notice, Standing, WarningCode } from "@quorate/base";
export type {
  CommandEntry,
  RestoreContext,
  SnapshotContext,
  SnapshotSource,
  StateMachine,
} from "@quorate/node/raftMachine";
export {
  decodeConfiguration,
  type Effects,
  type Entry,
  type Event,
  type Index,
  type MemberChange,
  type MemberId,
  type NodeEvent,
  type RaftStatus,
  type RestoredState,
  type Term,
} from "@quorate/raft";
export { createCore, type RaftCore, type RaftCoreOptions } from "./raft/core.ts";
export { type RaftNode, type RaftNodeOptions, startNode } from "./raft/node.ts";
