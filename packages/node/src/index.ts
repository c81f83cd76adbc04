/** Embeds a Quorate node in an application. Start with `join()`. The types of the API are in `@quorate/client`. */
export {
  CompactedError,
  ConflictError,
  LeaseLostError,
  OverflowError,
  StaleTermError,
} from "@quorate/client";
export type { NodeCluster } from "./assembleNode.ts";
export type { AutopilotOptions } from "./autopilot/options.ts";
export type { EnvironmentOptions } from "./environment.ts";
export type { EtcdOptions } from "./etcdOptions.ts";
export { join } from "./join.ts";
export type { MachineSource } from "./machineCode/runner.ts";
export type { NodeControl, NodeStatus } from "./nodeControl.ts";
export type { CloseOptions, Isolation, JoinOptions } from "./options.ts";
export type { SnapshotOptions, TuningOptions } from "./raftAdapter/tuning.ts";
