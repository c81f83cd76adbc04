/**
 * @quorate/client/fencing lets an external resource reject a holder that has lost its lease. It does not load
 * the client or need a cluster connection.
 */
export type { FencedOperation } from "./fencedAct.ts";
export { FencedResource, type FencedResourceOptions, type TermStore } from "./fencedResource.ts";
export { fileTermStore } from "./fileTermStore.ts";
export { termFrom, termHeader, termHeaders, termRefusal } from "./httpTerm.ts";
export { StaleTermError } from "./staleTermError.ts";
