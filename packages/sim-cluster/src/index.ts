/**
 * The cluster in virtual time: the exports for `@quorate/sim`, which chooses the public ones, and for `quorate sim`.
 * Importing this package changes no global.
 */

export { connectClient } from "./cluster/client.ts";
export type { NodeFactory, SimulatedCluster } from "./cluster/cluster.ts";
export type { SimulatedHost } from "./cluster/host.ts";
export { startBare } from "./cluster/nodeFactory.ts";
export { requireSynchronous, verdictOf } from "./conditions.ts";
export type { Files, MachineStorage, WritingMethod } from "./environment/disk/machineStorage.ts";
export { hashBytes } from "./environment/hash.ts";
export { addressOf } from "./environment/network/network.ts";
export { healthyLink, type LinkProfile } from "./environment/network/paths.ts";
export type { SimulatedProcess } from "./environment/process.ts";
export { errorMessage } from "./environment/trace.ts";
export type { World } from "./environment/world.ts";
export { describeFault, faultLabel } from "./faults/describe.ts";
export * from "./faults/fault.ts";
export { cutsExcept } from "./faults/partitions.ts";
export * from "./faults/profile.ts";
export { acceptError } from "./invariants/errors.ts";
export type { History, Violation } from "./invariants/history.ts";
export type { InvariantName } from "./invariants/names.ts";
export { invariants } from "./invariants/names.ts";
export type * from "./machineUnderTest.ts";
export { type MinimizeOptions, minimize } from "./minimize/minimize.ts";
export { cutAfter } from "./minimize/shrink.ts";
export * from "./options.ts";
export { haveLeader } from "./phases/liveness/pending.ts";
export { Recorder, type RecorderOptions, RunRecorder } from "./recorder.ts";
export { minSeedsForProbes, requiredProbes, requiredProbesFor } from "./requiredProbes.ts";
export { faultSchema, partialLink, readSchedule, writeSchedule } from "./schedule/json.ts";
export { partitionSchedule, type ScriptedPartition, type Topology } from "./schedule/partition.ts";
export * from "./schedule/schedule.ts";
export { openStage, runFor, type Stage } from "./setup.ts";
export * from "./simulate.ts";
export type { Narrator } from "./story.ts";
export { type RunSummary, summarize } from "./summary.ts";
export type { RecordedStep, RunRecording } from "./viewer/browser/recording.ts";
export { renderPage } from "./viewer/renderPage.ts";
export type { ClientOperation, ScheduledOperation } from "./workloads/operation.ts";
export { abortAfter, readAt } from "./workloads/raft/reads.ts";
export * from "./workloads/workload.ts";
