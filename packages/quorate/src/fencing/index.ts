/**
 * Protect files and HTTP services from a stale leader.
 *
 * **Stability: Stable.**
 *
 * @module
 */

export {
  type FencedOperation,
  FencedResource,
  type FencedResourceOptions,
  fileTermStore,
  StaleTermError,
  type TermRefusal,
  type TermStore,
  termFrom,
  termHeaders,
  termRefusal,
} from "@quorate/client/fencing";
