/**
 * Runs fenced SQL over a connection. For safety, any result other than a clear success is treated as an error.
 *
 *   no open transaction? ─▶ BEGIN ─▶ SAVEPOINT ─▶ claim ─▶ your work ─▶ RELEASE ─▶ COMMIT
 *                                                   │ newer term: StaleTermError, ROLLBACK
 */
import { invalidArgument, QuorateError, requireFunction } from "@quorate/base";
import { integer, optionSet, parseOptions, text, withDefault } from "@quorate/base/options";
import { StaleTermError } from "@quorate/client-base";
import { checkedOperation, type FencedOperation } from "../term.ts";
import type { Claim, Database } from "./database.ts";
import { quotedName, type SqlDialect, sqlDialects, unknownDialect } from "./dialects.ts";
import {
  affectedRows,
  close,
  type DatabaseError,
  emittedError,
  execute,
  isDatabaseError,
  listenForErrors,
  requireConnection,
  requireQuery,
  type SqlConnection,
  termIn,
} from "./driver.ts";
import { mysql } from "./mysql.ts";
import { postgresql } from "./postgresql.ts";
import { sqlite } from "./sqlite.ts";
import { createTable, type RowUpdate, rowStatements } from "./statements.ts";

export interface SqlFenceOptions {
  /** The table of guard rows, as `name` or `schema.name`. Default: `quorate_fence`. */
  readonly table?: string;
  /**
   * How long to wait for another transaction to unlock the guard row, from 1 to 3,600,000 ms. After a third of this
   * time, the fence ends the sessions that are in a guarded transaction on the resource with an older term, if the
   * database user may do so. MySQL rounds each third up to seconds. The limit does not apply to your own statements.
   * Ignored for SQLite and PGlite. Default: 15,000.
   */
  readonly lockTimeoutMs?: number;
  /**
   * How long a transaction may be idle before the database ends its session, from 1 to 3,600,000 ms. Keep it below
   * `lockTimeoutMs`, so that it frees a successor that may not end the session. It applies to `guard()` only with a
   * client of pg or pg-promise. Ignored for SQLite and PGlite, and rounded up to seconds for MySQL. Default: 10,000.
   */
  readonly idleTimeoutMs?: number;
}

export interface SqlFence {
  readonly dialect: SqlDialect;
  /**
   * One SQL statement that creates the guard table if it does not exist. All replicas may run it at once. In MySQL, it
   * commits an open transaction, as all DDL statements do. Holders need the rights SELECT, INSERT and UPDATE on the
   * table, and in MySQL also DELETE.
   */
  readonly createTable: string;
  /**
   * Checks the term inside your own transaction, and locks the guard row until that transaction ends. Call this method
   * before any other statement of the transaction. If you guard several resources, always guard them in the same order
   * to avoid deadlocks.
   *
   * Rejects with `StaleTermError` or a database error. In both cases, roll back.
   */
  guard(connection: SqlConnection, operation: FencedOperation): Promise<void>;
  /**
   * Runs `work` in a new guarded transaction, commits, and returns the result. A new holder can call this method
   * without `work` before it reads any data. After the commit, no holder with an older term can write.
   *
   * Rejects with `StaleTermError` (nothing was written), the error from `work` (after a rollback), or a
   * database error. If `COMMIT` fails, the outcome is unknown. If the rollback fails, the connection is closed. A pool,
   * or a connection that is already in a transaction, causes `INVALID_ARGUMENT`, and that transaction stays open.
   */
  transaction<Result = void>(
    connection: SqlConnection,
    operation: FencedOperation,
    work?: () => Result | Promise<Result>,
  ): Promise<Result>;
  /**
   * Updates one row that has a fence column. Returns false if the row does not exist. Rejects with `StaleTermError` if
   * the row has a newer term. It also rejects if the column cannot hold the term.
   */
  updateRow(connection: SqlConnection, update: RowUpdate): Promise<boolean>;
}

const fenceOptions = optionSet<SqlFenceOptions, keyof SqlFenceOptions>({
  table: withDefault(text, "quorate_fence"),
  lockTimeoutMs: withDefault(integer(1, 3_600_000), 15_000),
  idleTimeoutMs: withDefault(integer(1, 3_600_000), 10_000),
});

const databases: Readonly<Record<SqlDialect, Database>> = { postgresql, mysql, sqlite };

/**
 * This savepoint is released after the application's `work` callback returns. If the callback has ended the guarded
 * transaction, the savepoint no longer exists, so the release fails and reveals the problem.
 */
const savepoint = "quorate_fence";
/**
 * The savepoint that `guard()` uses. It needs its own name, because MySQL replaces an existing savepoint that has the
 * same name.
 */
const guardSavepoint = "quorate_guard";

/** If the transaction that has created a guard row rolls back, those that wait for it can deadlock in MySQL. */
const deadlock: DatabaseError = { code: 1213, message: "Deadlock found when trying to get lock" };
const maxClaims = 5;

/** Creates a SQL fence. Throws `INVALID_ARGUMENT` for an invalid dialect, table name or option. */
export function sqlFence(dialect: SqlDialect, options: SqlFenceOptions = {}): SqlFence {
  if (!sqlDialects.includes(dialect)) return unknownDialect(dialect as never);
  const { table: name, lockTimeoutMs, idleTimeoutMs } = parseOptions(fenceOptions, options, "sqlFence()");
  const table = quotedName(dialect, name, "table");
  const database = databases[dialect];

  return {
    dialect,
    createTable: createTable(dialect, table),
    async guard(connection, given) {
      const operation = { ...checkedOperation(given), table, lockTimeoutMs, savepoint: guardSavepoint };
      requireConnection(connection);
      await requireCallersTransaction(connection, database);
      // Behind an adapter, nothing may listen for the error, so the timeout could end the process of a healthy holder.
      const isListening = listenForErrors(connection);
      // The row lock lasts only inside a transaction, so use a savepoint to check that a transaction is open. If none
      // is open, PostgreSQL rejects the SAVEPOINT, and MySQL rejects the RELEASE.
      await claim(connection, database, isListening ? { ...operation, idleTimeoutMs } : operation);
      await execute(connection, `RELEASE SAVEPOINT ${guardSavepoint}`);
    },
    async transaction(connection, given, work) {
      if (work !== undefined) requireFunction(work, "The work");
      const operation = { ...checkedOperation(given), table, lockTimeoutMs, idleTimeoutMs, savepoint };
      requireConnection(connection);
      listenForErrors(connection);
      return exclusively(connection, () => runClaimed(connection, database, operation, work)) as never;
    },
    updateRow: (connection, update) => updateRow(connection, dialect, update),
  };
}

/** Runs `work` in a transaction that has claimed the guard row. Only a deadlock before the work is retried. */
async function runClaimed(
  connection: SqlConnection,
  database: Database,
  operation: Claim & { readonly idleTimeoutMs: number },
  work: (() => unknown) | undefined,
): Promise<unknown> {
  for (let tries = 1; ; tries += 1) {
    let hasClaimed = false;
    try {
      return await inTransaction(connection, database, operation.idleTimeoutMs, async () => {
        await claim(connection, database, operation);
        hasClaimed = true;
        return work?.();
      });
    } catch (error) {
      if (hasClaimed || tries === maxClaims || !isDatabaseError(error, deadlock)) throw error;
    }
  }
}

async function claim(connection: SqlConnection, database: Database, operation: Claim): Promise<void> {
  const { resource, term } = operation;
  await execute(connection, `SAVEPOINT ${operation.savepoint}`);
  const found = await database.claim(connection, operation);
  if (found === term) return;
  if (found !== undefined && found > term) throw new StaleTermError(resource, term, found);
  throw invalidArgument(
    `Expected term ${term} in the guard row of ${JSON.stringify(resource)}, but found ${found ?? "none"}. ` +
      "Check that the table matches createTable and that query() returns the rows of every statement.",
  );
}

/** Connections with a guarded transaction in progress. */
const busyConnections = new WeakSet<SqlConnection>();

/**
 * Allows one guarded transaction per connection. A second transaction would join or end the first, leaving
 * some writes unguarded. The second transaction is rejected, because queuing it could cause a deadlock: if the first
 * transaction's work started the second transaction, each would wait for the other forever.
 */
async function exclusively<Result>(connection: SqlConnection, run: () => Promise<Result>): Promise<Result> {
  if (busyConnections.has(connection)) {
    throw invalidArgument(
      "This connection already has a guarded transaction in progress. Nothing was sent. " +
        "Wait for that transaction to end, or use another connection. " +
        "To fence several resources in one transaction, use guard().",
    );
  }
  busyConnections.add(connection);
  try {
    return await run();
  } finally {
    busyConnections.delete(connection);
  }
}

/** Connections that may still be in a failed transaction, each with the error of its rollback. */
const failedRollbacks = new WeakMap<SqlConnection, unknown>();

async function requireCallersTransaction(connection: SqlConnection, database: Database): Promise<void> {
  if (failedRollbacks.has(connection)) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      "A rollback has failed on this connection, so a commit could store rejected work. Close the connection.",
      { cause: failedRollbacks.get(connection) },
    );
  }
  // In SQLite, SAVEPOINT starts a transaction instead of failing.
  if (database === sqlite && !(await sqlite.isInTransaction(connection))) {
    throw invalidArgument(
      "guard() was called outside of a transaction. Run BEGIN IMMEDIATE first. Nothing was written.",
    );
  }
}

async function inTransaction<Result>(
  connection: SqlConnection,
  database: Database,
  idleTimeoutMs: number,
  work: () => Promise<Result>,
): Promise<Result> {
  if (await database.isInTransaction(connection)) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      "transaction() was called within a transaction, which it would commit. Nothing was written or rolled back. " +
        "End that transaction first, or fence it with guard().",
      { cause: failedRollbacks.get(connection) },
    );
  }
  failedRollbacks.delete(connection);
  try {
    await database.begin(connection, idleTimeoutMs);
    const result = await work();
    await requireSameTransaction(connection);
    await execute(connection, "COMMIT");
    return result;
  } catch (error) {
    await database.rollBack(connection).catch((failure: unknown) => {
      failedRollbacks.set(connection, failure);
      discard(connection);
    });
    throw error;
  } finally {
    await database.restore?.(connection).catch(() => discard(connection));
  }
}

/**
 * Keeps a pool from reusing a connection whose state is unknown. The caller gets the outcome of the transaction, not
 * that of closing, which may never finish if the connection has gone silent.
 */
function discard(connection: SqlConnection): void {
  close(connection).catch((error: unknown) => failedRollbacks.set(connection, error));
}

/**
 * Rejects if the work committed the transaction, explicitly or implicitly. A commit unlocks the guard row, so the rest
 * of the work was not fenced.
 */
async function requireSameTransaction(connection: SqlConnection): Promise<void> {
  try {
    await execute(connection, `RELEASE SAVEPOINT ${savepoint}`);
  } catch (error) {
    throw new QuorateError(
      "INVALID_ARGUMENT",
      "The guarded transaction ended early. Either the work ended it (DDL statements do so in MySQL), the work " +
        "ignored a database error, or the connection was lost. Check which writes were committed.",
      { outcome: "unknown", cause: emittedError(connection) ?? error },
    );
  }
}

/** How MySQL fails the statement of `rowStatements` if the fence column has not kept the term. */
const clamped: DatabaseError = { message: "DOUBLE value is out of range in 'exp(" };

async function updateRow(
  connection: SqlConnection,
  dialect: SqlDialect,
  update: RowUpdate,
): Promise<boolean> {
  requireQuery(connection);
  const { write, lookup } = rowStatements(dialect, update);
  const { table, term } = update;
  const tooSmall = `The fence column of ${table} cannot hold the term ${term}. Change its type to BIGINT.`;
  const result = await execute(connection, write).catch((cause: unknown) => {
    if (!isDatabaseError(cause, clamped)) throw cause;
    throw new QuorateError("INVALID_ARGUMENT", `${tooSmall} Nothing was written.`, { cause });
  });
  const stored = dialect === "mysql" ? undefined : termIn(result);
  if (stored === term || (dialect === "mysql" && affectedRows(result) > 0)) return true;
  // A floating-point column rounds the term.
  if (stored !== undefined) throw new QuorateError("INVALID_ARGUMENT", tooSmall, { outcome: "unknown" });
  const found = termIn(await execute(connection, lookup));
  if (found !== undefined && found > term) throw new StaleTermError(table, term, found);
  // MySQL does not count a row that already had the new values.
  return dialect === "mysql" && found === term;
}
