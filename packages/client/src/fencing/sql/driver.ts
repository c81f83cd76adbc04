/**
 * Normalizes query results. pg and PGlite return `{ rows }`, mysql2 returns `[rows, fields]`, and the mariadb
 * and SQLite drivers return an array of rows. If a result has an unknown format, the fencing check fails.
 */
import { invalidArgument, isRecord, QuorateError } from "@quorate/base";
import type { SqlStatement } from "./dialects.ts";

/**
 * A single database connection, not a pool. It can be a `Client` or `PoolClient` from pg, a PGlite database, a PGlite
 * transaction, or a connection from `mysql2/promise`.
 */
export interface SqlConnection {
  // `query` is declared as a method, because TypeScript then accepts drivers with narrower parameter types.
  query(text: string, params: unknown[]): unknown;
}

type Row = Readonly<Record<string, unknown>>;

/** Runs one statement and returns the driver's raw result. */
export async function execute(connection: SqlConnection, { text, params }: SqlStatement): Promise<unknown> {
  return await connection.query(text, [...params]);
}

export function requireQuery(connection: SqlConnection): void {
  if (typeof connection?.query !== "function") {
    throw invalidArgument("The connection must have a query(text, params) method.");
  }
}

/** Throws if `connection` is a pool. A pool could run the guard statements and the work on different connections. */
export function requireConnection(connection: SqlConnection): void {
  requireQuery(connection);
  const { getConnection, totalCount } = connection as SqlConnection & Row;
  if (typeof getConnection !== "function" && typeof totalCount !== "number") return;
  throw invalidArgument(
    "A transaction needs a single connection, but this is a pool. Use connect() or getConnection(), and release the connection afterwards.",
  );
}

/** Returns the `term` column of the only row, or undefined if there are no rows. Throws if there are several. */
export function termIn(result: unknown): number | undefined {
  const rows = rowsOf(result);
  if (rows.length === 0) return undefined;
  const { term } = rows[0] as Row;
  // Many drivers return BIGINT as a string or a `bigint`, because the value could exceed 2^53.
  const isNumeric = typeof term === "number" || typeof term === "bigint" || /^\d{1,16}$/.test(String(term));
  const value = isNumeric ? Number(term) : Number.NaN;
  if (rows.length === 1 && Number.isSafeInteger(value) && value >= 0) return value;
  throw new QuorateError(
    "INVALID_ARGUMENT",
    `Expected one row with a term from 0 to 2^53 - 1, but got ${rows.length} row(s) and the term ${String(term)}. ` +
      "Check that the column is a non-null bigint, the key is unique, and the driver returns rows as objects.",
    { outcome: "unknown" },
  );
}

/**
 * Returns the number of changed or matched rows (depending on connection flags), or 0 if the driver reports no count.
 */
export function affectedRows(result: unknown): number {
  const header: unknown = Array.isArray(result) ? result[0] : result;
  const count = isRecord(header) ? header.affectedRows : undefined;
  return typeof count === "number" ? count : Number(typeof count === "bigint" ? count : 0);
}

function rowsOf(result: unknown): readonly unknown[] {
  if (isRecord(result)) return Array.isArray(result.rows) ? result.rows : [];
  if (!Array.isArray(result)) return [];
  const [first] = result as unknown[];
  if (Array.isArray(first)) return first;
  // mysql2 returns [header, undefined] for a statement without rows.
  return isRecord(first) && "affectedRows" in first ? [] : result;
}
