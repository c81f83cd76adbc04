/**
 * @quorate/client/fencing/sql checks a lease's term inside the protected database. This module works with any driver
 * that has `query(text, params)`.
 */

export { StaleTermError } from "@quorate/client-base";
export type { FencedOperation } from "../term.ts";
export type { SqlDialect } from "./dialects.ts";
export type { SqlConnection } from "./driver.ts";
export { type SqlFence, type SqlFenceOptions, sqlFence } from "./sqlFence.ts";
export type { RowUpdate } from "./statements.ts";
