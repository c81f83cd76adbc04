/** The interfaces through which a node performs I/O. */

export { sameSnapshot } from "../core/types.ts";
export type * from "./members.ts";
export * from "./stateMachine.ts";
export type * from "./storage.ts";
export * from "./transport.ts";
