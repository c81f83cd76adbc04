/** @quorate/kv: the server that handles client requests for the replicated store in `@quorate/kv/machine`. */
export type { Account } from "./server/access/accounts.ts";
export type { AuditLog } from "./server/access/audit.ts";
export type { Guard } from "./server/access/guard.ts";
export { notCaughtUp, notLeader } from "./server/errors.ts";
export { firstRevision } from "./server/firstRevision.ts";
export { reportedMembers } from "./server/handlers/dispatch.ts";
export * from "./server/handlers/members.ts";
export { defaultServerLimits, followingQuota, type ServerLimits } from "./server/limits.ts";
export { type ClientServer, createClientServer } from "./server/server.ts";
export { createMachineHost, type MachineHost, withVersionCheck } from "./server/stateMachine.ts";
export type { TermScope } from "./server/tasks/termScope.ts";
export type { Lifelines, WitnessPorts } from "./server/tasks/witness.ts";
export { publicWarningCodes } from "./server/warnings.ts";
export { ServedWatch } from "./server/watches/hub.ts";
export { WatchHubs } from "./server/watches/hubs.ts";
