/** Checks a lease's term inside the SQL database that the lease protects. */
export {
  type FencedOperation,
  type GuardStatements,
  type RowUpdate,
  type RowUpdateStatements,
  type SqlConnection,
  type SqlDialect,
  type SqlFence,
  type SqlFenceOptions,
  type SqlStatement,
  StaleTermError,
  sqlFence,
} from "@quorate/client/fencing/sql";
