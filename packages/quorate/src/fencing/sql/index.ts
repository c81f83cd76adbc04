/** Checks a lease's term inside the SQL database that the lease protects. */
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
