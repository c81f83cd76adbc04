/**
 * Deterministic simulation of Quorate. Runs the production code in virtual time with network, disk and clock
 * faults, and checks the safety invariants after every event. One seed determines the whole run.
 */

export { assertLinearizable, type CheckOptions, checkLinearizability } from "./checker/linearizability.ts";
export { type Model, type NoResponse, noResponse } from "./checker/model.ts";
export { type KeyValueInput, type KeyValueOutput, keyValueModel } from "./checker/models/keyValue.ts";
export {
  type RegisterInput,
  type RegisterOutput,
  type RegisterState,
  registerModel,
} from "./checker/models/register.ts";
export { type Operation, OperationRecorder } from "./checker/operation.ts";
export type { Verdict } from "./checker/verdict.ts";
export type { Fault, FaultKind, ScriptedFault } from "./faults/fault.ts";
export { healthyProfile, type Profile, type ProfileName } from "./faults/profile.ts";
export type { InvariantName, Violation } from "./invariants/history.ts";
export { firstViolation, type MinimizeOptions, minimize } from "./minimize/minimize.ts";
export type { ReplayOptions, SimulationOptions, WorldOptions } from "./options.ts";
export { type Postgres, postgres } from "./postgres/postgres.ts";
export { RunRecorder } from "./recording/recorder.ts";
export type { ProcessExit } from "./runtime/runtime.ts";
export type { RemoteFault } from "./runtime/service.ts";
export { readSchedule, writeSchedule } from "./schedule/json.ts";
export type { Schedule } from "./schedule/schedule.ts";
export { assertNoViolation, type SimulationResult, simulate } from "./simulate.ts";
export type { HttpHost } from "./sockets/httpHost.ts";
export { renderPage } from "./viewer/renderPage.ts";
export type { ProcessContext } from "./virtual/processes.ts";
export type { Remote, RemoteOptions } from "./virtual/remote.ts";
export { type VirtualClusterOptions, type VirtualRun, virtualCluster } from "./virtual/virtualCluster.ts";
export type { Host, VirtualWorld } from "./virtual/virtualWorld.ts";
