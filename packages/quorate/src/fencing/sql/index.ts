/**
 * Protect SQL databases from a stale leader.
 *
 * **Stability: Stable.**
 *
 * @module
 */

export {
  type FencedOperation,
  type RowUpdate,
  type SqlConnection,
  type SqlDialect,
  type SqlFence,
  type SqlFenceOptions,
  StaleTermError,
  sqlFence,
} from "@quorate/client/fencing/sql";
