/**
 * @quorate/client/fencing/sql checks a lease's term inside the protected database. It works with any driver
 * that has `query(text, params)`.
 */
export type { FencedOperation } from "../fencedAct.ts";
export { StaleTermError } from "../staleTermError.ts";
export type { SqlDialect, SqlStatement } from "./dialects.ts";
export type { SqlConnection } from "./driverAnswers.ts";
export type { GuardStatements } from "./guardStatements.ts";
export type { RowUpdate, RowUpdateStatements } from "./rowStatements.ts";
export { type SqlFence, type SqlFenceOptions, sqlFence } from "./sqlFence.ts";
