/** Lets an external resource reject a client that has lost its lease. */
export {
  type FencedOperation,
  FencedResource,
  type FencedResourceOptions,
  fileTermStore,
  StaleTermError,
  type TermStore,
  termFrom,
  termHeaders,
  termRefusal,
} from "@quorate/client/fencing";
