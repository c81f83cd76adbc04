/**
 * @quorate/client/fencing lets an external resource reject a holder that has lost its lease. This module does not load
 * the client or need a cluster connection.
 */

export { StaleTermError } from "@quorate/client-base";
export {
  FencedResource,
  type FencedResourceOptions,
  fileTermStore,
  type TermStore,
} from "./fencedResource.ts";
export { type TermRefusal, termFrom, termHeaders, termRefusal } from "./http.ts";
export type { FencedOperation } from "./term.ts";
