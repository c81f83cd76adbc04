/** The public types of the store and of leases, and the errors of their calls. `@quorate/client` exports them all. */

export type * from "./api/cache.ts";
export type * from "./api/kv.ts";
export type * from "./api/lease.ts";
export type * from "./api/metrics.ts";
export type * from "./api/types.ts";
export type * from "./api/watch.ts";
export {
  CompactedError,
  ConflictError,
  LeaseLostError,
  type LossReason,
  OverflowError,
  StaleTermError,
} from "./errors.ts";
