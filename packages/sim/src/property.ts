/**
 * Property testing: `checkService` for applications, `checkSafety` for custom state machines, and an arbitrary for
 * schedules. This is the only entry point that requires fast-check.
 */

export type { AppliedCommand, MachineStart, MachineUnderTest } from "@quorate/sim-cluster";
export { type ScheduleConstraints, schedules } from "./checkSafety/arbitraries.ts";
export { checkSafety, type SafetyOptions, type SafetyReport } from "./checkSafety/checkSafety.ts";
export { checkService } from "./checkService/checkService.ts";
export { type ServiceFaultKind, serviceFaultKinds } from "./checkService/faults.ts";
export type { LoadContext, ReplicaContext, ServiceOptions } from "./checkService/options.ts";
export type { ServiceReport, UncaughtErrorReport } from "./checkService/report.ts";

// Errors

export { CounterexampleError } from "./checkSafety/counterexample.ts";
