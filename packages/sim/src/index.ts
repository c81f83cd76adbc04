/**
 * Deterministic simulation of Quorate. Runs the production code in virtual time with network, disk and clock
 * faults, and checks the safety invariants after every event. One seed determines the whole run.
 */

export { assertLinearizable, type CheckOptions, checkLinearizability } from "./checker/linearizability.ts";
export { type Model, type NoResponse, noResponse, perKey } from "./checker/model.ts";
export {
  type AppendListInput,
  type AppendListOutput,
  appendListModel,
  type ListValue,
} from "./checker/models/appendList.ts";
export {
  type FencedInput,
  type FencedOutput,
  type FencedState,
  type FencedValue,
  fencedResourceModel,
} from "./checker/models/fencedResource.ts";
export {
  type KeyValueInput,
  type KeyValueOutput,
  type KeyValueState,
  keyValueModel,
} from "./checker/models/keyValue.ts";
export {
  type LockHolder,
  type LockInput,
  type LockOutput,
  type LockState,
  lockModel,
} from "./checker/models/lock.ts";
export {
  type RegisterInput,
  type RegisterOptions,
  type RegisterOutput,
  type RegisterState,
  type RegisterValue,
  registerModel,
} from "./checker/models/register.ts";
export {
  type CounterInput,
  type CounterOutput,
  sessionCounterModel,
} from "./checker/models/sessionCounter.ts";
export type { Operation, OperationEnd } from "./checker/operation.ts";
export {
  type KnownEffect,
  type OpenOperation,
  OperationRecorder,
  resolveOutcomes,
} from "./checker/operation.ts";
export type {
  CheckEffort,
  IllegalVerdict,
  LegalOrder,
  LinearizableVerdict,
  UnknownVerdict,
  Verdict,
} from "./checker/verdict.ts";
export { explain } from "./checker/verdict.ts";
export { SimulatedCluster } from "./cluster/cluster.ts";
export { SimulatedHost } from "./cluster/host.ts";
export type { Fault, FaultKind, PartitionShape, ScheduledFault } from "./faults/fault.ts";
export { faultKinds, type ReplacementKind, replacementKinds } from "./faults/fault.ts";
export type { Nemesis } from "./faults/nemesis.ts";
export { cutsBetween } from "./faults/partitions.ts";
export {
  type AutopilotProfile,
  generateProfile,
  healthyProfile,
  type NamedProfile,
  namedProfiles,
  type Profile,
  type ProfileName,
  profileNames,
} from "./faults/profile.ts";
export { invariants, minSeedsForProbes, requiredProbes, requiredProbesFor } from "./invariants/catalogue.ts";
export type { Damage, History, InvariantName, LivenessName, Violation } from "./invariants/history.ts";
export { checkHealthySet } from "./liveness/checks.ts";
export { chooseHealthySet, type HealthySet, healthySetOf } from "./liveness/healthySet.ts";
export { checkLeases } from "./liveness/leases.ts";
export { checkLiveness, healSet } from "./liveness/liveness.ts";
export { checkRecovery } from "./liveness/recovery.ts";
export { restartAll, restartOne } from "./liveness/restarts.ts";
export type {
  AnyMachineUnderTest,
  AppliedCommand,
  MachineStart,
  MachineUnderTest,
} from "./machine/machineUnderTest.ts";
export { type HealMode, healthyLink, type LinkProfile } from "./network/paths.ts";
export type { ReplayOptions, SimulationOptions, WorldOptions } from "./options.ts";
export type { Recordable } from "./recording/recorder.ts";
export { type RecorderOptions, RunRecorder, recordRun } from "./recording/recorder.ts";
export {
  assertNoViolation,
  heal,
  partition,
  runUntil,
  runUntilLeader,
  type SendOptions,
  send,
  stateOf,
} from "./scenario.ts";
export { readSchedule, writeSchedule } from "./schedule/json.ts";
export {
  type Fails,
  firstViolation,
  type Minimized,
  type MinimizeOptions,
  minimize,
} from "./schedule/minimize.ts";
export { type Layer, layers, type Schedule, scheduleVersion, sizeOf } from "./schedule/schedule.ts";
export { type SimulationResult, simulate } from "./simulate.ts";
export {
  type MachineSimulation,
  openSimulation,
  runFor,
  type Simulation,
} from "./simulation.ts";
export { type RunRecording, rowCount } from "./viewer/browser/recording.ts";
export { renderPage } from "./viewer/renderPage.ts";
export { type VirtualClusterOptions, type VirtualRun, virtualCluster } from "./virtual/virtualCluster.ts";
export type { VirtualClientOptions, VirtualWorld } from "./virtual/virtualWorld.ts";
export { StoreWorkload } from "./workload/kv/clients.ts";
export type { ClientOperation, ScheduledOperation } from "./workload/operation.ts";
export type { Workload, WorkloadEvent, WorkloadStats } from "./workload/workload.ts";
export { createRandom, type DeterministicRandom } from "./world/random.ts";
export { World } from "./world/world.ts";
