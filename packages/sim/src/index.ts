/**
 * Deterministic simulation of Quorate. Runs the production code in virtual time with network, disk and clock
 * faults, and checks the safety invariants after every event. One seed determines the whole run.
 */

export type {
  Fault,
  FaultKind,
  InvariantName,
  ReplayOptions,
  Schedule,
  ScriptedFault,
  SimulationOptions,
  Violation,
  WorldOptions,
} from "@quorate/sim-cluster";
export {
  assertNoViolation,
  healthyProfile,
  type MinimizeOptions,
  minimize,
  type Profile,
  type ProfileName,
  RunRecorder,
  readSchedule,
  renderPage,
  type SimulationResult,
  writeSchedule,
} from "@quorate/sim-cluster";
export type { Verdict } from "@quorate/sim-cluster/linearizability";
export {
  assertLinearizable,
  type CheckOptions,
  checkLinearizability,
  type KeyValueInput,
  type KeyValueOutput,
  keyValueModel,
  type Model,
  type NoResponse,
  noResponse,
  type Operation,
  OperationRecorder,
  type RegisterInput,
  type RegisterOutput,
  type RegisterState,
  registerModel,
} from "@quorate/sim-cluster/linearizability";
export { firstViolation, simulate } from "./checkSafety/simulate.ts";
export type { HttpHost } from "./nodejs/net/httpHost.ts";
export type { ProcessExit } from "./nodejs/runtime/runtime.ts";
export type { RemoteFault } from "./nodejs/runtime/service.ts";
export { type Postgres, postgres } from "./postgres/postgres.ts";
export type { ProcessContext } from "./virtualCluster/processes.ts";
export type { Remote, RemoteOptions } from "./virtualCluster/remote.ts";
export {
  type VirtualClusterOptions,
  type VirtualRun,
  virtualCluster,
} from "./virtualCluster/virtualCluster.ts";
export type { Host, VirtualWorld } from "./virtualCluster/virtualWorld.ts";
