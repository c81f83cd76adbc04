/** Raft without the key-value store. See docs/guide/raft.md. */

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
