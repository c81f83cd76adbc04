/**
 * Test your own state machines and services under random faults.
 *
 * **Stability: Experimental**, except for `checkSafety`, which is stable. The rest can change in any release. Lists of
 * names, such as the invariants and the kinds of faults, may grow in a patch release.
 *
 * Use `checkSafety` for a state machine, and `checkService` for an application. This is the only entry point that
 * requires fast-check.
 *
 * @module
 */

export type {
  AppliedCommand,
  DefinitionUnderTest,
  MachineStart,
  MachineUnderTest,
} from "@quorate/sim-cluster";
export { type ScheduleConstraints, schedules } from "./checkSafety/arbitraries.ts";
export {
  checkSafety,
  type SafetyOptions,
  type SafetyReport,
  type SearchOptions,
} from "./checkSafety/checkSafety.ts";
export { checkService } from "./checkService/checkService.ts";
export { type ServiceFaultKind, serviceFaultKinds } from "./checkService/faults.ts";
export type { LoadContext, ReplicaContext, ServiceOptions } from "./checkService/options.ts";
export type { ServiceReport, UncaughtErrorReport } from "./checkService/report.ts";

// Errors

export { type Counterexample, CounterexampleError } from "./checkSafety/counterexample.ts";
