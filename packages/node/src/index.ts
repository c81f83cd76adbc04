/** Embeds a Quorate node in an application. Start with `join()`. The types of the API are in `@quorate/client`. */
export {
  CompactedError,
  ConflictError,
  LeaseLostError,
  OverflowError,
  StaleTermError,
} from "@quorate/client";
export type { NodeStatus } from "@quorate/raft";
export type { NodeCluster } from "./assembleNode.ts";
export type { AutopilotOptions } from "./autopilot/options.ts";
export type { EnvironmentOptions } from "./environment.ts";
export type { EtcdOptions } from "./etcdOptions.ts";
export { join } from "./join.ts";
export type { NodeControl } from "./nodeControl.ts";
export type { Isolation, JoinOptions } from "./options.ts";
export type { SnapshotOptions } from "./raftMachine/tuning.ts";
