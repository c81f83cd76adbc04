/**
 * Property testing: `checkService` for applications, `checkSafety` for custom state machines, and an arbitrary for
 * schedules. This is the only entry point that requires fast-check.
 */
export type { AppliedCommand, MachineStart, MachineUnderTest } from "../machine/machineUnderTest.ts";
export { type ScheduleConstraints, schedules } from "./arbitraries.ts";
export type { SafetyOptions } from "./checkSafety.ts";
export { checkSafety, type SafetyReport } from "./checkSafety.ts";
export { checkService, type ServiceReport } from "./checkService.ts";
export { CounterexampleError } from "./counterexample.ts";
export type { ServiceFaultKind } from "./serviceFaults.ts";
export type { LoadContext, ReplicaContext, ServiceOptions } from "./serviceOptions.ts";
