/**
 * Differences between drivers. pg and PGlite return `{ rows }`, mysql2 returns `[rows, fields]`, and the mariadb
 * and SQLite drivers return an array of rows. If a result has an unknown format, the fencing check fails.
 */
import { invalidArgument, isRecord, propertiesOf, QuorateError } from "@quorate/base";
import type { SqlStatement } from "./dialects.ts";

/**
 * A single database connection that never reconnects, not a pool. It can be a `Client` or `PoolClient` from pg, a
 * PGlite database, a PGlite transaction, a connection from `mysql2/promise`, or an adapter for another driver.
 */
export interface SqlConnection {
  // `query` is declared as a method, because TypeScript then accepts drivers with narrower parameter types.
  query(text: string, params: unknown[]): unknown;
  /** Closes the connection after a rollback has failed. If there is a `destroy()` method, it is called instead. */
  end?(): unknown;
}

type Row = Readonly<Record<string, unknown>>;

/** Runs one statement and returns the driver's raw result. */
export async function execute(connection: SqlConnection, statement: SqlStatement | string): Promise<unknown> {
  const { text, params } = typeof statement === "string" ? { text: statement, params: [] } : statement;
  return await connection.query(text, [...params]);
}

/** An error of the database. Not all drivers and ORMs keep its number, and the server may translate its message. */
export interface DatabaseError {
  /** The SQLSTATE in PostgreSQL, or the error number in MySQL. */
  readonly code?: string | number;
  readonly message: string;
}

/** Runs a statement, and returns true if it fails with an `expected` error. Rejects with any other error. */
export async function failsWith(
  connection: SqlConnection,
  statement: SqlStatement | string,
  ...expected: readonly DatabaseError[]
): Promise<boolean> {
  try {
    await execute(connection, statement);
    return false;
  } catch (error) {
    if (expected.some((each) => isDatabaseError(error, each))) return true;
    throw error;
  }
}

/** An ORM may wrap the driver's error. */
export function isDatabaseError(error: unknown, expected: DatabaseError): boolean {
  return [error, propertiesOf(error).cause].some((each) => {
    const { code, errno, message } = propertiesOf(each);
    const hasCode = expected.code !== undefined && (code === expected.code || errno === expected.code);
    return hasCode || String(message).includes(expected.message);
  });
}

function hasMethod<Name extends string>(
  value: unknown,
  name: Name,
): value is Record<Name, (...given: unknown[]) => unknown> {
  return typeof (value as Row | undefined)?.[name] === "function";
}

export function requireQuery(connection: SqlConnection): void {
  if (!hasMethod(connection, "query")) {
    throw invalidArgument("The connection must have a query(text, params) method.");
  }
  if (hasMethod(connection, "promise")) {
    throw invalidArgument(
      "This connection has the callback API of mysql2. Pass connection.promise() instead.",
    );
  }
}

/** What the pools of mysql2, pg, pg-promise and Postgres.js have, and their connections do not. */
const poolProperties = ["getConnection", "totalCount", "$pool", "reserve"];

/** Throws if `connection` is a pool. A pool could run the guard statements and the work on different connections. */
export function requireConnection(connection: SqlConnection): void {
  if (poolProperties.some((name) => (connection as SqlConnection & Row)?.[name] !== undefined)) {
    throw invalidArgument(
      "A transaction needs a single connection, but this is a pool. Use connect(), getConnection() or reserve(), " +
        "and release the connection afterwards.",
    );
  }
  requireQuery(connection);
}

/** Returns the object that owns the socket. mysql2 and pg-promise wrap it anew each time that it leaves the pool. */
function unwrapped(connection: SqlConnection): object {
  const { connection: core, client } = connection as SqlConnection & Row;
  if (hasMethod(core, "promise")) return core;
  return hasMethod(connection, "done") && isRecord(client) ? client : connection;
}

/** The first error that each connection has emitted, or undefined while it has a listener and no error. */
const emitted = new WeakMap<object, unknown>();

/**
 * If the server ends a session, the driver emits `error`, which ends a process that does not listen. The listener
 * stays, because the event can follow the end of the call. Returns false if the connection is not an event emitter.
 */
export function listenForErrors(connection: SqlConnection): boolean {
  const emitter = unwrapped(connection);
  if (!hasMethod(emitter, "on")) return false;
  if (!emitted.has(emitter)) {
    emitted.set(emitter, undefined);
    emitter.on("error", (error: unknown) => emitted.set(emitter, emitted.get(emitter) ?? error));
  }
  return true;
}

/** Returns the reason why the connection was lost, if the driver has emitted one. */
export function emittedError(connection: SqlConnection): unknown {
  return emitted.get(unwrapped(connection));
}

/** Closes the connection if it has a method for that. The `end()` of a pooled mysql2 connection only releases it. */
export async function close(connection: SqlConnection): Promise<void> {
  const owner = unwrapped(connection);
  if (hasMethod(owner, "destroy")) await owner.destroy();
  else if (hasMethod(owner, "end")) await owner.end();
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

export function rowsOf(result: unknown): readonly Row[] {
  if (isRecord(result)) return Array.isArray(result.rows) ? result.rows : [];
  if (!Array.isArray(result)) return [];
  const [first] = result as unknown[];
  if (Array.isArray(first)) return first;
  // mysql2 returns [header, undefined] for a statement without rows.
  return isRecord(first) && "affectedRows" in first ? [] : result;
}
